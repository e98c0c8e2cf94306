#!/usr/bin/env python3
"""Tests `mneme sim --branch`: failing branches are found and replayed, and --verify detects branches that differ.

usage: branching.py MNEME UNSTEADY

UNSTEADY is a mneme whose runs can differ (tests/sim/unsteady.cc).
"""
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

VIOLATED, DIVERGED = 1, 3
EVENT = 1000  # as in unsteady.cc
# Small runs with so little time to heal that some fail and some pass.
SETTINGS = [word for setting in ("duration=5000", "operations=200", "heal_timeout=1000", "rots=5")
            for word in ("--set", setting)]
SEEDS = "1..40"
ENERGY = 6


def require(condition, what, run):
    if not condition:
        sys.exit(f"{what}\nexit code {run.returncode}\n{run.stdout}\n{run.stderr}")


def run(*arguments, unsteady=""):
    environment = dict(os.environ, UNSTEADY=unsteady)
    return subprocess.run(arguments, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          timeout=600)


def found(mneme, cases, *more):
    done = run(mneme, "sim", "--seeds", SEEDS, "--keep-going", "--json", "--out", cases, *SETTINGS, *more)
    require(done.returncode == VIOLATED, "some seeds fail", done)
    return json.loads(done.stdout), done


def failing_branches_replay(mneme, cases):
    plain, _ = found(mneme, cases)
    result, done = found(mneme, cases, "--branch", str(ENERGY), "--verify")
    own = [failure for failure in result["failures"] if not failure["branches"]]
    branched = [failure for failure in result["failures"] if failure["branches"]]
    require([failure["seed"] for failure in own] == [failure["seed"] for failure in plain["failures"]],
            "branches do not change which seeds fail by themselves", done)
    require(result["events"] == plain["events"] and result["operations"] == plain["operations"],
            "branches do not change the counts of the seeds' own runs", done)
    require(result["branches"] > 10 and branched, "there are more than 10 branches, and some fail", done)
    require(result["failed_branches"] == len(branched), "every failed branch is listed", done)
    failed = {failure["seed"] for failure in result["failures"]}
    require(result["failed"] == len(failed) and result["passed"] == result["seeds"] - len(failed),
            "a seed counts as failed once, for its own run or for its branches", done)
    require(0 < result["branches_cpu_s"] < result["cpu_s"], "the CPU time of branches is part of the total", done)
    require(result["trace_hash"] == plain["trace_hash"], "branches do not change the trace hash of own runs", done)
    require(found(mneme, cases, "--branch", str(ENERGY), "-j3")[0]["branches_trace_hash"] ==
            result["branches_trace_hash"],
            "runs branch at the same events with any number of processes", done)

    for failure in branched:
        by_case = run(mneme, "replay", failure["case"])
        require(by_case.returncode == VIOLATED and failure["property"] in by_case.stdout,
                "a failing branch replays from its case file", by_case)
        by_seed = run(mneme, "replay", str(failure["seed"]), *SETTINGS,
                      *(word for branch in failure["branches"].split() for word in ("--branch", branch)))
        require(by_seed.stdout == by_case.stdout, "a failing branch replays from its seed and its name", by_seed)

    text = run(mneme, "sim", "--seed", str(branched[0]["seed"]), "--keep-going", "--branch", str(ENERGY), "--out",
               cases, *SETTINGS)
    require(f"FAIL seed {branched[0]['seed']}, branch {branched[0]['branches']}  " in text.stdout,
            "the text output names the failed branch", text)
    require(re.search(r"^  \d+ branches, \d+ of them failed", text.stdout, re.MULTILINE),
            "the text output counts the branches", text)


def wrong_branches_are_told(mneme, cases):
    for wrong in (["7"], ["n1:nonsense:7.0s:1"],
                  ["n1:vote_given:7.0s:0"], ["n1:vote_given:9.0s:1", "--branch", "n1:vote_given:8.0s:1"]):
        done = run(mneme, "replay", "1", "--branch", *wrong)
        require(done.returncode == 2 and "branch" in done.stderr, "an invalid branch is a usage error", done)


def unsteady_branches_are_seen(mneme, unsteady, cases):
    done = run(unsteady, "sim", "--seeds", "1..20", "--keep-going", "--verify", "--branch", str(ENERGY), "--out", cases,
               *SETTINGS, unsteady="branches")
    require(done.returncode == DIVERGED, "the exit code reports that runs differ", done)
    seen = re.findall(r"DIVERGED seed (\d+), branch (\S+): two runs of this seed differ\n"
                      r"  the first event that differs is number (\d+); to see the events around it, run\n"
                      r"  \S+ replay (\S+) --break", done.stdout)
    require(seen and len(seen) == done.stdout.count("DIVERGED"), "the output names the branch and the event", done)
    for seed, branch, event, path in seen:
        require(event == str(EVENT), f"the first event that differs is {EVENT}", done)
        with open(path, encoding="utf-8") as case:
            require(f'branches = ["{branch}", ]' in case.read(), "the case file names the branch", done)
        shutil.rmtree(os.path.dirname(path))


def processes_of(session):
    """Returns the running processes of a session, which is column 6 of /proc/PID/stat."""
    found_processes = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as stat:
                fields = stat.read().rpartition(")")[2].split()
        except OSError:
            continue
        if int(fields[3]) == session and fields[0] != "Z":
            found_processes.append(int(pid))
    return found_processes


def ends_with_its_parent(mneme, cases):
    """Kills the program while it starts its workers: each must notice, even if it has just been forked."""
    sessions = []
    for moment in range(100):
        process = subprocess.Popen([mneme, "sim", "--seeds", "1..100000", "--out", cases],
                                   start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(0.002 + moment * 0.0001)
        process.kill()
        process.wait(60)
        sessions.append(process.pid)
    deadline = time.monotonic() + 20
    while any(map(processes_of, sessions)) and time.monotonic() < deadline:
        time.sleep(0.05)
    left = [pid for session in sessions for pid in processes_of(session)]
    if left:
        sys.exit(f"these workers still run although the program was killed: {left}")


def nothing_is_left_behind(mneme, cases):
    for sent in (signal.SIGINT, signal.SIGKILL):
        process = subprocess.Popen([mneme, "sim", "--seeds", "1..100000", "--branch", str(ENERGY), "--out", cases],
                                   start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        deadline = time.monotonic() + 60
        while len(processes_of(process.pid)) < 4 and time.monotonic() < deadline:
            time.sleep(0.01)
        if len(processes_of(process.pid)) < 4:
            sys.exit("no branch ran within 60 s")
        process.send_signal(sent)
        process.wait(60)
        while processes_of(process.pid) and time.monotonic() < deadline:
            time.sleep(0.05)
        if processes_of(process.pid):
            sys.exit(f"after signal {sent} these processes still run: {processes_of(process.pid)}")


def main():
    mneme, unsteady = sys.argv[1:]
    cases = tempfile.mkdtemp(prefix="mneme-branching-")
    try:
        failing_branches_replay(mneme, cases)
        wrong_branches_are_told(mneme, cases)
        unsteady_branches_are_seen(mneme, unsteady, cases)
        nothing_is_left_behind(mneme, cases)
        ends_with_its_parent(mneme, cases)
    finally:
        shutil.rmtree(cases)
    return 0


sys.exit(main())
