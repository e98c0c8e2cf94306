#!/usr/bin/env python3
"""Measures what each mechanism of the simulator adds: hunts all mutants with the mechanism switched off.

usage: mechanisms.py [SEEDS]     after script/mutants, whose programs it uses; default: 60 seeds

Writes mechanisms.md, which script/mutants --write puts in docs/DETECTION.md.
"""
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import hunt
import report

PROGRAMS = hunt.SCRATCH / "bin"


def printed(program, *arguments):
    return subprocess.run([PROGRAMS / program, *arguments], capture_output=True, text=True)


def real_limits():
    """The highest value of each limit is that of a real node. The complaint about a higher one names it."""
    section = printed("control", "scenarios", "--options").stdout.split("[limits]")[1].split("\n[")[0]
    for name in re.findall(r"^(\w+) +\?", section, re.MULTILINE):
        complaint = printed("control", "sim", "--set", f"{name}={10**12}").stderr
        yield name + "=" + re.search(r" to (\d+)", complaint)[1]


def seeds_until_caught(mutant, settings, seeds):
    """None: no seed fails."""
    with tempfile.TemporaryDirectory() as cases:
        done = printed(mutant.id, "sim", mutant.scenario, "--seeds", f"1..{seeds}", "-j1", "--json", "--out", cases,
                       *(f"--set={setting}" for setting in settings))
    return min((failure["seed"] for failure in json.loads(done.stdout)["failures"]), default=None)


def main(seeds):
    mutants = hunt.known_mutants()
    if not all((PROGRAMS / mutant.id).exists() for mutant in mutants):
        sys.exit("some mutants are not built: run script/mutants first")
    switches = {"nothing": [],
                "audits after the faults": ["audit=reads", "calm=0"],
                "small limits": list(real_limits()),
                "spread sizes": ["keys=8", "value_bytes=8"],
                "gap and start ambushes, related faults": ["gap_ambushes=0", "start_ambushes=0", "related=0"]}
    rows, usual = [], None
    for name, settings in switches.items():
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            found = list(pool.map(lambda mutant: seeds_until_caught(mutant, settings, seeds), mutants))
        caught = {mutant.id for mutant, seed in zip(mutants, found) if seed}
        usual = usual or caught
        spent = [seed or seeds for seed in found]
        rows.append((name, len(caught), sum(spent), statistics.median_low(spent), " ".join(sorted(usual - caught)),
                     " ".join(sorted(caught - usual))))
        hunt.say(f"{name} switched off: {len(caught)} of {len(mutants)} caught, {sum(spent)} seeds")
    text = f"""`tests/mutants/mechanisms.py {seeds}` hunts each of the {len(mutants)} mutants in seeds 1 to {seeds}, with
        one mechanism switched off. A miss adds {seeds} seeds to the sum. Any change of the options gives other runs,
        so a rare mutant may be lost or gained by chance."""
    table = report.markdown_table(("switched off", "caught", "sum of seeds", "median", "lost", "gained"), rows)
    (hunt.PATCHES / "mechanisms.md").write_text(f"## What each mechanism adds\n\n{report.wrapped(text)}\n\n{table}")


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(word.isdigit() for word in sys.argv[1:]):
        sys.exit(__doc__)
    main(int(sys.argv[1]) if sys.argv[1:] else 60)
