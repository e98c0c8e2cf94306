#!/usr/bin/env python3
"""Tests that default seeds draw their kind, and that options and cases select a cluster.

usage: seed_kinds.py MNEME
"""
import json
import pathlib
import re
import subprocess
import sys
import tempfile


def run(*words):
    command = [sys.argv[1], *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=300, check=True).stdout


def kind_and_hash(*words):
    told = run("replay", *words)
    kind = re.search(r"is of the kind (\w+)", told)
    return kind and kind[1], re.findall(r"trace hash (\w+)", told)[-1]


assert kind_and_hash(7) == kind_and_hash(7, "--set", "kind=cluster"), "the README's example shows a cluster"
seed = next(seed for seed in range(1, 51) if str(kind_and_hash(seed)[0]).endswith("_drill"))
kind, drill = kind_and_hash(seed)
assert kind_and_hash(seed, "--trace") == (kind, drill), "a flag that observes selects nothing"
assert kind_and_hash(seed, "--scenario", kind) == kind_and_hash(seed, "--set", f"kind={kind}") == (None, drill)
cluster = kind_and_hash(seed, "--set", "kind=cluster")
assert cluster[1] != drill
assert kind_and_hash(seed, "--set", "specification=1") == cluster, "any option selects a cluster"
with tempfile.TemporaryDirectory() as folder:
    case = pathlib.Path(folder, "bare.case")
    case.write_text(f"format = 1\nseed = {seed}\n")
    assert kind_and_hash(case)[0] is None and kind_and_hash(case)[1] != drill, "a case without a kind is a cluster"
one_seed = ("sim", "--seed", seed, "--shard", "0/1")
assert f"kinds: 1 {kind}\n" in run(*one_seed)
assert json.loads(run(*one_seed, "--json"))["kinds"][kind]["seeds"] == 1
