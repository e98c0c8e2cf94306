#!/usr/bin/env python3
"""Tests how `mneme sim` finds its seeds: from a commit, from --shard, or from the environment of a parallel job.

usage: seed_parts.py MNEME
"""
import json
import os
import subprocess
import sys
import tempfile

SMALL = ["--set", "duration=200", "operations=10", "nodes=1", "audit=reads", "--out", "/tmp/mneme-test-cases"]
PREFIXES = ("JOB_COMPLETION", "SLURM_", "CI_NODE_", "BUILDKITE_", "CI_JOB_NAME")


def slurm(task, first, last, step=1, count=None):
    count = (last - first) // step + 1 if count is None else count
    return {"SLURM_ARRAY_TASK_ID": task, "SLURM_ARRAY_TASK_MIN": first, "SLURM_ARRAY_TASK_MAX": last,
            "SLURM_ARRAY_TASK_STEP": step, "SLURM_ARRAY_TASK_COUNT": count}


# The flags, the environment, and which of the seeds 1..10 are simulated.
PARTS = [
    ([], {}, "1..10"),
    (["--shard", "0/3"], {}, "1..4"),
    (["--shard", "1/3"], {}, "5..7"),
    (["--shard", "2/3"], {}, "8..10"),
    (["--shard", "/5"], {"JOB_COMPLETION_INDEX": 4}, "9..10"),
    (["--shard", "0/1"], {"JOB_COMPLETION_INDEX": 4}, "1..10"),
    ([], slurm(0, 0, 4), "1..2"),
    ([], slurm(1, 1, 5), "1..2"),
    ([], slurm(5, 1, 5), "9..10"),
    ([], slurm(7, 3, 11, step=4), "5..7"),
    ([], {"CI_NODE_INDEX": 1, "CI_NODE_TOTAL": 2}, "1..5"),
    ([], {"CI_NODE_TOTAL": 1}, "1..10"),
    ([], {"BUILDKITE_PARALLEL_JOB": 1, "BUILDKITE_PARALLEL_JOB_COUNT": 2}, "6..10"),
]
# The flags, the environment, and what chooses the seeds 6..10 as part 1 of 2.
CHOICES = [
    (["--shard", "1/2"], {"CI_NODE_INDEX": 1, "CI_NODE_TOTAL": 3}, "--shard 1/2"),
    ([], {"MNEME_SIM_SHARD": "1/2"}, "MNEME_SIM_SHARD=1/2"),
    ([], {"CI_NODE_INDEX": 2, "CI_NODE_TOTAL": 2, "CI_JOB_NAME": "sim 2/2"}, "CI_NODE_INDEX=2 and CI_NODE_TOTAL=2"),
    ([], {"CI_NODE_INDEX": 2, "CI_NODE_TOTAL": 2, "CI_JOB_NAME": "sim: [gcc]"}, "CI_NODE_INDEX=2 and CI_NODE_TOTAL=2"),
    (["--shard", "/2"], {"JOB_COMPLETION_INDEX": 1}, "JOB_COMPLETION_INDEX=1 and --shard /2"),
    ([], {"BUILDKITE_PARALLEL_JOB": 1, "BUILDKITE_PARALLEL_JOB_COUNT": 2},
     "BUILDKITE_PARALLEL_JOB=1 and BUILDKITE_PARALLEL_JOB_COUNT=2"),
    ([], slurm(2, 1, 2),
     "SLURM_ARRAY_TASK_ID=2 and SLURM_ARRAY_TASK_MIN=1 and SLURM_ARRAY_TASK_MAX=2 and SLURM_ARRAY_TASK_STEP=1"),
]
# The flags, the environment, and a part of the error message.
MISTAKES = [
    ([], {"JOB_COMPLETION_INDEX": 0}, "--shard /N"),
    (["--shard", "/3"], {"JOB_COMPLETION_INDEX": 3}, "contradict"),
    (["--shard", "/3"], {}, "not a parallel job"),
    (["--shard", "/3"], slurm(1, 1, 5), "contradict"),
    ([], slurm(3, 1, 7, count=3), "unequal steps"),
    (["--shard", "3/3"], {}, "write I/N"),
    (["--shard", "1"], {}, "write I/N"),
    (["--shard", "0/11"], {}, None),
    (["--shard", "10/11"], {}, "has no seeds"),
]


