// Turns the log lines of a run into events and bands, and computes the causal past of an event.
//
// Times are in microseconds. A lane is an index into `lanes`; the world and machines that are not drawn have none.
const run = JSON.parse(document.getElementById("run").textContent);

const lanes = run.lanes.map((lane) => ({...lane, client: lane.actor > run.servers}));
// The operations of the violation are drawn even if the page has no log lines of their client.
for (const name of run.evidence.map((one) => one.text.split(" ")[0]))
  if (/^c\d+$/.test(name) && !lanes.some((lane) => lane.name === name)) lanes.push({name, client: true});
lanes.sort((a, b) => b.client - a.client);
const laneOfActor = new Map(lanes.map((lane, i) => [lane.actor, i]));
const laneNamed = new Map(lanes.map((lane, i) => [lane.name, i]));
const lanesIn = (text) => [...new Set(text.split(/\W+/))].flatMap((word) => laneNamed.get(word) ?? []);

const DECODING = 1000;  // the longest time from the arrival of a message to the line that tells its content
const microseconds = (s) => Math.floor(Math.round(s * 1e9) / 1000);
const seconds = (us) => (Math.floor(us / 1000) / 1000).toFixed(3);  // truncated, as on the terminal

// The events of one run. Every event has {kind, at, lane, line, text}, where `line` is an index into `lines`:
//
//   message  arrives on `lane`; it left the lane `from` at `sent`
//   local    a log line of one machine
//   point    the linearization point of `operation`
//   fault    has no lane
//
// A band is {lane, from, to}.
class Timeline {
  events = [];     // ordered by time
  leads = [];      // bands: the machine considers itself leader of `group` in `term`
  downs = [];      // bands: the process is not running
  disturbed = [];  // bands: the fault `text` is in effect
  #eventOfLine = new Map();
  #lastDelivered = new Map();  // a message, by the numbers of its sender and receiver

  constructor(lines, end, evidence) {
    this.end = end;
    this.lines = lines.map(([at, actor, area, text, before, after, leader], line) =>
      ({at, actor, lane: laneOfActor.get(actor), line, area, text, before, after, leader}));
    this.operations = evidence.map((one) => {
      const [client, ...words] = one.text.split(" "), returned = one.returned_us >= 0;
      return {...one, lane: laneNamed.get(client), call: words.join(" "), returned,
              from: one.called_us, to: returned ? one.returned_us : end};
    }).filter((operation) => operation.lane !== undefined);

    for (const line of this.lines) {
      if (line.actor === 0) this.#readWorld(line);
      else if (line.lane === undefined) continue;
      else if (line.area === "net") this.#readMessage(line);
      else this.#readMachine(line);
    }
    for (const operation of this.operations) {
      this.#markLastAttempt(operation);
      for (const point of operation.points) this.#addPoint(operation, point);
    }
    this.events.sort((a, b) => a.at - b.at || a.line - b.line).forEach((event, index) => { event.index = index; });
    // If servers log what their messages carry, the other messages between them only keep connections alive.
    for (const m of this.events.filter((event) => event.kind === "message"))
      m.faint = !m.client && (m.what.startsWith("heartbeat") || (!m.what && this.leads.length > 0));
  }

  // The event that a log line belongs to. A line that is not drawn stands for itself.
  eventOf(line) {
    return this.#eventOfLine.get(line) ?? this.lines[line];
  }

  // The event at this time that fits `text` best. If the page has none, the result refers to the last earlier line.
  eventAt(at, lane, text) {
    const words = new Set(text.split(" "));
    const fit = (line) => line.text.split(" ").filter((word) => words.has(word)).length;
    const [best] = this.lines.filter((line) => line.at === at && (lane === undefined || line.lane === lane))
                             .sort((a, b) => fit(b) - fit(a));
    return best ? this.eventOf(best.line) : {at, lane, text, line: this.lines.findLastIndex((line) => line.at <= at)};
  }

  // The state of the event's machine before and after, each as {at, text}. States are recorded only with log lines, so
  // an event without a line gets the nearest recorded ones.
  statesAround(event) {
    const state = (line, side) => ({at: line?.at ?? event.at, text: run.states[line?.[side]]});
    if ("before" in event) return [state(event, "before"), state(event, "after")];
    const own = this.lines.filter((line) => line.lane === event.lane);
    const last = own.findLast((line) => line.at <= event.at), next = own.find((line) => line.at > event.at);
    return [state(last, "before"), next ? state(next, "before") : state(last, "after")];
  }

  // The events that happen before `event` (Lamport 1978). `until[lane]` is the last moment of that lane that can have
  // influenced the event. A message is sent before it arrives, so one pass from the last arrival backwards is enough.
  pastOf(event) {
    const until = lanes.map(() => -1), events = new Set([event]);
    const lanesOf = (one) => one.lost ? [one.from] : one.lane === undefined ? lanesIn(one.text) : [one.lane];
    for (const lane of lanesOf(event)) until[lane] = event.at;
    for (const other of [...this.events].reverse()) {
      if (other.line > event.line || other.lost || !lanesOf(other).some((lane) => other.at <= until[lane])) continue;
      events.add(other);
      if (other.delivered) until[other.from] = Math.max(until[other.from], other.sent);
    }
    return {until, events};
  }

