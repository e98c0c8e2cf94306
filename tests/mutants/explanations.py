#!/usr/bin/env python3
"""Compares what `mneme explain` says about small cases of mutants with the golden texts in tests/golden/explain.

usage: explanations.py [--update]

Each ID.case there fails with the mutant ID, and ID.txt is its explanation. --update writes the texts anew; if a case no
longer fails, it also finds and shrinks another one. Then check that each text names the right node, operations, moment
and cause.
"""
import difflib
import shutil
import subprocess
import sys
import time

import hunt

GOLDEN = hunt.ROOT / "tests" / "golden" / "explain"


def explain(command, case):
    return subprocess.run(["mneme", "explain", case.name], executable=command, cwd=GOLDEN, capture_output=True,
                          text=True)


def succeeded(name, command, complaint):
    return command or sys.exit(f"{name} does not build:\n{complaint}")


def main(update):
    files = hunt.tracked_files()
    hunt.TREE.mkdir(parents=True, exist_ok=True)
    hunt.restore(files)
    succeeded("control", *hunt.built("control"))
    wrong = 0
    for case in sorted(GOLDEN.glob("*.case")):
        mutant = hunt.Mutant(hunt.PATCHES / f"{case.stem}.patch")
        command, text = succeeded(mutant.id, *hunt.built_with(mutant, files)), case.with_suffix(".txt")
        if update and explain(command, case).returncode != hunt.VIOLATED:
            shutil.copy(hunt.shrink(mutant, command, hunt.hunt(mutant, command, 1, 600)["case"])["case"], case)
        begin = time.monotonic()
        told = explain(command, case)
        print(f"{mutant.id}: explained in {time.monotonic() - begin:.1f} s", flush=True)
        if update:
            text.write_text(told.stdout)
        complaints = "".join(line for line in told.stderr.splitlines(True) if not line.startswith("progress: "))
        changes = list(difflib.unified_diff(text.read_text().splitlines(), (told.stdout + complaints).splitlines(),
                                            text.name, "now", lineterm=""))
        if not hunt.passes_without_mutant(case):
            changes.append(f"{case.name} fails without the mutant, too")
        if changes:
            wrong += 1
            print("\n".join(changes))
    hunt.restore(files)
    if wrong:
        sys.exit(f"{wrong} explanations have changed; if that is intended, run tests/mutants/explanations.py --update")


if __name__ == "__main__":
    if sys.argv[1:] not in ([], ["--update"]):
        sys.exit(__doc__)
    with hunt.lock():
        main(update=len(sys.argv) > 1)
