#!/usr/bin/env python3
"""Simulates seeds of all scenarios, each seed twice, and requires that the runs reach all mandatory probes.

usage: sweep.py MNEME [--total 1000] [--first 1] [--scenarios kv,storm] [--probes FILE] [--out DIR]

The seeds run in rounds of 1,000, so a longer sweep begins with the runs of a shorter one, and --first continues a sweep.
A quarter of each round goes to the default scenario, and the rest evenly to the others, except that `soak` gets a fifth
of a share. No two scenarios get the same seed, because they would draw the same options. Exit code 1: a seed failed, was
inconclusive or gave two different runs; no run reached a probe of the file; or too many runs needed an exception.
"""
import argparse
import json
import os
import subprocess
import sys
import time
from collections import Counter

HERE = os.path.dirname(os.path.abspath(__file__))
ROUND = 1000  # seeds
SUMMED = ("seeds", "passed", "operations", "unknown", "faults", "cpu_s")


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


class Sweep:
    def __init__(self, flags):
        self.flags = flags
        names = flags.scenarios.split(",") if flags.scenarios else names_of_scenarios(flags.mneme)
        self.sums = {name: Counter() for name in names}
        self.hashes = dict.fromkeys(names, 0)  # the exclusive or of the trace hashes of all rounds
        self.reached = Counter()
        self.next_seed = flags.first
        self.wrong = False

    def total(self, what):
        return sum(sums[what] for sums in self.sums.values())

    def run_round(self, seeds):
        for name, count in zip(self.sums, seeds_of(list(self.sums), seeds)):
            self.simulate(name, f"{self.next_seed}..{self.next_seed + count - 1}")
            self.next_seed += count

    def simulate(self, name, seeds):
        kind = ["--set", "kind=cluster"] if name == "kv" else []  # the other kinds are scenarios, too
        # Its stderr, with progress and the first events that differ, goes to the terminal.
        run = subprocess.run([self.flags.mneme, "sim", name, "--seeds", seeds, "--verify", "--keep-going", "--json",
                              "--out", os.path.join(self.flags.out, name), *kind], stdout=subprocess.PIPE, text=True)
        if not run.stdout:  # the reason is on stderr
            sys.exit(run.returncode or 70)
        result = json.loads(run.stdout)
        for failure in result["failures"]:
            print(f"FAIL {name} seed {failure['seed']}  {failure['property']}: {failure['summary']}\n"
                  f"     mneme replay {failure['case']}", flush=True)
        for seed in result["inconclusive_seeds"]:
            print(f"INCONCLUSIVE seed {seed}:  mneme replay {seed} --scenario {name}", *kind, flush=True)
        self.wrong |= run.returncode != 0
        self.sums[name].update({what: result[what] for what in SUMMED})
        self.hashes[name] ^= int(result["trace_hash"], 16)
        self.reached.update(result["sometimes"])

    def print_table(self):
        print(f"{'scenario':<18} {'seeds':>6} {'passed':>6} {'operations':>11} {'unknown':>8} {'faults':>8} "
              f"{'CPU s':>7}  trace hash")
        for name, sums in self.sums.items():
            share = 100 * sums["unknown"] / max(1, sums["operations"])
            print(f"{name:<18} {sums['seeds']:>6} {sums['passed']:>6} {sums['operations']:>11,} {share:>7.1f}% "
                  f"{sums['faults']:>8,} {sums['cpu_s']:>7.1f}  {self.hashes[name]:016x}")


def judge_probes(path, reached, seeds, all_scenarios):
    """Returns whether the runs reached the mandatory probes, and needed exceptions rarely enough."""
    mandatory, exceptions = probes_of(path)
    unknown = [probe for probe in mandatory if probe not in reached]
    missing = [probe for probe in mandatory if reached.get(probe) == 0]
    for probe in unknown:
        print(f"{path} names a probe that does not exist: {probe}")
    if missing:
        print(f"of {len(mandatory)} mandatory probes, these were never reached: {', '.join(missing)}")
    else:
        print(f"all {len(mandatory)} mandatory probes were reached")
    wrong = bool(unknown or missing)
    for exception, most in exceptions.items():
        share = 100 * reached[exception] / seeds
        too_often = share > most and all_scenarios  # the bounds are those of all scenarios together
        print(f"{exception:<30} {share:>4.1f} % of the runs, {'MORE THAN' if too_often else 'at most'} {most} %")
        wrong |= too_often
    return not wrong


def main():
    flags = arguments()
    if flags.total < 1:
        sys.exit("sweep: --total must be at least 1")
    sweep = Sweep(flags)
    begin = time.monotonic()
    for done in range(0, flags.total, ROUND):
        sweep.run_round(min(ROUND, flags.total - done))
        print(f"{sweep.total('passed')} of {sweep.total('seeds')} seeds passed in {time.monotonic() - begin:.0f} s; "
              f"the next seed is {sweep.next_seed}", flush=True)
    sweep.print_table()
    sweep.wrong |= not judge_probes(flags.probes, sweep.reached, sweep.total("seeds"), not flags.scenarios)
    return 1 if sweep.wrong else 0


if __name__ == "__main__":
    sys.exit(main())
