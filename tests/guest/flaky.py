#!/usr/bin/env python3
"""Tests that `mneme test` makes flaky tests fail, repeats and explains them, and passes sound ones.

usage: flaky.py MNEME [--full] [TEST...]

--full runs the sound twins with 8 seeds instead of 2.
"""
import json
import os
import pathlib
import re
import sys
import tempfile
from xml.etree import ElementTree

from common import INCONCLUSIVE, PASSED, USAGE, VIOLATED, expect_of, require, run, run_tests, write

SOURCE = pathlib.Path(__file__).with_name("flaky.cc")
KINDS = {"start": "test failed", "update": "test failed", "wake-up": "deadlock", "deadlock": "deadlock",
         "order": "test failed", "timeout": "test failed", "sleep": "test failed", "clock": "test failed"}
NOT_REPRODUCED = 5
SOUND_SEEDS = 2
if "--full" in sys.argv:
    sys.argv.remove("--full")  # run_tests() takes the other arguments as names of tests
    SOUND_SEEDS = 8
BUILD = tempfile.TemporaryDirectory()
os.environ["XDG_STATE_HOME"] = f"{BUILD.name}/state"


def program():
    path = f"{BUILD.name}/flaky"
    if not os.path.exists(path):
        done = run("g++", "-std=c++23", "-g", "-O1", "-pthread", SOURCE, "-o", path)
        require(done.returncode == 0, "the tests compile", done)
    return path


def line_of(comment):
    return next(f"flaky.cc:{n}" for n, line in enumerate(SOURCE.read_text().splitlines(), 1) if comment in line)


def first_failure(mneme, folder, *command, **variables):
    done = expect_of(mneme, folder, VIOLATED, [], "test", "-j", "1", "--seeds", "1..100", "--json", "--", *command,
                     **variables)
    return json.loads(done.stdout)["failures"][0], done


def each_kind_is_found_and_repeats(mneme, folder):
    for kind, property_ in KINDS.items():
        failure, done = first_failure(mneme, folder, program(), kind)
        require(failure["property"] == property_, f"{kind} violates '{property_}'", done)
        again = expect_of(mneme, folder, VIOLATED, [property_], "replay", failure["case"])
        require("not exactly" not in again.stderr, "the replay has the same trace hash", again)


def sound_twins_pass(mneme, folder):
    line = " && ".join(f"{program()} {kind} sound" for kind in KINDS)
    expect_of(mneme, folder, PASSED, [f"{SOUND_SEEDS} passed"], "test", "--seeds", f"1..{SOUND_SEEDS}", "--verify",
              "--", "sh", "-c", line)


def the_story_names_the_race(mneme, folder):
    failure, _ = first_failure(mneme, folder, program(), "update")
    done = expect_of(mneme, folder, VIOLATED, [], "explain", failure["case"], "--json", "--html", "page.html")
    story = json.loads(done.stdout)
    stalls = [step for step in story["race"]["failing"] if step["text"].startswith("stalls")]
    require(story["stalls"] == len(stalls) == 1 and "flaky.cc:" in stalls[0]["text"], "one stall, with its line", done)
    require(any("deposit" in text for text in (stalls[0]["text"], *stalls[0]["callers"])), "it is in deposit()", done)
    require(story["race"]["passing"][0]["text"].startswith("does not stall"), "a run that passes is beside it", done)
    small = (folder / story["case"]).read_text()
    write(folder / "calm.case", re.sub(r"(?s)stalls = \[.*?\]", "stalls = []", small))
    expect_of(mneme, folder, NOT_REPRODUCED, ["no longer fails"], "replay", "calm.case")
    write(folder / "wrong.case", small.replace(" hit=", " hits="))
    expect_of(mneme, folder, USAGE, ["wrong.case:", "write a stall as"], "replay", "wrong.case")
    # As after a new build: the offset lies within an instruction, or is no place any more.
    write(folder / "moved.case", re.sub(r"\+0x(\w+)", lambda at: f"+{int(at[1], 16) + 1:#x}", small))
    expect_of(mneme, folder, NOT_REPRODUCED, ["no longer fails"], "replay", "moved.case")

    failure, done = first_failure(mneme, folder, program(), "deadlock")
    require(failure["details"].count(line_of("the line of the deadlock")) == 2, "both threads have their line", done)

    failure, _ = first_failure(mneme, folder, program(), "timeout")
    done = expect_of(mneme, folder, VIOLATED, ["needs 1 of"], "shrink", failure["case"])
    require(re.search(r"stalls for 2[0-3]\.\d ms", done.stdout), "the stall just outlasts the limit of 20 ms", done)


