#!/usr/bin/env python3
"""Tests `mneme corpus` and `mneme sim --corpus`.

usage: corpus.py MNEME
"""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import xml.etree.ElementTree

from small_runs import FAILING, LIGHT, SMALL

VIOLATED, USAGE = 1, 2
CALM = ["calm", "--seeds", "1..2", *SMALL]
# A case whose run passes. The corpus takes it only if a property failed once.
PASSING = """format = 1
build = "abc1234 gcc-13 release"
scenario = "small"
seed = 1
{}
[options]
duration = 2000
operations = {}
"""
FIXED = 'property = "linearizable"'


def require(condition, what, run):
    if not condition:
        sys.exit(f"{what}\nexit code {run.returncode}\n{run.stdout}\n{run.stderr}")


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


class Corpus:
    """Runs the commands in a folder of their own, so that the corpus is the default one."""

    def __init__(self, mneme, folder):
        self.mneme = os.path.abspath(mneme)
        self.folder = folder

    def run(self, *arguments):
        return subprocess.run([self.mneme, *arguments], cwd=self.folder, capture_output=True, text=True, timeout=300)

    def __call__(self, *arguments):
        return self.run("corpus", *arguments)

    def files(self):
        return sorted(os.listdir(os.path.join(self.folder, "corpus")))


def only_failures_are_added(corpus):
    """Adds a case that fails and two that are fixed. Returns the name of the first."""
    empty = corpus("run")
    require(empty.returncode == 0 and empty.stdout.startswith("corpus: 0 passed, 0 failed"), "a corpus may be empty",
            empty)
    missing = corpus("run", "--dir", "corpsu")
    require(missing.returncode == USAGE and "cannot read the folder corpsu" in missing.stderr,
            "a folder that is named must exist", missing)

    found = corpus.run("sim", "--seeds", "1..40", *FAILING, "--json")
    require(found.returncode == VIOLATED, "some seeds fail", found)
    failure = json.loads(found.stdout)["failures"][0]
    name = os.path.basename(failure["case"])
    for answer in (f"added corpus/{name}: violates {failure['property']}, ", "is in the corpus already"):
        done = corpus("add", "--no-shrink", failure["case"])
        require(done.returncode == 0 and answer in done.stdout and done.stdout.count("\n") == 1,
                "a case is added once", done)

    with open(f"{corpus.folder}/corpus/{name}", encoding="utf-8") as file:
        require(f'trace_hash = "{0:016}"' in file.read(), "later builds can replay the case", done)

    write(f"{corpus.folder}/passing.case", PASSING.format("", 100))
    done = corpus("add", "passing.case")
    require(done.returncode == USAGE and "does not fail" in done.stderr, "a case that never failed is refused", done)
    write(f"{corpus.folder}/fixed.case", PASSING.format(FIXED, 100))
    write(f"{corpus.folder}/other.case", PASSING.format(FIXED, 50))
    done = corpus("add", "fixed.case", "other.case")
    require(done.returncode == 0 and done.stdout.count("once violated linearizable") == 2, "fixed cases are added",
            done)
    require(corpus.files() == sorted([name, "kv-small-1.case", "kv-small-1-2.case"]),
            "different runs of a seed have different names", done)
    return name


def failures_are_shrunk(corpus):
    corpus.run("sim", "--seed", "7", "--set", "latency=500ms", "heal_timeout=1s", "duration=2s", *LIGHT,
               "--out", "slow")
    for folder, flags in (("whole", ["--no-shrink"]), ("small", [])):
        done = corpus("add", "slow/kv-7.case", "--dir", folder, *flags)
        require(done.returncode == 0 and os.listdir(f"{corpus.folder}/{folder}") == ["kv-7.case"], "one file", done)
        with open(f"{corpus.folder}/{folder}/kv-7.case", encoding="utf-8") as file:
            require(("shrunk_from" in file.read()) == (not flags), "a case is shrunk, except with --no-shrink", done)
    done = corpus("add", "slow/kv-7.case", "--dir", "small")
    require("is in the corpus already" in done.stdout, "a shrunk case is added once", done)
    done = corpus("run", "--dir", "small")
    require(done.returncode == VIOLATED, "the small case fails", done)


