// Maps time to height. The distance between two events grows with the logarithm of the time between them, so
// microseconds and seconds fit on one screen. Runs that are shown side by side share one axis.
class TimeAxis {
  zoom = 1;
  times = [];  // of all events, ascending
  #heights = [];

  // `marks` are further times that need room for a label.
  constructor(timelines, marks) {
    const weights = new Map();  // the relative room above each time
    const weigh = (weight, ...times) => times.forEach((t) => weights.set(t, Math.max(weights.get(t) ?? 0, weight)));
    for (const {events, operations, leads, disturbed, end} of timelines) {
      const faint = Math.min(.3, 8 / events.filter((event) => event.faint).length);
      // The messages of the 20 ms before a linearization point usually explain it, so they get more room.
      const points = events.filter((event) => event.kind === "point");
      const matters = (m) => m.violating || points.some(({at}) => m.at <= at && at - m.at < 20000);
      for (const event of events) {
        if (event.kind === "message") weigh(matters(event) ? 1.2 : event.faint ? faint : .55, event.sent, event.at);
        else weigh({local: .7, point: 2.4, fault: 2.6}[event.kind], event.at);
      }
      for (const operation of operations) weigh(2, operation.from, operation.to);
      for (const lead of leads) weigh(1.6, lead.from);
      for (const band of disturbed) weigh(.7, band.to);
      weigh(2, end);
    }
    weigh(2.6, ...marks);
    this.times = [...weights.keys()].sort((a, b) => a - b);
    let height = 0;
    this.#heights = this.times.map((t, i) =>
      i === 0 ? 0 : height += weights.get(t) * (3 + 2.6 * Math.log10(1 + t - this.times[i - 1])));
  }

  get height() {
    return this.#heights.at(-1) * this.zoom;
  }

  y(t) {
    const times = this.times, heights = this.#heights;
    let low = 0, high = times.length - 1;
    if (t <= times[low]) return 0;
    if (t >= times[high]) return this.height;
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (times[middle] <= t) low = middle;
      else high = middle;
    }
    return this.zoom * (heights[low] + (heights[high] - heights[low]) * (t - times[low]) / (times[high] - times[low]));
  }

  // Zooms so that the time from `from` to `to` fills `room` pixels, as far as the result stays readable.
  fit(from, to, room) {
    this.zoom = 1;
    this.zoom = Math.min(2.2, Math.max(.38, room / Math.max(1, this.y(to) - this.y(from))));
  }
}
