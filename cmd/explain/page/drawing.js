// Draws a part of a space-time diagram: a lane for each machine, time runs down, messages are arrows.
const AXIS = 58, HEAD = 30;           // pixels for the times at the left and for the names at the top
const ABOVE = HEAD + 26, BELOW = 62;  // pixels before the first event and after the last
const WIDE = 600;                     // a narrower diagram has smaller labels
const NARROWEST = AXIS + 30 * lanes.length;

// Appends an element to an HTML or SVG parent. Text from the run enters the page only as text, never as markup.
function add(parent, name, attributes = {}, text = "") {
  const element = document.createElementNS(parent.namespaceURI, name);
  for (const key in attributes) element.setAttribute(key, attributes[key]);
  element.textContent = text;
  return parent.appendChild(element);
}

const ruler = document.createElement("canvas").getContext("2d");
const fontFamily = getComputedStyle(document.body).fontFamily;

// Shortens `text` to `room` pixels. Returns the text and its width.
function fitText(text, font, room) {
  ruler.font = `${font} ${fontFamily}`;
  while (text.length > 2 && ruler.measureText(text).width > room) text = `${text.slice(0, -2)}…`;
  return [text, ruler.measureText(text).width];
}

// Replaces the content of `svg` by the `height` pixels of the diagram that begin at `top`.
// `selection` is null or {event, past}; `difference` is null or the time at which the two runs differ first.
class Drawing {
  #boxes = [];  // of labels and markers, so that no label covers one

  constructor(svg, {timeline, axis, verdict, selection, difference}, {width, top, height}) {
    Object.assign(this, {timeline, axis, selection, width, top, height});
    svg.replaceChildren();
    svg.setAttribute("width", width);
    svg.setAttribute("height", height);
    svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    for (const layer of ["back", "arrows", "labels", "markers", "head"]) this[layer] = add(svg, "g", {class: layer});
    this.#placeLanes();
    const events = this.#thinned().filter((event) => this.#visible(event.sent ?? event.at, event.at));
    const ofKind = (kind) => events.filter((event) => event.kind === kind);

    // The most important labels come first, because a label takes the first free place.
    this.#grid();
    this.#bands();
    for (const point of ofKind("point")) this.#reserve(this.x[point.lane] - 8, this.#y(point.at), 16);
    for (const operation of timeline.operations) this.#operation(operation);
    this.#rule(this.back, timeline.end, verdict.look, verdict.text, [[width, 15], [width, 36], [width, 54]]);
    if (difference !== null)
      this.#rule(this.back, difference, "difference", "first difference", [[width, -11], [width, 11]]);
    for (const fault of ofKind("fault")) this.#fault(fault);
    for (const point of ofKind("point")) this.#point(point);
    for (const lead of timeline.leads) this.#lead(lead);
    for (const event of ofKind("local")) this.#local(event);
    const labelled = new Map();
    for (const message of ofKind("message")) this.#message(message, labelled);
    if (selection?.event.lane !== undefined && !selection.event.lost)
      add(this.markers, "circle", {cx: this.x[selection.event.lane], cy: this.#y(selection.event.at), r: 10,
                                   class: "ring"});
  }

