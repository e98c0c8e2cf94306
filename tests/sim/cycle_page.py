#!/usr/bin/env python3
"""A cycle of transactions is drawn on the page of `explain`, and on that of `check` for the same run's history.

usage: cycle_page.py ODD_SYSTEMS
"""
import pathlib
import sys
import tempfile

from page import Page
from shrink import VIOLATED, require, run

KEY = "<img src=x>{{run}}{{cycle}}"
EDGES = ["rwT1 read key x without 1, which T2 appended", f"rwT2 read key {KEY} without 0, which T1 appended"]


def main(program):
    with tempfile.TemporaryDirectory() as name, Page() as page:
        folder = pathlib.Path(name).resolve()
        history, explained, checked = folder / "history", folder / "explained.html", folder / "checked.html"
        for command in (("replay", "1", "--scenario", "skew", "--history", history),
                        ("explain", "1", "--scenario", "skew", "--html", explained, "--out", folder),
                        ("check", history, "--html", checked)):
            done = run(program, *command)
            require(done.returncode == VIOLATED and "G2-item" in done.stdout, f"{command[0]} names the anomaly", done)
            require("read key x without 1" in done.stdout, f"{command[0]} gives the reason for an edge", done)
        done = run(program, "check", history, "--consistency", "snapshot-isolation")
        require(done.returncode == 0, "snapshot isolation allows write skew", done)
        for path in (explained, checked):
            for width in (1400, 380):
                page.open(path, width)
                page.expect(page.texts(".cycle .edge") == EDGES, f"{path.name} has both edges, with the key as text")
                page.expect(all(page.each(".cycle div", "e.clientWidth > 200 && e.scrollWidth <= e.clientWidth")),
                            f"the cycle of {path.name} is visible and fits into {width} pixels")


if __name__ == "__main__":
    main(sys.argv[1])
