#!/usr/bin/env python3
"""Tests that `mneme sim --verify` detects a seed whose two runs differ, and names the first event that differs.

usage: verify_finds.py MNEME UNSTEADY

UNSTEADY is a mneme whose runs can differ (tests/sim/unsteady.cc).
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

import small_runs

EVENT = 1000  # as in unsteady.cc
DIVERGED = 3
# Small runs, but with many more than EVENT events.
SMALL = [*small_runs.SMALL, "--verify"]


def require(condition, what, run):
    if not condition:
        sys.exit(f"{what}\nexit code {run.returncode}\n{run.stdout}\n{run.stderr}")


def run(arguments, unsteady=""):
    environment = dict(os.environ, UNSTEADY=unsteady)
    return subprocess.run(arguments, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=600)


def main():
    mneme, unsteady = sys.argv[1:]
    cases = tempfile.mkdtemp(prefix="mneme-verify-")
    small = SMALL + ["--out", cases]
    try:
        for binary in (mneme, unsteady):
            same = run([binary, "sim", "--seeds", "1..4"] + small)
            require(same.returncode == 0 and "DIVERGED" not in same.stdout, "--verify accepts equal runs", same)

        for how in ("changes", "ends"):
            differ = run([unsteady, "sim", "--seeds", "1..4", "--keep-going"] + small, how)
            require(differ.returncode == DIVERGED, "the exit code reports that runs differ", differ)
            for seed in range(1, 5):
                require(f"DIVERGED seed {seed}:" in differ.stdout, f"seed {seed} differs", differ)
            require("0 passed, 0 failed, 0 inconclusive, 4 diverged" in differ.stdout, "no seed has passed", differ)
            named = re.findall(r"the first event that differs is number (\d+)", differ.stdout)
            require(named == [str(EVENT)] * 4, f"the first event that differs is {EVENT}", differ)
            # The suggested command works, and shows that event.
            for path, event in re.findall(r" replay (\S+) --break (\d+)", differ.stdout):
                replay = run([mneme, "replay", path, "--break", event])
                require(replay.returncode == 0 and f"--- event {EVENT}," in replay.stdout, "replay shows it", replay)
                shutil.rmtree(os.path.dirname(path))

        stopped = run([unsteady, "sim", "--seeds", "1..400"] + small, "once")
        require(stopped.returncode == DIVERGED, "the exit code reports that runs differ", stopped)
        require("more pairs of runs did not differ" in stopped.stdout, "the output says that the difference is gone", stopped)
        require("not run" in stopped.stdout, "the command stops at the first seed that differs", stopped)

        machine = run([unsteady, "sim", "--seed", "3", "--json"] + small, "changes")
        require(machine.returncode == DIVERGED, "the exit code reports that runs differ", machine)
        require(json.loads(machine.stdout)["diverged"] == [3], "stdout is one JSON object and names the seed", machine)
        require(json.loads(machine.stdout)["passed"] == 0, "a seed that differs has not passed", machine)
        require(f"number {EVENT};" in machine.stderr, "stderr names the event", machine)
        for path in re.findall(r" replay (\S+) --break", machine.stderr):
            shutil.rmtree(os.path.dirname(path))
    finally:
        shutil.rmtree(cases)
    return 0


sys.exit(main())