def sim(mneme, seeds, flags, variables, folder=None, output=("--json",)):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(PREFIXES)}
    environment.update({name: str(value) for name, value in variables.items()})
    return subprocess.run([mneme, "sim", "calm", "--seeds", seeds, *output, *SMALL, *flags], env=environment,
                          cwd=folder, capture_output=True, text=True, timeout=120)


def commits_have_own_seeds(mneme):
    """Returns what is wrong with the seeds of commits, one line each."""
    mneme = os.path.abspath(mneme)
    wrong = []

    def seeds_of(commit, folder):
        # One of the 200 seeds is enough, because the trace hash covers its number.
        done = sim(mneme, f"git:{commit}", ["--shard", "0/200"], {}, folder)
        return json.loads(done.stdout)["trace_hash"] if done.returncode == 0 else done.stderr

    with tempfile.TemporaryDirectory() as repository, tempfile.TemporaryDirectory() as elsewhere:
        def git(*arguments):
            return subprocess.run(["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@localhost",
                                   *arguments], check=True, capture_output=True, text=True).stdout.strip()
        git("init")
        for message in ("first", "second"):
            git("commit", "--allow-empty", "-m", message)
        head = git("rev-parse", "HEAD")
        by_id = seeds_of(head, elsewhere)
        if len(by_id) != 16:
            wrong.append(f"a full id needs no repository: {by_id}")
        for name in ("HEAD", head[:12]):
            if seeds_of(name, repository) != by_id:
                wrong.append(f"git:{name} has not the seeds of its commit: {seeds_of(name, repository)}")
        if len(seeds_of(head[:8], elsewhere)) != 16:
            wrong.append(f"an abbreviated id needs no repository: {seeds_of(head[:8], elsewhere)}")
        if seeds_of("HEAD~1", repository) == by_id:
            wrong.append("two commits have the same seeds")
        for name, folder in (("HEAD", elsewhere), ("it's", repository), ("", repository)):
            done = sim(mneme, f"git:{name}", [], {}, folder)
            if done.returncode != 2 or f"git finds no commit '{name}'" not in done.stderr:
                wrong.append(f"git:{name}: exit code {done.returncode}: {done.stderr}")
    return wrong


def parts_are_named(mneme):
    """Returns what is wrong with the reports of the part, one line each."""
    wrong = []
    for flags, variables, chooser in CHOICES:
        sentence = f"seeds 6..10 of 1..10: part 1 of 2 (from 0), chosen by {chooser}"
        text, done = sim(mneme, "1..10", flags, variables, output=()), sim(mneme, "1..10", flags, variables)
        result = json.loads(done.stdout)
        fields = [result.get(key) for key in ("part_seeds", "all_seeds", "part_chosen_by")]
        if f"  {sentence}\n" not in text.stdout or sentence not in done.stderr or fields != ["6..10", "1..10", chooser]:
            wrong.append(f"{flags} {variables}: the part is not named: {text.stdout}{done.stdout}{done.stderr}")
        if ("parallel:matrix" in done.stderr) != ("[" in variables.get("CI_JOB_NAME", "")):
            wrong.append(f"{variables}: only a job of a matrix gets a warning: {done.stderr}")
    whole = sim(mneme, "1..2", [], {}, output=())
    if "seeds 1..2 of 1..2, not divided among CI jobs" not in whole.stdout or whole.stderr:
        wrong.append(f"all seeds are not named: {whole.stdout}{whole.stderr}")
    return wrong


def main():
    mneme = sys.argv[1]
    wrong = commits_have_own_seeds(mneme) + parts_are_named(mneme)
    for flags, variables, seeds in PARTS:
        part, same = sim(mneme, "1..10", flags, variables), sim(mneme, seeds, [], {})
        # The trace hash covers the numbers of the seeds.
        if part.returncode != 0 or json.loads(part.stdout)["trace_hash"] != json.loads(same.stdout)["trace_hash"]:
            wrong.append(f"{flags} {variables}: not the seeds {seeds}: {part.stdout}{part.stderr}")
    for flags, variables, sentence in MISTAKES:
        done = sim(mneme, "1..10", flags, variables)
        if done.returncode != (2 if sentence else 0) or (sentence or "") not in done.stderr:
            wrong.append(f"{flags} {variables}: exit code {done.returncode}: {done.stderr}")
    print("\n".join(wrong) or f"{len(PARTS)} parts and {len(MISTAKES)} mistakes are as they should be")
    return 1 if wrong else 0


sys.exit(main())
