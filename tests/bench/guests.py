"""Measures stock programs under the simulator.

Only one process of a run works at a time, so rows without faults are in real time. Rows with faults are seeds 1 to 3,
or fewer with fewer turns, with their setup and checks. Starts are expensive, so shorter runs have lower rates.
"""
import json
import os
import statistics
import tempfile

from common import MNEME, ROOT, Figure, Problem, run

CALLS = 100_000
SYS_TIME = 201  # the function time() would not stop the guest
# Scenarios, their seconds of faults, and targets in virtual seconds per CPU second.
RATES = (("redis-sentinel", 20, 30), ("etcd", 10, 9), ("postgres", 15, 5), ("zookeeper", 15, 4))


def seconds(scenario, turns, *settings):
    """Returns the median time of seed 1 of the scenario, which is given as text."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.write(scenario)
        file.flush()
        command = [MNEME, "replay", "1", "--scenario", file.name, "--set", *settings]
        return statistics.median(run(command, 120)[1] for _ in range(turns))


def rate_of(name, duration, seeds):
    """Returns the virtual seconds per CPU second of a built-in scenario, with its guests, setup, faults and checks."""
    with tempfile.TemporaryDirectory() as folder:  # for the cases of Sentinel, which loses writes
        command = [MNEME, "sim", name, "--seeds", f"1..{seeds}", "--jobs", "1", "--keep-going", "--json",
                   "--set", f"duration={duration}s"]
        sums = json.loads(run(command, accept=(0, 1), cwd=folder)[0])
    return sums["virtual_s"] / sums["cpu_s"]


def alone(line):
    return f'[machine.m]\nrun = "{line}"\n[faults]\n'


def built_in(name, folder="guest"):
    with open(os.path.join(ROOT, "sim", folder, "scenarios", f"{name}.toml")) as file:
        return file.read()


def measure(report, flags):
    turns = min(flags.turns, 3)
    try:
        calls = seconds(alone(f"perl -e 'syscall {SYS_TIME}, 0 for 1..{CALLS}; sleep'"), turns, "duration=10s")
    except Problem as problem:
        return report.skip("guests", str(problem))
    report.add(Figure("guests", "a system call", "us", calls / CALLS * 1e6, 20, True))
    for name, duration, target in RATES:
        try:
            rate = rate_of(name, duration, turns)
            report.add(Figure("guests", f"{name}, {duration} s of faults", "virtual s/CPU s", rate, target))
        except Problem as problem:
            report.skip("guests", str(problem))
    if flags.published:
        return
    for what, scenario, duration, target, *settings in (
        ("idle redis-server", alone("redis-server"), 500, 500),
        ("three Redis, three Sentinels", built_in("redis-sentinel"), 40, 25, "partitions=0", "settle=0"),
        ("three nodes, 100 operations/s", 'system = "real-nodes"\n' + built_in("calm", "store"), 20, 5,
         "nodes=3", "operations=2400", "pipelining=0", "idle_clients=0", "disk_blocks=0", "tick=0", "calm=0",
         "audit=reads", "heal=all", "clients=8"),
    ):
        spent = seconds(scenario, turns, f"duration={duration}s", *settings)
        report.add(Figure("guests", what, "virtual s/s", duration / spent, target))
