// Fills the panel of the selected event: the state of its machine before and after, and that machine's log lines.
const $ = (id) => document.getElementById(id);
const LINES_AROUND = 30;

// The indexes of the items of `ours` that are in a longest common subsequence with `theirs`.
function commonItems(ours, theirs) {
  const length = Array.from({length: ours.length + 1}, () => new Uint16Array(theirs.length + 1));
  for (let i = ours.length - 1; i >= 0; --i)
    for (let j = theirs.length - 1; j >= 0; --j)
      length[i][j] = ours[i] === theirs[j] ? length[i + 1][j + 1] + 1 : Math.max(length[i + 1][j], length[i][j + 1]);
  const common = new Set();
  for (let i = 0, j = 0; i < ours.length && j < theirs.length;) {
    if (ours[i] === theirs[j]) {
      common.add(i++);
      ++j;
    } else if (length[i + 1][j] >= length[i][j + 1]) ++i;
    else ++j;
  }
  return common;
}

// Writes `state`, and marks the words that `other` does not have.
function showState(parent, state, other = state) {
  parent.replaceChildren();
  if (!state) return void add(parent, "div", {class: "none"}, "no state");
  const wordsOf = (text) => text.trimEnd().split("\n").map((line) => line.match(/ *(?:[,;:]|[^ ,;:]+)/g) ?? []);
  const rows = wordsOf(state), common = commonItems(rows.flat(), wordsOf(other).flat());
  let index = 0;
  for (const words of rows) {
    const row = add(parent, "div", {class: words[0]?.startsWith(" ") ? "indented" : ""});
    for (const word of words) {
      if (common.has(index++)) row.append(word);
      else if (row.lastChild?.nodeName === "MARK") row.lastChild.append(word);
      else add(row, "mark", {}, word.trim()).before(word.startsWith(" ") ? " " : "");
    }
  }
  center(parent, parent.querySelector("mark"));
}

function center(parent, child) {
  parent.scrollTop = child ? child.offsetTop + (child.offsetHeight - parent.clientHeight) / 2 : 0;
}

// A click on a log line calls `select` with the event of that line.
function showDetails(timeline, {event, past}, select) {
  const name = lanes[event.lane]?.name ?? "", [before, after] = timeline.statesAround(event);
  const when = ({at}) => at === event.at ? "" : ` (recorded at ${(at / 1e6).toFixed(6)})`;
  const earlier = past.events.size - 1;
  $("event-time").textContent = seconds(event.at);
  $("event-machine").textContent = name;
  $("event-text").textContent = event.text;
  $("event-past").textContent = `causal past: ${earlier} of the ${timeline.events.length} events on this page`;
  $("details").classList.toggle("stateless", !before.text && !after.text);
  $("before-title").textContent = `${name} before${when(before)}`;
  $("after-title").textContent = `${name} after${when(after)}${before.text === after.text ? ": unchanged" : ""}`;
  showState($("before"), before.text, after.text);
  showState($("after"), after.text, before.text);

  $("lines-title").textContent = name ? `Log of ${name}` : "Log";
  $("lines").replaceChildren();
  const lines = timeline.lines.filter((line) => !name || line.actor === 0 || line.lane === event.lane);
  const middle = lines.findLastIndex((line) => line.line <= event.line);
  for (const line of lines.slice(Math.max(0, middle - LINES_AROUND), middle + LINES_AROUND)) {
    const own = timeline.eventOf(line.line), chosen = own === event || line === lines[middle];
    const row = add($("lines"), "div", {class: chosen ? "chosen" : "", title: line.area});
    add(row, "time", {}, (line.at / 1e6).toFixed(6));
    add(row, "span", {}, name || line.lane === undefined ? line.text : `${lanes[line.lane].name}: ${line.text}`);
    row.onclick = () => select(own);
  }
  center($("lines"), $("lines").querySelector(".chosen"));
}
