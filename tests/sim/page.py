#!/usr/bin/env python3
"""Tests the pages of `mneme explain --html` and `mneme check --html` in headless Chromium.

A real failure shows that program and page fit together. A handwritten run, whose right answers are known, tests what
the page computes.

usage: page.py MNEME
"""
import json
import pathlib
import re
import sys
import tempfile

from browser import Browser
from shrink import VIOLATED, require, run

# Disks ignore syncs beyond what the store tolerates, so about one seed in 50 loses an acknowledged write.
LOSES_WRITES = ["--black-box-only", "--set", "limit=lifted", "lying_disks=40", "nodes=3", "shards=1", "wipes=0",
                "rots=0", "read_errors=0", "partitions=6", "duration=10000", "operations=300"]
HISTORY = pathlib.Path(__file__).resolve().parent.parent / "golden/histories/stale_read.log"
DATA = re.compile(r'(?<=id="run">).*?(?=</script>)', re.S)
MARKUP = "<img src=x onerror=console.log(1)>"

LINES = [
    [1000, 1, "raft", "became leader of group 2, term 1", 0, 0, {"leads": True, "part": "group 2", "term": 1}],
    [2000, 3, "raft", "before the send", 0, 0],
    [4000, 3, "raft", "after the send", 0, 0],
    [5000, 2, "net", "n3 -> n2 connection 1: 9 bytes, sent 2000 us ago", 0, 0],
    [7000, 1, "net", "n2 -> n1 connection 2: 9 bytes, sent 1000 us ago", 0, 0],
    [8999, 0, "fault", "partition {n1} | rest for 0.003 s", -1, -1],
    [10000, 2, "raft", "became leader of group 2, term 2", 0, 0, {"leads": True, "part": "group 2", "term": 2}],
    [11000, 1, "net", "n3 -> n1 connection 3: lost, to be sent again", 0, 0],
    [12000, 0, "world", "over: partition {n1} | rest for 0.003 s", -1, -1],
    [14000, 1, "net", "c1 -> n1 connection 4: 9 bytes, sent 1000 us ago", 0, 0],
    [15000, 1, "kv", "answers GET k", 0, 1],
    [16000, 1, "raft", "is no longer leader of group 2, term 1", 1, 1, {"leads": False, "part": "group 2", "term": 1}],
    [17000, 4, "net", "n1 -> c1 connection 4: 9 bytes, sent 2000 us ago", -1, -1],
]
HANDWRITTEN = {
    "lanes": [{"actor": i + 1, "name": name} for i, name in enumerate(["n1", "n2", "n3", "c1"])],
    "servers": 3, "from_us": 1000, "violated_us": 17000, "lines": LINES, "why": MARKUP, "decided": None,
    "states": ["term 1\n  applied up to 4, idle", "term 1\n  applied up to 5, idle"],
    "steps": [{"s": .008999, "kind": "fault", "machine": "", "text": "partition n1", "note": "needed"}],
    "evidence": [{"text": "c1 GET k", "reply": "absent", "possible": "8", "called_us": 13000, "returned_us": 17000,
                  "points": [{"us": 15000, "actor": 1, "text": "answers GET k"}]}],
    "neighbour": {"s": .01, "text": "n2 is not elected"},
    "passing": {"lines": LINES[:6], "until_us": 18000},
}


class Page(Browser):
    def expect(self, condition, what):
        if not condition or self.errors:
            sys.exit(f"expected: {what}\nerrors of the page: {self.errors}")

    def each(self, selector, expression):
        """The value of a JavaScript expression for each displayed element `e` that matches."""
        return self.evaluate(f"[...document.querySelectorAll({json.dumps(selector)})]"
                             f".filter((e) => e.getClientRects().length).map((e) => {expression})")

    def texts(self, selector):
        return self.each(selector, "e.textContent")

    def box(self, selector):
        return self.each(selector, "e.getBoundingClientRect().toJSON()")[0]

    def shows(self, view, selector):
        outer, inner = self.box(view), self.box(selector)
        return all(outer[low] - 1 <= inner[low] and inner[high] <= outer[high] + 1
                   for low, high in (("top", "bottom"), ("left", "right")))


def explain_a_failure(mneme, folder):
    for first in range(1, 1000, 50):
        found = run(mneme, "sim", "--seeds", f"{first}..{first + 49}", *LOSES_WRITES, "--keep-going", "--json",
                    "--out", folder)
        require(found.stdout, "the seeds are simulated", found)
        for failure in json.loads(found.stdout)["failures"]:
            if failure["property"] == "linearizable":
                path = folder / "real.html"
                done = run(mneme, "explain", failure["case"], "--out", folder, "--html", path)
                require(done.returncode == VIOLATED, "the failure is explained", done)
                return path
    sys.exit("no seed loses a write")


def check_opening(page, path, data):
    print(f"the page has {path.stat().st_size // 1000} kB and opens in {page.open(path):.0f} ms")
    page.expect(page.screenshot().startswith(b"\x89PNG"), "a screenshot")
    page.expect(len(page.texts("#steps li")) == len(data["steps"]) and page.texts("#legend li"), "steps and a legend")
    page.expect(page.shows("#failing .view", ".tag.violated") and page.texts(".call"), "it opens at the violation")
    page.expect(not page.texts(".dim, #details"), "nothing is selected at first")


