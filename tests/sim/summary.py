#!/usr/bin/env python3
"""Tests that the summary of `mneme sim` is short, and that -v adds the details.

usage: summary.py MNEME
"""
import subprocess
import sys

DETAILS = ("per CPU second", "peak memory", "weights of operations", "never reached")


def summary(*flags):
    command = [sys.argv[1], "sim", "--seeds", "1..2", "--shard", "0/1", "--set", "duration=2000", *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout


short, long = summary(), summary("-v")
assert len(short.splitlines()) == 5 and "2 passed" in short and "operations checked" in short, short
assert not any(detail in short for detail in DETAILS), short
assert all(detail in long for detail in DETAILS), long
assert short.splitlines()[-1] == long.splitlines()[-1], "both end with the same trace hash"
