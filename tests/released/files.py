#!/usr/bin/env python3
"""Tests that the case files and histories of all releases open whole (tests/golden/released).

usage: files.py MNEME

A case may pass or fail, because runs change from release to release. But each value in the file must reach the run.
`corpus add` shows that, because it writes the case that it has run.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import tomllib

GOLDEN = pathlib.Path(__file__).resolve().parents[1] / "golden/released"
VIOLATED, NOT_REPRODUCED = 1, 5
RENAMED = {"delusions": "isolations_with_slow_clock", "exiles": "isolations_until_checkpoint"}
GONE = {"exact_excuses", "hunts", "meta_hunts", "related"}  # options that are ignored
# The keys of a case that describe its result or the file, and not its run.
RESULT = {"format", "build", "property", "trace_hash", "cpu_ms", "faults", "operations"}


def require(condition, what, done):
    if not condition:
        sys.exit(f"this does not hold: {what}\n{done.args}\nexit code {done.returncode}\n{done.stdout}\n{done.stderr}")


def run(*arguments):
    return subprocess.run([sys.argv[1], *arguments], capture_output=True, text=True, timeout=300)


def has_all_words(lines, released):
    """True if each released line of a plan is among `lines`, which may have more words."""
    return len(lines) == len(released) and all(
        any(set(old.split()) <= set(new.split()) for new in lines) for old in released)


def case_opens_whole(path, folder):
    done = run("replay", path)
    lacks_guests = "stock programs need" in done.stderr or "only on x86-64" in done.stderr
    if lacks_guests and os.environ.get("MNEME_TEST_GUESTS") != "required":
        return print(f"not tested: {path.name}, because this machine cannot run guests")
    require(done.returncode in (VIOLATED, NOT_REPRODUCED), "the case runs", done)
    done = run("corpus", "add", "--no-shrink", path, "--dir", folder)
    require(done.returncode == 0, "the case can be kept", done)
    released, kept = (tomllib.loads(one.read_text(encoding="utf-8")) for one in (path, next(folder.iterdir())))
    for name, value in released.pop("options").items():
        expected = None if name in GONE else value
        require(kept["options"].get(RENAMED.get(name, name)) == expected, f"{name} is {expected}", done)
    for name, lines in released.pop("plan", {}).items():
        require(has_all_words(kept["plan"][name], lines), f"the plan has the {name} {lines}", done)
    for name in released.keys() - RESULT:
        require(kept.get(name) == released[name], f"{name} is {released[name]}", done)
    shutil.copy(path, folder / "released.case")
    done = run("corpus", "list", "--dir", folder)
    require(done.returncode == 0 and done.stdout.count("\n") == 2, "a corpus can have both forms", done)


def history_opens_whole(path):
    operations = [one for line in path.read_text(encoding="utf-8").splitlines() if "op" in (one := json.loads(line))]
    done = run("check", path, "--json")
    require(done.returncode == (VIOLATED if path.stem == "violated" else 0), "the verdict stays", done)
    require(json.loads(done.stdout)["operations"] == len(operations), f"there are {len(operations)} operations", done)


def main():
    cases, histories = sorted(GOLDEN.glob("*/*.case")), sorted(GOLDEN.glob("*/*.jsonl"))
    assert len(cases) >= 10 and len(histories) >= 3, "the golden files exist"
    for path in cases:
        with tempfile.TemporaryDirectory() as folder:
            case_opens_whole(path, pathlib.Path(folder))
    for path in histories:
        history_opens_whole(path)
    print(f"{len(cases)} cases and {len(histories)} histories open whole")


main()