def check_selection(page):
    page.click(".message.peer:has(.tip)")
    page.expect(page.texts(".message.chosen") and page.texts(".cone") and page.texts(".dim"), "a causal past")
    page.expect(["term" in state for state in page.texts("#before, #after")] == [True, True], "two states")
    lines = page.texts("#lines .chosen")
    page.expect(lines and "connection" in lines[0], "the log lines of the message")
    page.press("ArrowRight")
    page.expect(page.texts("#lines .chosen") != lines, "the right arrow key selects the next event")
    page.press("ArrowLeft")
    page.expect(page.texts("#lines .chosen") == lines, "the left arrow key goes back")
    page.click("#lines div:not(.chosen)")
    page.expect(page.texts("#lines .chosen") != lines, "a click on a log line selects its event")
    page.click("#steps .operation")
    page.expect(page.shows("#failing .view", ".ring"), "a click on a step shows its event")
    page.press("Escape")
    page.expect(not page.texts(".dim, #details"), "Escape clears the selection")


def check_zoom(page):
    height = page.box(".view > div")["height"]
    page.click("#in")
    page.expect(page.box(".view > div")["height"] > height, "the button zooms in")
    page.press("-")
    page.expect(abs(page.box(".view > div")["height"] - height) < 1, "the key zooms out")


def check_media(page, path):
    colours = page.each("body", "getComputedStyle(e).color")
    page.open(path, width=390, height=844, dark=True)
    page.expect(page.each("body", "getComputedStyle(e).color") != colours, "other colours in dark mode")
    page.click("#steps .operation")
    page.expect(page.evaluate("document.documentElement.scrollWidth") <= 390, "the page is as narrow as a phone")
    page.expect(page.pdf().startswith(b"%PDF"), "the page prints")
    page.call("Emulation.setEmulatedMedia", media="print")
    page.expect(page.texts(".sheets .violated") and not page.texts(".bar button"), "a diagram and no buttons on paper")
    page.expect(page.each("body", "getComputedStyle(e).color") == colours, "light colours on paper")


def check_neighbour(page, path):
    for width, end, start in ((1400, "right", "left"), (390, "bottom", "top")):
        page.open(path, width=width)
        page.click("#compare")
        page.expect(page.box("#failing")[end] <= page.box("#passing")[start], f"the passing run is at the {end}")
        page.expect(all(page.shows(pane, f"{pane} .tag.difference") for pane in ("#failing", "#passing")),
                    "both runs show the first difference")
        page.press("p")
        page.expect(not page.texts("#passing"), "the key hides the passing run")


def check_handwritten(page, path):
    page.open(path, height=1600)  # only the visible events are drawn
    page.expect(page.texts("#why") == [MARKUP], "markup in the run stays text")
    page.expect(page.texts("#steps :is(time, .note)") == ["0.008", "needed"], "a truncated time, and the note")
    page.expect(page.texts(".view :is(.impossible, .possible)") == ["→ absent", "possible: 8"], "the possible value")
    page.expect(page.evaluate("failing.timeline.disturbed.map((band) => band.to)") == [12000], "the partition ends")
    page.expect(page.evaluate("failing.timeline.leads.map((band) => band.to)") == [16000, 17000],
                "a deposed leader has its bar until it steps down")
    page.click(".view .point")
    past = set(page.each(".past", "failing.timeline.events[e.dataset.event].at"))
    page.expect(past == {1000, 2000, 5000, 7000, 8999, 14000},
                f"the causal past follows chains of delivered messages, and has no concurrent event: {past}")
    page.expect(page.texts("mark") == ["4", "5"], "only the changed words of the state are marked")


def check_history(page, mneme, path):
    done = run(mneme, "check", HISTORY, "--model", "register", "--format", "jepsen", "--html", path)
    require(done.returncode == VIOLATED, "the history is not linearizable", done)
    page.open(path)
    page.expect(page.shows(".scroll", ".op.bad"), "the history opens at the violation")
    page.expect(all(page.each(".op", "e.scrollWidth <= e.clientWidth")), "each label fits into its bar")


def main():
    mneme = sys.argv[1]
    with tempfile.TemporaryDirectory() as name, Page() as page:
        folder = pathlib.Path(name).resolve()
        real, handwritten, history = explain_a_failure(mneme, folder), folder / "hand.html", folder / "history.html"
        text = real.read_text("utf-8")
        data = json.loads(DATA.search(text)[0])
        handwritten.write_text(DATA.sub(lambda _: json.dumps(data | HANDWRITTEN), text), "utf-8")
        check_opening(page, real, data)
        check_selection(page)
        check_zoom(page)
        check_media(page, real)
        check_handwritten(page, handwritten)
        check_neighbour(page, real if data["passing"] else handwritten)  # not every failure has a passing run
        check_history(page, mneme, history)
        page.expect(set(page.requests) == {path.as_uri() for path in (real, handwritten, history)},
                    f"no request leaves the pages: {page.requests}")


if __name__ == "__main__":
    main()