  #add(kind, line, more = {}) {
    this.events.push({...line, kind, ...more});
    this.#eventOfLine.set(line.line, this.events.at(-1));
  }

  #close(bands, at, matches) {
    for (const band of bands) if (band.to > at && matches(band)) band.to = at;
  }

  #readWorld(line) {
    const {at, area, text} = line;
    if (text.startsWith("over: ")) {
      const oldest = this.disturbed.find((band) => band.to > at && `over: ${band.text}` === text);
      this.#close(this.disturbed, at, (band) => band.line === oldest?.line);
    } else if (text.startsWith("healed")) {
      this.#close(this.disturbed, at, () => true);
    } else if (area === "fault" && !text.startsWith("ambush: ")) {
      this.#add("fault", line);
      // A fault without a duration has no band, and a crash has one in `downs`.
      const duration = / for (?:at most |up to )?([\d.]+) s/.exec(text);
      if (!duration || /^(kill|power loss|orderly|rolling)/.test(text)) return;
      // Not every fault logs its end. The duration in the text is truncated to milliseconds.
      const to = Math.min(this.end, at + microseconds(duration[1]) + 1001);
      for (const lane of lanesIn(text)) this.disturbed.push({lane, from: at, to, text, line: line.line});
    }
  }

  // "n1 -> n2 connection 7: 49 bytes, sent 1281 us ago", and " (vote)" if the sender has named the message
  #readMessage(line) {
    const found = /^(\S+) -> \S+ connection \d+: (?:\d+ bytes, sent (\d+) us ago|(lost|silently dropped|reset))/
        .exec(line.text);
    if (!found || !laneNamed.has(found[1])) return;
    const [, sender, ago, fate = ""] = found, from = laneNamed.get(sender), sent = line.at - Number(ago ?? 0);
    const name = / \((.*)\)$/s.exec(line.text)?.[1] ?? "";
    const lost = fate !== "" && fate !== "reset", what = lost ? name && `lost: ${name}` : fate || name;
    this.#add("message", line, {from, sent, what, delivered: !fate, lost,
                                client: lanes[from].client || lanes[line.lane].client});
    if (!fate) this.#lastDelivered.set(`${lanes[from].actor} ${line.actor}`, this.events.at(-1));
  }

  #readMachine(line) {
    const {at, lane, area, text} = line;
    // "group 2: 1.1->2.1 append term 3" follows the line of the message that carried the append.
    const carried = /^group \d+: n?(\d+)\S*->\S+ ((\S+).*)/.exec(text);
    // The id of a node that joined later is not the number of its machine; then the last arrival is the best guess.
    const message = carried && [this.#lastDelivered.get(`${carried[1]} ${line.actor}`), this.events.at(-1)].find((m) =>
      m?.delivered && !m.client && m.lane === lane && at - m.at <= DECODING);
    if (message) {
      if (!message.what || message.what.startsWith("heartbeat"))
        Object.assign(message, {what: carried[3], text: `receives from ${lanes[message.from].name}: ${carried[2]}`});
      message.after = line.after;
      this.#eventOfLine.set(line.line, message);
      return;
    }
    // The election of a successor does not end a band: the old leader may not know of that election.
    const {leads, part: group, term} = line.leader ?? {};
    if (line.leader) this.#close(this.leads, at, (lead) => lead.lane === lane && lead.group === group);
    if (leads) this.leads.push({lane, from: at, to: this.end, group, term});
    if (area === "process") {
      if (lanes[lane].client) return;
      for (const bands of [this.leads, this.downs]) this.#close(bands, at, (band) => band.lane === lane);
      if (text !== "starts") this.downs.push({lane, from: at, to: this.end});
    }
    if (area !== "disk" && !carried) this.#add("local", line);
  }

  // Only the last reply and the request before it stand out; otherwise retries would fill the diagram with red.
  #markLastAttempt({lane, from, to, returned}) {
    const during = this.events.filter((m) => m.delivered && m.sent >= from && m.at <= to);
    const reply = returned && during.findLast((m) => m.lane === lane);
    const request = during.findLast((m) => m.from === lane && (!reply || m.lane === reply.from && m.at <= reply.sent));
    for (const message of [request, reply]) if (message) message.violating = true;
  }

  #addPoint(operation, {us, actor, text}) {
    const lane = laneOfActor.get(actor);
    const isSame = (event) => event.operation === operation && event.text === text && event.at === us;
    if (lane === undefined || this.events.some(isSame)) return;
    const found = this.eventAt(us, lane, text), point = {kind: "point", at: us, lane, text, operation};
    if (found.kind === "local" && found.text === text) Object.assign(found, point);
    else this.events.push({...point, line: this.lines.findLastIndex((line) => line.at <= us)});
  }
}
