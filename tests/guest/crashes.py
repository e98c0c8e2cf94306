#!/usr/bin/env python3
"""Tests crashes at the changes of a guest's files: in seeds, with --crash-points, and in kept cases.

usage: crashes.py MNEME [TEST...]
"""
import functools
import json
import re

from common import PASSED, VIOLATED, expect_of, require, run_tests, write

NOT_REPRODUCED = 5
REPLACING = """duration = "2s"
[machine.a]
restart = "never"
prepare = "echo 0 >%(folder)s/f"
run = "cd %(folder)s; exec perl /data/t.pl"
files."t.pl" = '%(start)s; -s "f" or die "f is lost"; \
for (;;) { select undef, undef, undef, 0.4; open F, ">t"; print F 1; close F; %(replace)s }'
[faults]
%(faults)s
"""


def replacing(folder, replace='unlink "f"; rename "t", "f"', start="", faults="kills = 3", where="/data"):
    write(folder / "s.toml", REPLACING % {"replace": replace, "start": start, "faults": faults, "folder": where})


def seeds_find_a_gap_and_its_case_outlives_changes(mneme, folder):
    expect = functools.partial(expect_of, mneme, folder)
    replacing(folder)
    found = json.loads(expect(VIOLATED, ["f is lost"], "sim", "s.toml", "--seeds", "1..20", "--json").stdout)
    expect(PASSED, [], "corpus", "add", found["failures"][0]["case"])
    for start in ('open G, ">g"; close G', "sleep 1"):
        replacing(folder, start=start)
        expect(VIOLATED, ["f is lost"], "corpus", "run")
    replacing(folder, 'rename "t", "f"')
    expect(PASSED, ["situation was not reached"], "corpus", "run", "--near", "4")
    expect(NOT_REPRODUCED, ["programs, files or variables have changed"], "replay", found["failures"][0]["case"])


def all_crash_points_are_tried(mneme, folder):
    expect = functools.partial(expect_of, mneme, folder)
    search = ("sim", "s.toml", "--crash-points", "--set", "duration=1s")
    replacing(folder, where="/var/lib")
    expect(VIOLATED, ["2 of 8 crash points do not recover", "removal of ../var/lib/f"], *search)
    replacing(folder, 'rename "t", "f"', faults="power_losses = 1")
    done = expect(PASSED, [], *search)
    require(re.search(r"all 6 crash points and \d+ disk states recover", done.stdout), "ext4 keeps the order", done)
    done = expect(VIOLATED, ["f is lost"], *search, "file_system=posix", "--json")
    expect(PASSED, [], "replay", json.loads(done.stdout)["failures"][0]["case"], "--at", "end", "--export", "disks")
    require((folder / "disks/a1/f").read_text() == "", "the exported disk has the empty file", done)


def a_recovery_is_crashed_too(mneme, folder):
    expect = functools.partial(expect_of, mneme, folder)
    search = ("sim", "s.toml", "--crash-points", "--set", "duration=500ms")
    replacing(folder, 'rename "t", "f"', start='if (-s "t") { unlink "t", "f"; open G, ">f"; syswrite G, 1 }')
    expect(PASSED, ["depth 1"], *search, "--recovery-points", "0")
    done = expect(VIOLATED, ["in the recovery a kill after a removal of f"], *search, "--json")
    expect(VIOLATED, ["f is lost", "2 faults"], "replay", json.loads(done.stdout)["failures"][0]["case"])
    replacing(folder, 'rename "t", "f"', start='-s "t" and rename "t", "f"')
    expect(PASSED, ["depth 2"], *search)


run_tests(seeds_find_a_gap_and_its_case_outlives_changes, all_crash_points_are_tried, a_recovery_is_crashed_too)
