#!/usr/bin/env python3
"""Tests crash points, and cases that are tied to them, with a system in C++.

usage: crash_points.py REPLACER
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

PROGRAM = pathlib.Path(sys.argv[1]).resolve()
PASSED, VIOLATED, USAGE = 0, 1, 2
SEARCH = ("sim", "--crash-points", "--set", "duration=1s")


def expect(code, words, *arguments, **changes):
    done = subprocess.run([PROGRAM, *arguments], cwd=FOLDER, env=os.environ | changes, capture_output=True, text=True,
                          timeout=300)
    if done.returncode != code or not all(word in done.stdout + done.stderr for word in words):
        sys.exit(f"{changes} {arguments}: expected {code} and {words}\n{done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def only_the_safe_way_recovers_everywhere():
    report = expect(PASSED, [], *SEARCH)
    assert re.search(r"all \d+ crash points and \d+ disk states recover", report), report
    report = expect(VIOLATED, ["f is gone", "removal of f"], *SEARCH, REPLACE="remove")
    assert report.count("f is gone") == 1, "failures with one cause form one group:\n" + report
    found = json.loads(expect(VIOLATED, ["f is empty"], *SEARCH, "--json", REPLACE="unsynced"))
    expect(VIOLATED, ["f is empty"], "replay", found["failures"][0]["case"], REPLACE="unsynced")
    expect(PASSED, [], *SEARCH, "file_system=ext4", REPLACE="unsynced")  # it writes a file back before such a rename
    expect(PASSED, ["only kills"], *SEARCH, "power_losses=0", "blackouts=0", REPLACE="unsynced")


def the_verdict_names_what_the_bound_left_out():
    expect(PASSED, ["left out: disk states beyond 2"], *SEARCH, "--disk-states", "2")


def parts_add_up():
    whole = json.loads(expect(PASSED, [], *SEARCH, "--json"))["crash_points"]
    (FOLDER / "parts").mkdir()
    for part in "01":
        (FOLDER / f"parts/{part}.json").write_text(expect(PASSED, [], *SEARCH, "--json", "--shard", f"{part}/2"))
    merged = json.loads(expect(PASSED, [], "sim", "--merge", "parts", "--json"))["crash_points"]
    # Each part chooses the second crashes among its own recoveries, so parts may try a place that the whole tries once.
    for field in ("second_points", "second_points_done"):
        assert merged.pop(field) >= whole.pop(field) > 0, field
    assert merged.pop("second_disk_states") > 0 and whole.pop("second_disk_states") > 0
    assert merged == whole, (merged, whole)


def a_kept_case_guards_against_its_bug():
    others = ("power_losses", "blackouts", "restart_storms", "ambushes", "gap_ambushes", "start_ambushes", "hung_disks")
    seeds = ("sim", "--seeds", "1..20", "--json", "--set", "duration=3s", "kills=3", *(f"{kind}=0" for kind in others))
    expect(PASSED, [], *seeds, "aimed_crashes=0", "sync_latency=100", "slow_disks=0", "slow_cpus=0", REPLACE="remove")
    found = json.loads(expect(VIOLATED, [], *seeds, REPLACE="remove"))
    expect(PASSED, [], "corpus", "add", found["failures"][0]["case"], REPLACE="remove")
    (kept,) = (FOLDER / "corpus").iterdir()
    assert "after=removal:f" in kept.read_text(), kept.read_text()
    expect(VIOLATED, ["f is gone"], "corpus", "run", REPLACE="remove", EXTRA_FILE="1")
    expect(PASSED, ["situation was not reached", "removal of f"], "corpus", "run")

    expect(PASSED, ["wrote"], "replay", kept, "--at", "end", "--export", "disks", REPLACE="remove")
    assert (FOLDER / "disks/s1").is_dir()
    expect(USAGE, ["new or empty folder"], "replay", kept, "--at", "end", "--export", "disks")


with tempfile.TemporaryDirectory() as temporary:
    FOLDER = pathlib.Path(temporary)
    for test in (only_the_safe_way_recovers_everywhere, the_verdict_names_what_the_bound_left_out, parts_add_up,
                 a_kept_case_guards_against_its_bug):
        test()
        print("ok:", test.__name__, flush=True)
