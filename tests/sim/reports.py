#!/usr/bin/env python3
"""Tests what `mneme sim` reports to continuous integration: JUnit files, annotations, and results of several machines.

usage: reports.py MNEME
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import xml.etree.ElementTree

import small_runs

VIOLATED, USAGE, IO = 1, 2, 74
# Some of these seeds fail and some pass.
FAILING = ["--seeds", "1..13", "--keep-going", *small_runs.FAILING]


def require(condition, what, run):
    if not condition:
        sys.exit(f"{what}\nexit code {run.returncode}\n{run.stdout}\n{run.stderr}")


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=600)


def failures_are_reported(mneme, folder):
    junit = os.path.join(folder, "junit.xml")
    done = run(mneme, "sim", *FAILING, "--json", "--github", "--junit", junit, "--out", folder)
    reports_have_all_failures(mneme, done, junit, folder)
    return done


def reports_have_all_failures(mneme, done, junit, folder):
    require(done.returncode == VIOLATED, "some seeds fail", done)
    result = json.loads(done.stdout)
    suite = xml.etree.ElementTree.parse(junit).getroot()
    tests = {test.get("name"): test.find("failure") for test in suite}
    require(int(suite.get("tests")) == len(tests) == len(result["failures"]) + 1, "each failure is a test case", done)
    require(f"{result['passed']} seeds passed" in tests, "the file counts the seeds that passed", done)
    annotations = [line for line in done.stderr.splitlines() if line.startswith("::error ")]
    require(len(annotations) == len(result["failures"]), "each failure is an annotation", done)
    for failure in result["failures"]:
        name = f"kv-{failure['seed']}"
        replay = f"{mneme} replay {failure['case']}"
        require(failure["case"] == os.path.join(folder, name + ".case"), "the case is named by system and seed", done)
        reported = tests[name]
        require(reported.get("type") == failure["property"], "the test case names the property", done)
        require(f"replay: {replay}\ncase: {failure['case']}\n" in reported.text, "the test case can be repeated", done)
        require(any(f"title={name} {failure['property']}::" in line and
                    line.endswith(f"%0Areplay: {replay}%0Acase: {failure['case']}") for line in annotations),
                "the annotation names property, command and case", done)
    again = run(*replay.split())
    require(again.returncode == VIOLATED, "the command repeats the failure", again)


def json_has_the_promised_fields(done):
    result = json.loads(done.stdout)
    for found, kind, names in (
            (result, str, "build scenario trace_hash"), (result, float, "virtual_s wall_s cpu_s"),
            (result, int, "seeds passed failed inconclusive events operations"),
            (result["sometimes"], int, "election_won"), (result["failures"][0], str, "property summary case"),
            (result["failures"][0], int, "seed"), (result["failures"][0], float, "cpu_s")):
        for name in names.split():
            require(isinstance(found.get(name), kind), f"the field '{name}' is of type {kind.__name__}", done)
    require(re.fullmatch("[0-9a-f]{16}", result["trace_hash"]), "the trace hash has 16 hex digits", done)


def unwritable_files_are_errors(mneme, folder):
    calm = ["sim", "calm", "--seed", "1", *small_runs.SMALL]
    report = os.path.join(folder, "new", "junit.xml")
    done = run(mneme, *calm, "--junit", report)
    require(done.returncode == 0 and os.path.exists(report), "a missing folder is created", done)
    done = run(mneme, *calm, "--junit", os.path.join(report, "junit.xml"))
    require(done.returncode == IO and "junit.xml: Not a directory" in done.stderr, "the error has its reason", done)
    # A case needs a folder, and this one is a file.
    done = run(mneme, "sim", *FAILING, "--out", os.path.join(folder, "junit.xml"))
    require(done.returncode == VIOLATED and "cannot write" in done.stderr, "a case that is not written is named", done)
    replay = next(line for line in done.stdout.splitlines() if line.startswith("  replay   ")).split()[1:]
    require("--scenario" in replay and "heal_timeout=1000" in replay, "the command has all settings", done)
    again = run(*replay)
    require(again.returncode == VIOLATED, "the command repeats the failure without a case", again)


def results_are_joined(mneme, folder, whole):
    """`whole`: the run of all seeds on one machine."""
    folders = [os.path.join(folder, f"machine-{part}") for part in range(3)]
    for part, own in enumerate(folders):
        os.mkdir(own)
        done = run(mneme, "sim", *FAILING, "--json", "--shard", f"{part}/3", "--out", os.path.join(folder, "then"))
        with open(os.path.join(own, "result.json"), "w", encoding="utf-8") as file:
            file.write(done.stdout)
    junit = os.path.join(folder, "joined.xml")
    joined = run(mneme, "sim", "--json", "--merge", *folders, "--junit", junit, "--github")
    reports_have_all_failures(mneme, joined, junit, os.path.join(folder, "then"))
    require(joined.returncode == VIOLATED, "the failure of one machine is that of all", joined)
    expected, result = json.loads(whole.stdout), json.loads(joined.stdout)
    for key in ("build", "scenario", "seeds", "passed", "failed", "events", "operations", "faults", "sometimes"):
        require(result[key] == expected[key], f"the joined '{key}' is that of a single machine", joined)
    seeds, joined_seeds = ([failure["seed"] for failure in one["failures"]] for one in (expected, result))
    require(joined_seeds == seeds, "all failures are listed", joined)

    # Cases are found where the results are now.
    for own in folders:
        shutil.copytree(os.path.join(folder, "then"), own, dirs_exist_ok=True)
    shutil.rmtree(os.path.join(folder, "then"))
    with open(os.path.join(folders[2], "result.json"), "w", encoding="utf-8"):
        pass  # as if the machine had been killed
    text = run(mneme, "sim", "--merge", *folders)
    require(text.returncode in (VIOLATED, USAGE), "a missing part is an error", text)
    require("1 of 3 parts are missing, the first is part 2" in text.stderr, "the missing part is named", text)
    require("may have ended early" in text.stderr, "the empty file is named", text)
    for case in re.findall(r"^  replay   \S+ replay (\S+)$", text.stdout, re.MULTILINE):
        require(os.path.isfile(case), f"the case {case} is there", text)


def missing_parts_are_errors(mneme, folder):
    own = os.path.join(folder, "calm")
    os.mkdir(own)
    calm = ["sim", "calm", "--seeds", "1..2", *small_runs.SMALL, "--json"]
    for part, code in ((0, USAGE), (1, 0)):
        done = run(mneme, *calm, "--shard", f"{part}/2")
        with open(os.path.join(own, f"{part}.json"), "w", encoding="utf-8") as file:
            file.write(done.stdout)
        joined = run(mneme, "sim", "--merge", own)
        require(joined.returncode == code, f"after part {part} of 0 and 1, the exit code is {code}", joined)
    require("2 passed, 0 failed" in joined.stdout, "the text counts the seeds", joined)
    lost = run(mneme, "sim", "--merge", own, "--junit", "/dev/full")
    require(lost.returncode == IO and "cannot write" in lost.stderr, "a report that is not written is an error", lost)
    with open(os.path.join(own, "1.json"), "w", encoding="utf-8") as file:
        json.dump({**json.loads(done.stdout), "failures": [{}]}, file)
    edited = run(mneme, "sim", "--merge", own)
    require(edited.returncode == USAGE and "1.json is not a result" in edited.stderr, "a damaged file is named", edited)


def main():
    with tempfile.TemporaryDirectory() as folder:
        whole = failures_are_reported(sys.argv[1], folder)
        json_has_the_promised_fields(whole)
        unwritable_files_are_errors(sys.argv[1], folder)
        results_are_joined(sys.argv[1], folder, whole)
        missing_parts_are_errors(sys.argv[1], folder)


main()