  // If there is room, the operations of a client are written to the left of its lane, away from its messages.
  #placeLanes() {
    const clients = lanes.filter((lane) => lane.client).length, room = this.width - AXIS;
    const extra = clients > 0 ? Math.max(0, Math.min(70, room - 76 * lanes.length)) : 0;
    const each = (room - extra) / lanes.length;
    this.x = lanes.map((_, i) => Math.round(AXIS + extra + each * (i + .5)) + .5);
  }

  // All events, except the heartbeats that are too close to the previous one on their link at this zoom.
  #thinned() {
    const last = new Map();
    return this.timeline.events.filter((event) => {
      if (!event.faint || event.lost || event === this.selection?.event) return true;
      const link = event.from * lanes.length + event.lane, y = this.#y(event.at);
      if (y - last.get(link) < 12) return false;
      last.set(link, y);
      return true;
    });
  }

  #y(t) {
    return this.axis.y(t) + ABOVE - this.top;
  }

  #visible(from, to = from) {
    return this.#y(to) > -BELOW && this.#y(from) < this.height + BELOW;
  }

  // The attributes that make an element stand for an event.
  #of(event, look) {
    if (event === this.selection?.event) look += " chosen";
    else if (this.selection) look += this.selection.past.events.has(event) ? " past" : " dim";
    return {"class": look, "data-event": event.index};
  }

  #group(layer, event, look) {
    const group = add(layer, "g", this.#of(event, look));
    add(group, "title", {}, `${seconds(event.at)} ${lanes[event.lane]?.name ?? ""} ${event.text}`);
    return group;
  }

  #reserve(left, y, width, height = 18) {
    this.#boxes.push({left, y, width, height});
  }

  // Writes a label at the first free one of `places`. A place is [x, y, side]: the label lies to the left of x (-1),
  // around x (0) or to the right (1). Without a free place, a minor label is left out. Returns the place.
  #label(whole, attributes, places, minor = false) {
    const padding = minor ? 2 : 6, height = minor ? 12 : 18;
    const [text, inner] = fitText(whole, minor ? "10px" : "600 11px", this.width - AXIS - 20);
    const width = inner + 2 * padding;
    const boxes = places.map(([x, y, side]) => {
      const wanted = x + width * (side - 1) / 2, left = Math.max(AXIS, Math.min(wanted, this.width - width - 6));
      return {left, y, moved: side !== 0 && left !== wanted};
    }).sort((a, b) => a.moved - b.moved);
    const isFree = ({left, y}) => !this.#boxes.some((other) =>
      other.left < left + width && left < other.left + other.width &&
      2 * Math.abs(other.y - y) < other.height + height);
    const box = boxes.find(isFree) ?? (minor ? null : boxes[0]);
    if (!box) return null;
    this.#reserve(box.left, box.y, width, height);
    const group = add(minor ? this.labels : this.markers, "g", attributes);
    group.classList.add(minor ? "minor" : "tag");
    add(group, "rect", {x: box.left, y: box.y - height / 2, width, height, rx: 4});
    if (text !== whole) add(group, "title", {}, whole);
    add(group, "text", {x: box.left + padding, y: box.y + (minor ? 3 : 4)}, text);
    return box;
  }

  #grid() {
    let last = -Infinity;
    for (const t of this.axis.times) {
      const y = Math.round(this.#y(t)) + .5;
      if (y - last < 30) continue;
      last = y;
      if (y < HEAD + 6 || y > this.height) continue;
      add(this.back, "line", {x1: AXIS - 2, x2: this.width, y1: y, y2: y, class: "grid"});
      add(this.back, "text", {x: AXIS - 7, y: y + 4, class: "time"}, seconds(t));
    }
    add(this.head, "rect", {width: this.width, height: HEAD});
    add(this.head, "line", {x2: this.width, y1: HEAD - .5, y2: HEAD - .5});
    add(this.head, "text", {x: AXIS - 7, y: 19, class: "time"}, "time, s");
    const bottom = Math.min(this.height, this.#y(this.timeline.end));
    this.x.forEach((x, lane) => {
      add(this.back, "line", {x1: x, x2: x, y2: bottom, class: "lane"});
      add(this.head, "text", {x, y: 20, class: "name"}, lanes[lane].name);
    });
  }

  #band({lane, from, to}, look, width, shift = 0) {
    if (!this.#visible(from, to)) return;
    const y = Math.max(this.#y(from), 0), height = Math.max(2, Math.min(this.#y(to), this.height + 9) - y);
    add(this.back, "rect", {x: this.x[lane] - width / 2 + shift, y, width, height, rx: 3, class: look});
  }

  // The class of something that begins on `lane` at `at`, but is no event.
  #dimmed(lane, at) {
    return this.selection && at > this.selection.past.until[lane] ? " dim" : "";
  }

  #bands() {
    for (const band of this.timeline.disturbed)
      this.#band(band, `disturbed${this.#dimmed(band.lane, band.from)}`, 28);
    this.selection?.past.until.forEach((to, lane) => to >= 0 && this.#band({lane, from: 0, to}, "cone", 20));
    for (const band of this.timeline.downs) this.#band(band, `down${this.#dimmed(band.lane, band.from)}`, 14);
  }

  // A line across all lanes. `places` are [x, distance from the line] for its label.
  #rule(parent, at, look, text, places, attributes = {class: look}) {
    if (!this.#visible(at)) return;
    const y = this.#y(at);
    add(parent, "line", {x1: AXIS - 2, x2: this.width, y1: y, y2: y, class: `rule ${look}`});
    this.#label(text, attributes, places.map(([x, down]) => [x, y + down, 0]));
  }

  #fault(event) {
    const places = [-12, 12, -31].flatMap((down) => [[0, down], [this.width, down]]);
    const text = event.text.replace(/[{}]/g, "");
    this.#rule(this.#group(this.arrows, event, ""), event.at, "fault", text, places, this.#of(event, "fault"));
  }

  #lead(lead) {
    if (!this.#visible(lead.from, lead.to)) return;
    const groupsOf = (leads) => [...new Set(leads.map((one) => one.group))], all = this.timeline.leads;
    const shift = 7 * groupsOf(all.filter((one) => one.lane === lead.lane)).indexOf(lead.group);
    const look = `term${lead.term % 4}${this.#dimmed(lead.lane, lead.from)}`;
    this.#band(lead, `lead ${look}`, 6, shift);
    const x = this.x[lead.lane], y = Math.max(this.#y(lead.from), HEAD + 12);
    if (y > this.#y(lead.to)) return;
    const what = groupsOf(all).length > 1 ? `${lead.group}, ` : this.width >= WIDE ? "leader, " : "";
    this.#label(`${what}term ${lead.term}`, {class: look},
                [0, -19, 19, 38].flatMap((down) => [[x + shift + 9, y + down, 1], [x - 9, y + down, -1]]));
  }

  #operation(operation) {
    const {lane, from, to, call, reply, possible, returned} = operation, x = this.x[lane];
    if (!this.#visible(from, to)) return;
    this.#band(operation, `operation${this.#dimmed(lane, from)}`, 6);
    this.#reserve(x - 3, (this.#y(from) + this.#y(to)) / 2, 6, this.#y(to) - this.#y(from));
    const indexAt = (at) => this.timeline.events.findLastIndex((event) => event.at === at && event.lane === lane);
    const write = (text, look, at, y, away) => this.#label(text,
        {"class": look + this.#dimmed(lane, at), "data-event": indexAt(at)},
        [[x - 10, y, -1], [x - 10, y + 19, -1], [x + 9, y + away, 1], [x + 9, y - away, 1], [x + 9, y + 33, 1]]);
    write(call, "call", from, Math.max(this.#y(from), Math.min(HEAD + 24, this.#y(to) - 20)), -12);
    if (!returned || !reply) return;
    const box = write(`→ ${reply}`, possible ? "impossible" : "call", to, this.#y(to), 13);
    if (!possible) return;
    this.#label(`possible: ${possible}`, {class: `possible${this.#dimmed(lane, to)}`}, [[box.left, box.y + 21, 1]]);
  }

  #point(event) {
    const x = this.x[event.lane], y = this.#y(event.at), {lane, to, call} = event.operation;
    add(this.arrows, "path", {d: `M${x} ${y}H${this.x[lane]}V${Math.min(y, this.#y(to))}`, ...this.#of(event, "tie")});
    const places = [[x - 13, y - 11, -1], [x + 13, y, 1], [x - 13, y + 11, -1], [x, y - 19, 0], [x, y + 19, 0]];
    this.#label(event.text.replace(` ${call}`, ""), this.#of(event, "effect"), places, this.width < WIDE);
    add(this.#group(this.markers, event, "point"), "path", {d: `M${x} ${y - 8}l8 8l-8 8l-8 -8z`});
  }

  #local(event) {
    const x = this.x[event.lane], y = this.#y(event.at), group = this.#group(this.labels, event, "local");
    add(group, "circle", {cx: x, cy: y, r: 7, class: "hit"});
    add(group, "circle", {cx: x, cy: y, r: 3, class: "dot"});
    const isWritten = this.timeline.operations.some((one) => one.lane === event.lane && one.to === event.at);
    if (lanes[event.lane].client && event.text.includes(" -> ") && !isWritten)
      this.#label(event.text.replace(" -> ", " → ").replace(/, from \S+$/, ""), this.#of(event, "client"),
                  [[x - 8, y, -1], [x + 8, y + 10, 1]], true);
    this.#reserve(x - 4, y, 8, 8);
  }

  // `labelled` has the height of the last label of each type of message, so that a broadcast gets one label.
  #message(m, labelled) {
    const look = m.violating ? "violating" : m.client ? "client" : m.faint && !m.lost ? "peer faint" : "peer";
    const group = this.#group(this.arrows, m, `message ${look}`);
    const x1 = this.x[m.from], y1 = this.#y(m.sent), far = this.x[m.lane];
    const x2 = far - Math.sign(far - x1) * (m.lost ? 20 : 4), y2 = this.#y(m.at);
    add(group, "line", {x1, y1, x2, y2, class: "hit"});
    add(group, "line", {x1, y1, x2, y2, class: m.lost ? "stroke lost" : "stroke"});
    const transform = `translate(${x2} ${y2}) rotate(${Math.atan2(y2 - y1, x2 - x1) * 180 / Math.PI})`;
    add(group, "path", m.lost ? {d: "M-4 -4l8 8m0 -8l-8 8", class: "stroke", transform}
                              : {d: "M1 0l-8 -3v6z", class: "tip", transform});
    if (!m.what || m.faint || y1 - labelled.get(m.what) < 44) return;
    const places = [.5, .3, .7].map((share) => [x1 + (x2 - x1) * share, y1 + (y2 - y1) * share - 7, 0]);
    if (this.#label(m.what, this.#of(m, look), places, true)) labelled.set(m.what, y1);
  }
}
