#!/usr/bin/env python3
"""Tests that several builds of mneme give the same trace hash for the same seeds.

usage: same_everywhere.py SEEDS MNEME MNEME...
"""
import json
import subprocess
import sys


def compare(kind, seeds, binaries):
    seen = {}
    for binary in binaries:
        run = subprocess.run([binary, "sim", "--seeds", seeds, "--set", f"kind={kind}", "--json",
                              "--out", "/tmp/mneme-test-cases"], stdout=subprocess.PIPE, timeout=1200)
        result = json.loads(run.stdout)
        print(f"{result['build']}: {result['passed']} passed, {result['failed']} failed, trace hash {result['trace_hash']}")
        if run.returncode != 0:
            print("some seeds failed:", result["failures"])
            return 1
        seen[result["trace_hash"]] = result["build"]
    if len(seen) != 1:
        print("the builds give different trace hashes")
        return 1
    return 0


sys.exit(compare("cluster", sys.argv[1], sys.argv[2:])
         or any(compare(kind, "1..4", sys.argv[2:]) for kind in ("node_drill", "commit_drill")))
