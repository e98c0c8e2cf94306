#!/usr/bin/env python3
"""Simulates seeds of all scenarios, each seed twice, and requires that the runs reach all mandatory probes.

usage: sweep.py MNEME [--total 1000] [--first 1] [--scenarios kv,storm] [--probes FILE] [--out DIR]

A quarter of the seeds goes to the default scenario, and the rest evenly to the others, except that `soak` gets a fifth
of a share. No two scenarios get the same seed, because they would draw the same options. Exit code 1: a seed failed, was
inconclusive or gave two different runs; no run reached a probe of the file; or too many runs needed an exception.
"""
import argparse
import json
import os
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))


def arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("mneme")
    parser.add_argument("--total", type=int, default=1000, help="number of seeds in all scenarios together")
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--scenarios", default="", help="names, comma-separated; default: all of the simulated store")
    parser.add_argument("--probes", default=os.path.join(HERE, "mandatory_probes.txt"))
    parser.add_argument("--out", default="cases", help="directory for case files")
    return parser.parse_args()


def names_of_scenarios(mneme):
    listed = subprocess.run([mneme, "scenarios"], capture_output=True, text=True, check=True).stdout
    return [line.split()[0] for line in listed.splitlines() if "stock programs:" not in line]


def probes_of(path):
    """Returns the mandatory probes, and for each exception of an oracle the percentage of runs that may use it."""
    with open(path, encoding="utf-8") as file:
        lines = [words for line in file if (words := line.split("#")[0].split())]
    return [words[0] for words in lines if len(words) == 1], {words[0]: int(words[3]) for words in lines if words[1:]}


def seeds_of(names, total):
    """Returns the number of seeds for each scenario."""
    weights = [1 if name == "soak" else 5 for name in names[1:]]
    others = [max(1, total * 3 * weight // (4 * sum(weights))) for weight in weights]
    return [max(1, total - sum(others)), *others]


def main():
    flags = arguments()
    names = flags.scenarios.split(",") if flags.scenarios else names_of_scenarios(flags.mneme)
    first = flags.first
    reached, passed, wrong = {}, 0, False
    begin = time.monotonic()
    print(f"{'scenario':<16} {'seeds':>6} {'passed':>6} {'operations':>11} {'unknown':>8} {'faults':>8} "
          f"{'CPU s':>6}  trace hash", flush=True)
    for name, count in zip(names, seeds_of(names, flags.total)):
        seeds = f"{first}..{first + count - 1}"
        first += count
        # Its stderr, with progress and the first events that differ, goes to the terminal.
        run = subprocess.run([flags.mneme, "sim", name, "--seeds", seeds, "--verify", "--keep-going", "--json", "--out",
                              os.path.join(flags.out, name)], stdout=subprocess.PIPE, text=True)
        if not run.stdout:  # the reason is on stderr
            return run.returncode or 70
        result = json.loads(run.stdout)
        share = 100 * result["unknown"] / max(1, result["operations"])
        print(f"{name:<16} {count:>6} {result['passed']:>6} {result['operations']:>11,} {share:>7.1f}% "
              f"{result['faults']:>8,} {result['cpu_s']:>6.1f}  {result['trace_hash']}", flush=True)
        for failure in result["failures"]:
            print(f"  FAIL seed {failure['seed']}  {failure['property']}: {failure['summary']}\n"
                  f"       mneme replay {failure['case']}")
        for seed in result["inconclusive_seeds"]:
            print(f"  INCONCLUSIVE seed {seed}:  mneme replay {seed} --scenario {name}")
        wrong |= run.returncode != 0
        passed += result["passed"]
        for probe, times in result["sometimes"].items():
            reached[probe] = reached.get(probe, 0) + times
    print(f"{passed} seeds passed in {time.monotonic() - begin:.0f} s")
    mandatory, exceptions = probes_of(flags.probes)
    unknown = [probe for probe in mandatory if probe not in reached]
    missing = [probe for probe in mandatory if reached.get(probe) == 0]
    for probe in unknown:
        print(f"{flags.probes} names a probe that does not exist: {probe}")
    if missing:
        print(f"of {len(mandatory)} mandatory probes, these were never reached: {', '.join(missing)}")
    else:
        print(f"all {len(mandatory)} mandatory probes were reached")
    for exception, most in exceptions.items():
        share = 100 * reached[exception] / (first - flags.first)
        too_often = share > most and not flags.scenarios  # the bounds are those of all scenarios together
        print(f"{exception:<30} {share:>4.1f} % of the runs, {'MORE THAN' if too_often else 'at most'} {most} %")
        wrong |= too_often
    return 1 if wrong or unknown or missing else 0


sys.exit(main())
