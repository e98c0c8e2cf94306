#!/usr/bin/env python3
"""Measures whether branches find failures faster than new seeds.

usage: branching.py [--seeds N] [--first N] [--branch N] [--write] ID...

With `mneme sim --branch N`, the run of a seed forks up to N times at rare events. Each fork is a branch, which
continues with other random decisions. The seed's own run does not change. So the script runs the seeds of each mutant
only once, with branches, and gets two results: failures and CPU time of the own runs alone, and those of own runs and
branches.

A seed counts as one failure even if several of its branches fail, because they often fail for the same reason. All
mutants run in the scenario kv. The result is printed in Markdown.
"""
import argparse
import sys

import hunt
import report

OUTPUT = hunt.SCRATCH / "branching.md"
SEEDS_PER_CALL = 50
HEADS = ("id", "seeds", "failed without branches", "CPU s", "CPU s per failure", "branches", "failed with branches",
         "CPU s", "CPU s per failure", "gain")


def measure(name, command, arguments):
    """Runs the seeds of one mutant. Returns five numbers: seeds whose own run failed; seeds whose own run or a branch
    failed; CPU seconds of the own runs; CPU seconds of own runs and branches; branches."""
    own, with_branches, cpu_s, branches_cpu_s, branches = set(), set(), 0.0, 0.0, 0
    for begin in range(arguments.first, arguments.first + arguments.seeds, SEEDS_PER_CALL):
        last = min(begin + SEEDS_PER_CALL, arguments.first + arguments.seeds) - 1
        result = hunt.simulate(command, "kv", begin, last, hunt.SCRATCH / "cases" / f"{name}-branches",
                               ("--branch", str(arguments.branch)))
        with_branches |= {failure["seed"] for failure in result["failures"]}
        own |= {failure["seed"] for failure in result["failures"] if not failure["branches"]}
        cpu_s += result["cpu_s"]
        branches_cpu_s += result["branches_cpu_s"]
        branches += result["branches"]
        hunt.show(f"{name}: seed {last}, {len(own)} failed without branches, {len(with_branches)} with")
    hunt.clear()
    return len(own), len(with_branches), cpu_s - branches_cpu_s, cpu_s, branches


def cpu_s_per_failure(cpu_s, failures):
    return f"{cpu_s / failures:.1f}" if failures else f"> {cpu_s:.0f}"


def row(name, seeds, own, with_branches, own_cpu_s, cpu_s, branches):
    """Returns the cells under HEADS. The arguments after `seeds` are what measure() returned."""
    gain = f"{with_branches / own * own_cpu_s / cpu_s:.1f}" if own else ""
    return (name, seeds, own, f"{own_cpu_s:.0f}", cpu_s_per_failure(own_cpu_s, own), branches, with_branches,
            f"{cpu_s:.0f}", cpu_s_per_failure(cpu_s, with_branches), gain)


def document(rows, sums, arguments):
    """Returns the result in Markdown. `sums`: the sums of what measure() returned."""
    own, with_branches, own_cpu_s, cpu_s, branches = sums
    comparison = (f"New seeds found {own / own_cpu_s:.2f} failing seeds per CPU second. Branches found "
                  f"{(with_branches - own) / (cpu_s - own_cpu_s):.2f} further ones per CPU second.")
    return TEXT.format(branch=arguments.branch, first=arguments.first, comparison=report.wrapped(comparison),
                       table=report.markdown_table(HEADS, rows))


TEXT = """## Branching futures

With `mneme sim --branch N` the process of a seed forks up to N times, where its run first reaches a probe that few
runs reach. Each branch continues with other decisions and faults; half of the branches begin with a fault. A branch
costs only the CPU time after the fork. The table shows the failures and the CPU time of the seeds' own runs, and those
of own runs and branches together, for seeds from {first} on with `--branch {branch}`:

{table}
{comparison}
The gain is the number of failing seeds per CPU second with branches, divided by that without. A seed counts once,
because branches of a run often fail for the same reason.
"""


def main():
    parser = argparse.ArgumentParser(prog="branching.py")
    parser.add_argument("ids", nargs="+", metavar="ID")
    parser.add_argument("--seeds", type=int, default=300, help="number of seeds per mutant (default: %(default)s)")
    parser.add_argument("--first", type=int, default=1, help="the first seed (default: %(default)s)")
    parser.add_argument("--branch", type=int, default=8, help="most branches per seed (default: %(default)s)")
    parser.add_argument("--write", action="store_true", help="also write the result to build/mutants/branching.md")
    arguments = parser.parse_args()
    mutants = hunt.choose(arguments.ids, [])
    lock = hunt.lock()
    files = hunt.tracked_files()
    hunt.TREE.mkdir(parents=True, exist_ok=True)
    rows, sums = [], [0] * 5
    for mutant in mutants:
        hunt.plant(mutant, files)
        command, errors = hunt.built(mutant.id)
        if command is None:
            raise hunt.Broken(f"{mutant.id} does not build:\n{errors}")
        figures = measure(mutant.id, command, arguments)
        sums = [a + b for a, b in zip(sums, figures)]
        rows.append(row(mutant.id, arguments.seeds, *figures))
        hunt.say(report.markdown_row(rows[-1]))
    hunt.restore(files)
    lock.close()
    rows.append(row("all", arguments.seeds * len(mutants), *sums))
    text = document(rows, sums, arguments)
    print(text, end="")
    if arguments.write:
        OUTPUT.write_text(text)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (hunt.Usage, hunt.Broken) as error:
        sys.exit(f"branching: {error}")