def the_exit_code_is_the_verdict(mneme, folder):
    def expect(code, words, line, *flags):
        expect_of(mneme, folder, code, words, "test", "--seeds", "1..2", "-j", "1", *flags, "--", "sh", "-c", line)

    expect(VIOLATED, ["exit code 1", "late"], "sleep 40; echo late; exit 1", "--junit", "report.xml")
    assert ElementTree.parse(folder / "report.xml").find("testcase/failure").get("type") == "test failed"
    expect(VIOLATED, ["exit code 127"], "exit 127")
    expect(VIOLATED, ["SIGSEGV"], "kill -SEGV $$")
    expect(PASSED, ["2 passed"], "sh -c 'kill -ABRT $$'; sleep 1000 & true")
    expect(VIOLATED, ["time limit", "sleeps"], "sleep 4000")
    expect(PASSED, ["2 passed"], "sleep 900", "--set", "time_limit=20m")
    expect(INCONCLUSIVE, ["no fault struck"], "true", "--set", "pauses=1,duration=100s")
    write(folder / "check", "#!/bin/sh\n", 0o755)
    expect_of(mneme, folder, USAGE, ["no program 'check'", "./check"], "test", "--", "check")
    expect_of(mneme, folder, USAGE, ["sh -c"], "test", "--", "true && true")


def a_case_has_no_value_of_a_variable(mneme, folder):
    secret = "open-sesame-4711"
    failure, done = first_failure(mneme, folder, "sh", "-c", 'test "${#TOKEN}" != 16', TOKEN=secret)
    require(all(secret.encode() not in path.read_bytes() for path in folder.rglob("*") if path.is_file()),
            "no file beside the case has the secret", done)
    hung, done = first_failure(mneme, folder, "sh", "-c", 'sh -c "sleep 4000; :" "$TOKEN"; :', "hangs", TOKEN=secret)
    require(hung["property"] == "time limit" and secret not in done.stdout, "nor has the report of a hang", done)
    expect_of(mneme, folder, VIOLATED, [], "replay", failure["case"], TOKEN="other")
    elsewhere = {"XDG_STATE_HOME": f"{folder}/other"}
    expect_of(mneme, folder, NOT_REPRODUCED, ["not set here", "TOKEN"], "replay", failure["case"], **elsewhere)
    expect_of(mneme, folder, VIOLATED, [], "replay", failure["case"], TOKEN=secret, **elsewhere)


def scenarios_find_races_too(mneme, folder):
    write(folder / "tests/singleton_driver_update", f"#!/bin/sh\nexec {program()} update\n", 0o755)
    write(folder / "race.toml", f'duration = "100ms"\nmounts = ["{BUILD.name}"]\n[machine.t]\nrun = "sleep infinity"\n'
                                'tests = "tests"\n[faults]\n')
    done = expect_of(mneme, folder, VIOLATED, [], "sim", "race.toml", "-j", "1", "--seeds", "1..100", "--json")
    case = json.loads(done.stdout)["failures"][0]["case"]
    expect_of(mneme, folder, VIOLATED, ["stalls of threads", "deposit (flaky.cc:"], "explain", case)


run_tests(each_kind_is_found_and_repeats, sound_twins_pass, the_story_names_the_race, the_exit_code_is_the_verdict,
          a_case_has_no_value_of_a_variable, scenarios_find_races_too)
