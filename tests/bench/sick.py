"""Measures how long three nodes serve no client after one of them has become sick (`tests/real/sick_node.py`).

The figure is the time until all healthy nodes serve again, in the longest turn.
"""
import json
import os
import statistics
import sys

from common import MNEME, ROOT, Figure, Problem, run

SKIPPED = 77
TARGETS = {"hung-syncs-thread": 3, "hung-syncs-blocking": 3, "hung-syncs": 3, "full-disk": 5, "one-way": 5}  # seconds


def measure(report, flags):
    script = os.path.join(ROOT, "tests", "real", "sick_node.py")
    for name in (name for name in TARGETS if flags.only in name):
        turns = []
        for _ in range(flags.turns):
            out = run([sys.executable, script, MNEME, "--json", name], accept=(0, SKIPPED))[0]
            if out.startswith("skipped"):
                raise Problem(out.strip())
            turns.append(json.loads(out.splitlines()[0])[name])
        report.add(Figure("sick", name, "s until service", max(turns), TARGETS[name], at_most=True,
                          details={"median": statistics.median(turns)}))
