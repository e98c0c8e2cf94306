// Lists what each power loss has taken from a disk, and what would have saved it.

function showLosses(onStep) {
  const powerLosses = run.power_losses ?? [];
  $("losses").hidden = powerLosses.length === 0;
  for (const {s, machine, lost, more} of powerLosses) {
    addStep($("power-losses"), {s, machine, kind: "fault", text: "loses power"}, onStep);
    const list = add($("power-losses").lastChild, "ul");
    for (const loss of lost) {
      const item = add(list, "li");
      add(item, "b", {}, loss.what);
      if (loss.harmless) {
        add(item, "p", {}, "the run also fails without this loss");
        continue;
      }
      const remedy = add(item, "p", {}, `${loss.saved_by} would have saved it `);
      if (loss.ext4_keeps) add(remedy, "small", {class: "kept"}, "ext4 would have kept it");
      else add(remedy, "small", {}, "ext4 can lose it");
    }
    if (more > 0) add(list, "li", {}, `and ${more} more, which replay -v lists`);
  }
}