def cases_are_listed_by_cost(corpus, name):
    done = corpus("list")
    lines = done.stdout.splitlines()
    costs = [int(line.split(" operations ")[1].split()[0]) for line in lines]
    require(len(lines) == 3 and costs == sorted(costs) and costs[0] > 0, "the cheapest case comes first", done)
    require(any(line.startswith(name.removesuffix(".case") + " ") for line in lines), "the list names the case", done)


def failures_are_reported(corpus, name):
    case = f"corpus/{name}"
    done = corpus("run", "--github", "--junit", "junit.xml")
    require(done.returncode == VIOLATED and "corpus: 2 passed, 1 failed, 0 inconclusive\n" in done.stdout,
            "cases that pass are good, and one that fails is a failure", done)
    require(f"  replay   {corpus.mneme} replay {case}\n" in done.stdout and "::error title=" in done.stdout,
            "the failure is reported like that of a seed", done)
    suite = xml.etree.ElementTree.parse(f"{corpus.folder}/junit.xml").getroot()
    require([test.get("name") for test in suite] == [name.removesuffix(".case"), "2 cases passed"],
            "the JUnit file has the failure", done)
    replayed = corpus.run("replay", case)
    require(replayed.returncode == VIOLATED, "the command repeats the failure", replayed)
    done = corpus("run", "--json", "-j1")
    result = json.loads(done.stdout)
    require(result["passed"] == 2 and [failure["case"] for failure in result["failures"]] == [case],
            "the JSON object has the failure", done)


def sim_runs_the_corpus_first(corpus, name):
    plain = corpus.run("sim", *CALM, "--json")
    require(plain.returncode == 0 and "corpus" not in json.loads(plain.stdout), "sim alone runs no corpus", plain)
    stopped = corpus.run("sim", *CALM, "--corpus", "corpus")
    require(stopped.returncode == VIOLATED and "0 passed, 0 failed, 0 inconclusive, 2 not run" in stopped.stdout,
            "a case that fails ends sim before the first seed", stopped)
    whole = corpus.run("sim", *CALM, "--corpus", "corpus", "--keep-going", "--json")
    result = json.loads(whole.stdout)
    require(whole.returncode == VIOLATED and result["passed"] == 2 and result["corpus"]["passed"] == 2 and
            [failure["case"] for failure in result["failures"]] == [f"corpus/{name}"],
            "the result has both", whole)
    require(result["trace_hash"] == json.loads(plain.stdout)["trace_hash"], "the corpus does not change seeds", whole)
    second = corpus.run("sim", *CALM, "--corpus", "corpus", "--shard", "1/2")
    require(second.returncode == 0, "only one of several machines runs the corpus", second)


def prune_removes_what_cannot_run(corpus, name):
    folder = f"{corpus.folder}/corpus"
    write(f"{folder}/old.case", PASSING.format(FIXED, 100) + "gone = 3\n")
    shutil.copy(f"{folder}/{name}", f"{folder}/same.case")
    old = corpus("run")
    require(old.returncode == USAGE and not old.stdout and old.stderr.count("\n") == 1 and
            "old.case:9: unknown option 'gone'" in old.stderr and "corpus prune" in old.stderr,
            "a case that this build cannot read is one sentence", old)
    write(f"{folder}/damaged.case", "<<<<<<< HEAD\n")
    before = corpus.files()
    dry = corpus("prune", "--dry-run")
    require(dry.stdout.count("would remove corpus/") == 2 and corpus.files() == before, "--dry-run removes nothing",
            dry)
    done = corpus("prune")
    require(done.returncode == USAGE and "not removed: corpus/damaged.case" in done.stderr,
            "a damaged file is kept", done)
    require(done.stdout == dry.stdout.replace("would remove", "removed") and
            len(corpus.files()) == 4 and "old.case" not in corpus.files(),
            "a duplicate and a case with an unknown option are removed", done)


def main():
    with tempfile.TemporaryDirectory() as folder:
        corpus = Corpus(sys.argv[1], folder)
        name = only_failures_are_added(corpus)
        failures_are_shrunk(corpus)
        cases_are_listed_by_cost(corpus, name)
        failures_are_reported(corpus, name)
        sim_runs_the_corpus_first(corpus, name)
        prune_removes_what_cannot_run(corpus, name)


main()
