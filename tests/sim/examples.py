#!/usr/bin/env python3
"""The example systems are built from an installed package, outside the repository: correct ones pass, and the bug that
a switch turns on is found, replayed and reported. An example with probes of its own also branches.

usage: examples.py BUILD_FOLDER
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

VIOLATED = 1
SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# The example, the option that turns its bug on, and the property that is violated then.
EXAMPLES = [
    ("quorum", "write_back=0", "linearizable"),
    ("lease", "fencing=0", "fencing"),
    ("replicated_log", "confirm=0", "linearizable"),
    ("signer", "copy=0", "signature"),
    ("sqlite", "synchronous=0", "durability"),
    ("leveldb", "sync_creations=0", "set"),
]
# The probes that lease.cc declares. Most runs reach the first.
LEASE_PROBES = ["lease ended during a write", "write with an old token"]


def run(*command, commands=None):
    return subprocess.run(command, input=commands, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=300)


def require(fact, what, done):
    if not fact:
        sys.exit(f"this does not hold: {what}; exit code {done.returncode}\n{done.stdout}")


def report_of(done):
    """Returns the JSON object behind the lines about the progress."""
    require("{" in done.stdout, "there is a report", done)
    return json.loads(done.stdout[done.stdout.index("{"):])


def build(folder):
    """Installs the package, and builds a copy of the examples with it. Returns the folder of the programs."""
    package, project, programs = (f"{folder}/{name}" for name in ("package", "project", "programs"))
    os.environ.update(CCACHE_BASEDIR=folder, CCACHE_NOHASHDIR="1")  # so ccache ignores the folder's random name
    shutil.copytree(f"{SOURCE}/sim/examples", project)
    for command in (
        ("cmake", "--install", sys.argv[1], "--component", "harness", "--prefix", package),
        ("cmake", "-S", project, "-B", programs, "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={package}"),
        ("cmake", "--build", programs),
    ):
        done = run(*command)
        require(done.returncode == 0, " ".join(command) + " succeeds", done)
    return programs


def first_failing_seed(program, bug, violated, cases):
    """A bug may violate several properties: SQLite without syncs also corrupts its file."""
    for seed in map(str, range(1, 401)):
        done = run(program, "sim", "--set", bug, "--seed", seed, "--json", "--out", cases)
        if any(failure["property"] == violated for failure in report_of(done)["failures"]):
            return seed
    sys.exit(f"no seed of {program} violates {violated} with {bug}")


def check_small_case(program, case):
    """At most five operations lead to the violation, the closing ones included, and each message has a name."""
    done = run(program, "explain", case, "--json")
    told = report_of(done)
    require(told["from"]["operations"] > 100, "the operations are planned", done)
    require(all(step["note"] != "not needed" for step in told["steps"]), "nothing needless is left", done)
    trace = run(program, "replay", case, "-vv")
    require(0 < len(re.findall(r" client +calls ", trace.stdout)) <= 5, "clients call at most 5 operations", trace)
    require(" us ago (" in trace.stdout and " us ago\n" not in trace.stdout, "messages have names", trace)


def lease_branches(program, cases):
    """Probes are counted, and runs branch at them: branches are the same in every process, find the bug and replay."""
    def sim(*more):
        done = run(program, "sim", "--branch", "8", "--keep-going", "--json", "--out", cases, *more)
        return report_of(done), done

    result, done = sim("--verify", "--seeds", "1..50")
    require(done.returncode == 0 and result["branches"] > 0, "the branches of lease are correct", done)
    reached = result["sometimes"]
    require(list(reached) == LEASE_PROBES and reached[LEASE_PROBES[0]] > 0, "the report counts the probes", done)

    result, done = sim("--seeds", "1..50", "--set", "fencing=0")
    found = [failure for failure in result["failures"] if failure["branches"] and failure["property"] == "fencing"]
    require(found, "branches find the bug of lease", done)
    again = run(program, "replay", found[0]["case"])
    require(again.returncode == VIOLATED and f"branch {found[0]['branches']}  fencing" in again.stdout,
            "a failing branch replays from its case file", again)
    print(f"lease: {result['branches']} branches, {len(found)} of them find the bug")


def leveldb_does_not_open(program, cases):
    """Without each of the other two remedies, a power loss leaves a database that LevelDB refuses."""
    for bug, message in (("sync_renames=0", "CURRENT points to"), ("atomic_manifest=0", "checksum mismatch")):
        for first in range(1, 600, 20):
            done = run(program, "sim", "--set", bug, "--seeds", f"{first}..{first + 19}", "--keep-going", "--json",
                       "--out", cases)
            if message in done.stdout:
                break
        require(done.returncode == VIOLATED and message in done.stdout, f"with {bug}, LevelDB says {message!r}", done)


def main():
    with tempfile.TemporaryDirectory() as folder:
        programs = build(folder)
        for name, bug, violated in EXAMPLES:
            program, cases = f"{programs}/{name}", f"{folder}/cases"
            correct = run(program, "sim", "--verify", "--seeds", "1..100", "-j", "2", "--out", cases)
            require(correct.returncode == 0 and "100 passed" in correct.stdout, f"{name} is correct", correct)
            seed = first_failing_seed(program, bug, violated, cases)
            wrong = run(program, "sim", "--set", bug, "--seed", seed, "--out", cases)
            require(wrong.returncode == VIOLATED and violated in wrong.stdout, f"the bug of {name} is found", wrong)
            command = re.search(r"replay   (\S+ replay (\S+))\n", wrong.stdout)
            require(command and command[2].startswith(cases), "a case file is written", wrong)
            again = run(*command[1].split())
            require(again.returncode == VIOLATED and violated in again.stdout, "the printed command works", again)
            small = run(program, "shrink", command[2], "--out", cases)
            require(small.returncode == VIOLATED and violated in small.stdout and "  needs " in small.stdout,
                    "the case can be shrunk", small)
            told = run(program, "explain", command[2].replace(".case", "-small.case"),
                       "--html", f"{folder}/{name}.html")
            require(os.path.exists(f"{folder}/{name}.html"), "there is a page", told)
            require(told.returncode == VIOLATED and violated in told.stdout, "the failure is explained", told)
            check_small_case(program, command[2].replace(".case", "-small.case"))
            corpus = ("--dir", f"{folder}/corpus-{name}")
            added = run(program, "corpus", "add", command[2], *corpus)
            require(added.returncode == 0 and "violates " in added.stdout, "the case is kept", added)
            again = run(program, "corpus", "run", *corpus)
            require(again.returncode == VIOLATED and "0 passed, 1 failed" in again.stdout, "the corpus fails", again)
            print(f"{name}: correct in 100 seeds; with {bug}, {re.search(r'FAIL .*', wrong.stdout)[0]}")
        leveldb_does_not_open(f"{programs}/leveldb", f"{folder}/cases")
        lease_branches(f"{programs}/lease", f"{folder}/cases")
        history = f"{folder}/history"
        done = run(f"{programs}/quorum", "replay", "1", "--history", history)
        require(done.returncode == 0, "the history of quorum is written", done)
        done = run(f"{programs}/quorum", "check", history)
        require(done.returncode == 0, "the history of quorum is linearizable", done)
        moment = run(f"{programs}/quorum", "replay", "1", "--at", "1s", commands="nodes\nflight\nback 100\n")
        require(moment.returncode == 0 and "\nmachine " in moment.stdout, "a run of quorum can be stopped", moment)
        require(moment.stdout.count(" s, before event ") == 2, "it goes back", moment)
        without = run(f"{programs}/quorum", "sim", "--branch", "8")
        require(without.returncode == 2 and "named_probe" in without.stdout, "--branch needs probes", without)


main()
