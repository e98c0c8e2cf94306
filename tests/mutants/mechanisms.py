#!/usr/bin/env python3
"""Measures what each mechanism of the simulator adds: hunts all mutants with the mechanism switched off, or on.

usage: mechanisms.py [SEEDS]     after script/mutants, whose programs it uses; default: 60 seeds

Prints two tables in Markdown.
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


def settings(*assignments):
    return [f"--set={assignment}" for assignment in assignments]


def search(mutant, flags, seeds):
    """Returns the first seed that fails, or None, and the CPU seconds spent."""
    with tempfile.TemporaryDirectory() as cases:
        done = printed(mutant.id, "sim", mutant.scenario, "--seeds", f"1..{seeds}", "-j1", "--json", "--out", cases,
                       *flags)
    result = json.loads(done.stdout)
    return min((failure["seed"] for failure in result["failures"]), default=None), result["cpu_s"]


def comparison(mutants, ways, seeds):
    """Returns a table with a row for each way to search. Lost and gained mutants are relative to the first way."""
    rows, usual = [], None
    for name, flags in ways.items():
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            found, cpu_s = zip(*pool.map(lambda mutant: search(mutant, flags, seeds), mutants))
        caught = {mutant.id for mutant, seed in zip(mutants, found) if seed}
        usual = usual or caught
        spent = [seed or seeds for seed in found]
        rows.append((name, len(caught), sum(spent), statistics.median_low(spent), round(sum(cpu_s)),
                     " ".join(sorted(usual - caught)), " ".join(sorted(caught - usual))))
        hunt.say(f"{name}: {len(caught)} of {len(mutants)} caught, {sum(spent)} seeds, {sum(cpu_s):.0f} CPU seconds")
    return report.markdown_table(("search", "caught", "sum of seeds", "median", "CPU s", "lost", "gained"), rows)


def main(seeds):
    mutants = hunt.known_mutants()
    if not all((PROGRAMS / mutant.id).exists() for mutant in mutants):
        sys.exit("some mutants are not built: run script/mutants first")
    no_audits = settings("audit=reads", "calm=0")
    all_oracles = comparison(mutants, {
        "as usual": [],
        "without audits after the faults": no_audits,
        "without small limits": settings(*real_limits()),
        "without spread sizes": settings("keys=8", "value_bytes=8"),
        "without gap and start ambushes, related faults": settings("gap_ambushes=0", "start_ambushes=0", "related=0"),
        "without exact excuses": settings("exact_excuses=0"),
        "with `--branch 2 --guided`": ["--branch", "2", "--guided"]}, seeds)
    box_seeds = max(1, seeds // 3)  # most mutants are missed, which takes all seeds
    black_box = comparison(mutants, {"as usual": ["--black-box-only"],
                                     "without audits after the faults": ["--black-box-only", *no_audits]}, box_seeds)
    text = f"""`tests/mutants/mechanisms.py {seeds}` hunts each of the {len(mutants)} mutants in seeds 1 to {seeds}, with
        one mechanism switched off or on. A miss adds {seeds} seeds to the sum. Any change of the options gives other
        runs, so a rare mutant may be lost or gained by chance."""
    print(f"## What each mechanism adds\n\n{report.wrapped(text)}\n\n{all_oracles}\n"
          f"The black box alone, in seeds 1 to {box_seeds}:\n\n{black_box}", end="")


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(word.isdigit() for word in sys.argv[1:]):
        sys.exit(__doc__)
    main(int(sys.argv[1]) if sys.argv[1:] else 60)
