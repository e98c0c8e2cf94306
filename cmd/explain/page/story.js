// Writes the parts of the page that never change: the verdict, the steps and the probability of the failure.

function showVerdict() {
  const keys = run.keys.length === 0 ? "" : `, ${run.keys.length > 1 ? "keys" : "key"} ${run.keys.join(", ")}`;
  document.title = `${run.property}, seed ${run.seed}`;
  $("property").textContent = run.property + keys;
  $("where").textContent = `seed ${run.seed}${run.needs ? ` · needs ${run.needs}` : ""}`;
  $("summary").textContent = run.summary;
  $("replay").textContent = run.replay;
  $("why").textContent = run.why;
  $("cause").hidden = !run.why;
}

// Shows what the programs have said: their last lines, and their assertions, with the false ones first.
function showPrograms() {
  $("output").hidden = !run.details.includes("the last lines of");
  $("report").textContent = run.details;
  $("properties").hidden = run.properties.length === 0;
  const isBroken = (one) => one.kind !== "sometimes" && one.times_false > 0;
  for (const one of [...run.properties].sort((a, b) => isBroken(b) - isBroken(a))) {
    const item = add($("assertions"), "li", {class: isBroken(one) ? "broken" : ""});
    const count = one.times_true + one.times_false;
    const verdict = count === 0 ? "not reached" : one.kind.endsWith("reachable") ? "reached" :
      isBroken(one) ? "false" : one.times_true > 0 ? "true" : "never true";
    item.append(one.message, " ");
    add(item, "small", {}, `${one.kind}: ${verdict}`);
  }
}

function addStep(list, step, onClick) {
  const button = add(add(list, "li"), "button", {class: `step ${step.kind}`});
  add(button, "time", {}, seconds(microseconds(step.s)));
  add(button, "i");
  const text = add(button, "span");
  if (step.machine) add(text, "b", {}, `${step.machine} `);
  text.append(step.text.replaceAll(" -> ", " → "), " ");
  if (step.note) add(text, "small", {class: step.note.startsWith("possible") ? "possible" : "note"}, step.note);
  button.onclick = () => {
    onClick(step);
    button.classList.add("chosen");
  };
}

function showProbability() {
  const svg = $("curve"), left = 42, right = 372, top = 8, bottom = 54;
  const first = run.probability[0][0], last = run.probability.at(-1)[0];
  const x = (s) => left + (right - left) * Math.max(0, s - first) / (last - first || 1);
  const y = (share) => bottom - (bottom - top) * share;
  const points = run.probability.map(([s, share]) => `${x(s)} ${y(share)}`).join("L");
  for (const share of [0, 1]) {
    add(svg, "line", {x1: left, x2: right, y1: y(share), y2: y(share), class: "grid"});
    add(svg, "text", {x: left - 6, y: y(share) + 4, class: "time"}, `${100 * share}%`);
  }
  add(svg, "path", {d: `M${left} ${bottom}L${points}V${bottom}z`, class: "area"});
  add(svg, "path", {d: `M${points}`, class: "stroke"});
  for (const [s, share] of run.probability) add(svg, "circle", {cx: x(s), cy: y(share), r: 2, class: "tip"});
  add(svg, "text", {x: left, y: bottom + 15, class: "time first"}, `${seconds(microseconds(first))} s`);
  add(svg, "text", {x: right, y: bottom + 15, class: "time"}, `${seconds(microseconds(last))} s`);
}

function showStory(onStep, onNeighbour) {
  $("cycle").hidden = !$("cycle").querySelector("figure");
  for (const step of run.steps) addStep($("steps"), step, onStep);
  $("decision").hidden = run.probability.length === 0;
  if (run.probability.length > 0) showProbability();
  if (run.decided) addStep($("moments"), {...run.decided, kind: "decided", machine: "Decided:"}, onStep);
  else $("undecided").textContent = run.decision;
  if (run.neighbour)
    addStep($("moments"), {...run.neighbour, kind: "difference", machine: "A passing run differs:"}, onNeighbour);
}
