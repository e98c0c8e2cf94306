#!/usr/bin/env python3
"""Tests `mneme shrink`: the small case is smaller, fails in the same way, and does not depend on the number of jobs.

usage: shrink.py MNEME
"""
import json
import os
import subprocess
import sys
import tempfile

VIOLATED, USAGE, NOT_REPRODUCED = 1, 2, 5
# Small runs with so little time to heal that some fail.
FAILING = [word for setting in ("duration=5000", "operations=200", "heal_timeout=1000", "rots=5")
           for word in ("--set", setting)]


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=200)


def require(condition, what, done):
    if not condition:
        sys.exit(f"{what}\nexit code {done.returncode}\n{done.stdout}\n{done.stderr}")


def main():
    mneme = sys.argv[1]
    with tempfile.TemporaryDirectory() as folder:
        found = run(mneme, "sim", "--seeds", "1..40", *FAILING, "--json", "--out", folder)
        require(found.returncode == VIOLATED, "some seeds fail", found)
        failure = json.loads(found.stdout)["failures"][0]
        cases = []
        for jobs in ("1", "2"):
            done = run(mneme, "shrink", failure["case"], "--json", "-j", jobs, "--out", os.path.join(folder, jobs))
            require(done.returncode == VIOLATED, "the case still fails", done)
            small = json.loads(done.stdout)
            require(small["property"] == failure["property"], "it is the same failure", done)
            require(small["faults"] < small["from"]["faults"] and small["operations"] < small["from"]["operations"],
                    "less is left", done)
            require("decided" in small, "it tells when the failure could no longer be avoided", done)
            with open(small["case"], encoding="utf-8") as file:
                cases.append(file.read())
        require(cases[0] == cases[1], "the result does not depend on -j", done)
        require(len(cases[0].splitlines()) < 70, "the case lists only what differs from a benign run", done)
        require(small["runs"] > 0 and small["decisions"] >= 0 and small["complete"], "the search is counted", done)
        again = run(mneme, "replay", small["case"])
        require(again.returncode == VIOLATED and "recorded" not in again.stderr, "the small case replays exactly", again)
        text = run(mneme, "shrink", small["case"], "--out", folder)
        require(text.returncode == VIOLATED and f" of {small['faults']} faults" in text.stdout,
                "a small case can be shrunk again", text)
        first, *lines = text.stdout.splitlines()
        require(first.startswith(f"FAIL kv seed {failure['seed']}    {small['property']}"), "the failure is named", text)
        require(lines[-1].startswith("  see      ") and all(len(line) <= 100 for line in lines[:-2]),
                "the text fits 100 columns, except for commands", text)
        passing = run(mneme, "shrink", "1", "--set", "duration=2000", "--set", "operations=50")
        require(passing.returncode == NOT_REPRODUCED and "does not fail" in passing.stderr, "nothing to shrink", passing)
        for mistake in (["nonsense"], [failure["case"], "--scenario", "calm"], ["1", "--for", "0s"]):
            done = run(mneme, "shrink", *mistake)
            require(done.returncode == USAGE and len(done.stderr.splitlines()) == 1, "one sentence", done)


if __name__ == "__main__":
    main()
