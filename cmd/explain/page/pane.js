// Shows the diagram of one run in a scrolling view, and handles mouse and touch there. Only the visible part is in
// the SVG, so runs with many thousands of messages scroll smoothly.
const SHEET = {width: 720, height: 860, most: 4};  // a printed page, in pixels, and the limit of pages for one run

class Pane {
  axis = null;  // these three are set by the owner; see Drawing
  selection = null;
  difference = null;
  #drawn = "";

  // `on` has the callbacks select(pane, event or null), zoom(pane, factor, y) and scroll(pane).
  constructor(element, timeline, verdict, on) {
    Object.assign(this, {element, timeline, verdict});
    this.view = add(element, "div", {"class": "view", "tabindex": 0, "role": "group",
                                     "aria-label": "Diagram. The left and right arrow keys step through the events."});
    this.view.innerHTML = "<div><svg></svg></div>";
    this.svg = this.view.querySelector("svg");
    this.sheets = add(element, "div", {class: "sheets"});
    const update = () => this.#drawn !== JSON.stringify(this.#frame()) && this.draw();
    this.view.addEventListener("scroll", () => { update(); on.scroll(this); });
    new ResizeObserver(() => requestAnimationFrame(update)).observe(this.view);
    this.#listenToMouse(on);
    this.#listenToZoom(on);
  }

  // Scrolls to `top` and draws.
  draw(top = this.view.scrollTop) {
    if (this.view.clientHeight === 0) return;
    this.svg.parentNode.style.height = `${ABOVE + this.axis.height + BELOW}px`;
    if (top !== this.view.scrollTop) this.view.scrollTop = top;
    this.#drawn = JSON.stringify(this.#frame());
    new Drawing(this.svg, this, this.#frame());
  }

  // Puts the time `at` at `y` pixels from the top of the view.
  show(at, y = this.view.clientHeight * .6) {
    this.draw(ABOVE + this.axis.y(at) - y);
  }

  // Scrolls only if the time `at` is out of view.
  reveal(at) {
    const y = ABOVE + this.axis.y(at) - this.view.scrollTop;
    if (y < HEAD + 12 || y > this.view.clientHeight - 16) this.show(at);
  }

  // Draws the time from `from` on as pages, each with the names of the lanes. A long run loses its first pages.
  print(from) {
    const step = SHEET.height - HEAD, end = this.axis.y(this.timeline.end) + ABOVE + BELOW;
    const first = Math.max(this.axis.y(from), end - HEAD - SHEET.most * step);
    this.sheets.replaceChildren();
    for (let top = first; top < end - HEAD - 1; top += step)
      new Drawing(this.sheets.appendChild(this.svg.cloneNode()), this,
                  {width: Math.max(SHEET.width, NARROWEST), top, height: Math.min(SHEET.height, end - top)});
  }

  #frame() {
    const {clientWidth, scrollTop, clientHeight} = this.view;
    return {width: Math.max(clientWidth, NARROWEST), top: scrollTop, height: clientHeight};
  }

  #listenToMouse(on) {
    const view = this.view;
    let grip = null, dragged = false;
    this.svg.addEventListener("pointerdown", (event) => {
      dragged = false;
      if (event.pointerType === "mouse" && event.button === 0)
        grip = {x: event.clientX + view.scrollLeft, y: event.clientY + view.scrollTop};
    });
    addEventListener("pointermove", (event) => {
      if (!grip) return;
      const x = grip.x - event.clientX, y = grip.y - event.clientY;
      dragged ||= Math.hypot(x - view.scrollLeft, y - view.scrollTop) > 4;
      if (dragged) view.scrollTo(x, y);
    });
    addEventListener("pointerup", () => { grip = null; });
    this.svg.addEventListener("click", ({target}) => {
      if (!dragged) on.select(this, this.timeline.events[target.closest("[data-event]")?.dataset.event] ?? null);
    });
  }

  #listenToZoom(on) {
    const zoom = (event, factor, y) => {
      event.preventDefault();
      on.zoom(this, factor, y - this.view.getBoundingClientRect().top);
    };
    this.view.addEventListener("wheel", (event) => {
      if (event.ctrlKey || event.metaKey) zoom(event, Math.exp(-event.deltaY / 300), event.clientY);
    }, {passive: false});
    let spread = 0;
    const pinch = (event) => {
      if (event.touches.length !== 2) return;
      const [a, b] = event.touches, now = Math.max(1, Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY));
      if (event.type === "touchmove") zoom(event, now / spread, (a.clientY + b.clientY) / 2);
      spread = now;
    };
    for (const type of ["touchstart", "touchmove"]) this.view.addEventListener(type, pinch, {passive: false});
  }
}
