"""Implements script/bench --against: the CPU time and memory of this build beside those of another commit.

All values are small and cached. Both nodes share one core, and the load generator has another. Only the rows
"three nodes" compare rates, of clusters with 16 shards.
"""
import argparse
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from common import MNEME, ROOT, Cluster, Figure, Problem, Report, Workspace, run, start_node
from cpu_load import PIPELINE, REST, Command, Server, compare_cpu, encoded
from data_types import RATE_LIMITER
from instructions import instructions_per_command
from loans import job_microseconds
from sharding import warm_cluster
from storage import field_of
from values import CHANCE, SHORT_TURNS, below, digits, filling

MAX_RATIO = 1.1
KEYS = 100_000
MILLION = 1_000_000
ONE_AT_A_TIME = 1

# A row without a pipeline has that in its name. RPOP follows LPUSH, so it always gets an element.
ROWS: dict[str, Callable[[int], Command]] = {
    "SET": lambda _: ("SET", f"key:{below(KEYS)}", digits()),
    "GET": lambda _: ("GET", f"key:{below(KEYS)}"),
    "SET, no pipeline": lambda _: ("SET", f"key:{below(KEYS)}", digits()),
    "GET, no pipeline": lambda _: ("GET", f"key:{below(KEYS)}"),
    "HSET": lambda _: ("HSET", f"hash:{below(KEYS)}", "field", digits(20)),
    "HGET": lambda _: ("HGET", f"hash:{below(KEYS)}", "field"),
    "LPUSH": lambda _: ("LPUSH", "list", digits(20)),
    "RPOP": lambda _: ("RPOP", "list"),
    "SADD": lambda _: ("SADD", "set", f"m:{below(10**9)}"),
    "ZADD": lambda _: ("ZADD", "zset", below(KEYS), f"m:{below(KEYS)}"),
    "ZRANK": lambda _: ("ZRANK", "zset", f"m:{below(KEYS)}"),
    "ZRANGE": lambda _: ("ZRANGE", "zset", 50_000, 50_009),
    "XADD": lambda _: ("XADD", "stream", "MAXLEN", "~", KEYS, "*", "field", digits(20)),
    "EVAL": lambda _: ("EVAL", RATE_LIMITER, 1, f"limit:{below(KEYS)}", 600_000),
}


def small_values() -> Iterator[Command]:
    yield from (("SET", f"key:{i}", digits()) for i in range(KEYS))
    yield from (("HSET", f"hash:{i}", "field", digits(20)) for i in range(KEYS))
    yield from filling("RPUSH", "list", KEYS, lambda _: [digits(20)])
    yield from filling("SADD", "set", KEYS, lambda i: [f"m:{i}"])
    yield from filling("ZADD", "zset", KEYS, lambda i: [below(KEYS), f"m:{i}"])


def scripted(words: str) -> Iterator[Command]:
    """Calls a command with these words in Lua, for a million numbers i."""
    script = f"for i = ARGV[1], ARGV[1] + 99 do redis.call({words}) end"
    return (("EVAL", script, 0, first) for first in range(0, MILLION, 100))


MEMORY: dict[str, Callable[[], Iterable[Command]]] = {
    "a million strings": lambda: scripted("'set', 'key:' .. i, redis.sha1hex(i):rep(2) .. ('v'):rep(20)"),
    "a million small hashes": lambda: scripted("'hset', 'user:' .. i, 'name', 'name-' .. i, 'visits', i"),
    "a sorted set of a million": lambda: scripted("'zadd', 'zset', i * 7919 % 100000, ('m:%012d'):format(i)"),
}


# The number of requests in a turn, the least ratio, and the command.
CLUSTER_ROWS = {
    "three nodes: SET": (20_000, 0.97, ["SET", "key:__rand_int__", "x" * 100]),
    "three nodes: GET": (40_000, 0.97, ["GET", "key:__rand_int__"]),
    "three nodes: MGET of 48": (4000, 0.6, ["MGET", *["key:__rand_int__"] * 48]),
}


def built(commit: str, report: Report) -> tuple[str, str]:
    """Returns the commit's short hash, and its release build, which stays in build/against."""
    named = subprocess.run(["git", "rev-parse", "--verify", "--quiet", "--short=7", "--end-of-options",
                            f"{commit}^{{commit}}"], cwd=ROOT, capture_output=True, text=True)
    if named.returncode != 0:
        raise Problem(f"git knows no commit '{commit}'")
    name = named.stdout.strip()
    tree = Path(ROOT, "build", "against", name)
    binary = tree / "build" / "release" / "mneme"
    if not binary.exists():
        report.say(f"  building {name}")
        tree.mkdir(parents=True, exist_ok=True)
        for step in (["git", "-C", ROOT, "archive", "--output", str(tree / "source.tar"), name],
                     ["tar", "-xf", "source.tar"], ["cmake", "--preset", "release"],
                     ["ninja", "-C", "build/release", "mneme"]):
            done = subprocess.run(step, cwd=tree, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            if done.returncode != 0:
                raise Problem(f"{name} does not build: {done.stdout[-1000:]}")
    return name, str(binary)


def start_builds(space: Workspace, other: str, data: Iterable[Command]) -> list[Server]:
    core = str(max(os.sched_getaffinity(0)))
    commands = [encoded(command) for command in data]
    servers = []
    for name, binary in ("ours", MNEME), ("theirs", other):
        node = start_node(space, name, binary=binary, wrapper=["taskset", "--cpu-list", core])
        servers.append(Server(node.pid, node.port))
        servers[-1].send(commands)
    time.sleep(REST)
    for server in servers:
        server.settle()
    return servers


def compare_clusters(report: Report, flags: argparse.Namespace, commit: str, other: str) -> None:
    def rate(cluster: Cluster, turn: int, requests: int, command: list[str]) -> float:
        out, *_ = run(["redis-benchmark", "-p", str(cluster.ports[turn % 3]), "-n", str(requests), "-r", "10000",
                       "--csv", *command], 120)
        return float(out.splitlines()[-1].split('","')[1])

    with Workspace() as own_space, Workspace() as other_space:
        clusters = [warm_cluster(own_space, 16), warm_cluster(other_space, 16, binary=other)]
        for cluster in clusters:
            cluster.operate("rebalance")
        for name, (requests, target, command) in CLUSTER_ROWS.items():
            ratios = []
            for turn in range(3 * flags.turns):
                rates = {side: rate(clusters[side], turn, requests, command) for side in (turn % 2, 1 - turn % 2)}
                ratios.append(rates[0] / rates[1])
            report.add(Figure("against", name, f"x rate of {commit}", statistics.median(ratios), target,
                              details={"range": f"{min(ratios):.2f} to {max(ratios):.2f}"}))


def compare_jobs(report: Report, flags: argparse.Namespace, commit: str, other: str) -> None:
    """30 workers over three nodes with one shard."""
    for library, push in ("BullMQ", False), ("Sidekiq", True):
        with Workspace() as space:
            clusters = [warm_cluster(space, 1, binary=binary) for binary in (MNEME, other)]
            pairs = [[job_microseconds(flags, side, library, push) for side in clusters] for _ in range(flags.turns)]
        ours, theirs = (statistics.median(side) for side in zip(*pairs))
        report.add(Figure("against", f"jobs: {library}", f"x CPU of {commit}", ours / theirs,
                          0.6 if commit == "cead539" else MAX_RATIO, True, {"ours us": ours, "theirs us": theirs}))


def compare_instructions(report: Report, commit: str, other: str) -> None:
    if not shutil.which("valgrind"):
        return report.say("  instructions are not counted, because valgrind is missing")
    data = [encoded(command) for command in small_values()]
    loads = {}
    for name, command in ROWS.items():
        pipeline, count = (ONE_AT_A_TIME, 1024) if "no pipeline" in name else (PIPELINE, 4096)
        loads[name] = [encoded(command(i)) for i in range(count)], pipeline
    ours, theirs = (instructions_per_command(binary, data, loads) for binary in (MNEME, other))
    for name in ROWS:
        report.add(Figure("against", f"instructions: {name}", f"x {commit}", ours[name] / theirs[name], 1.0, True,
                          {"ours": ours[name], "theirs": theirs[name]}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    commit, other = built(flags.against, report)
    CHANCE.seed(0)
    if flags.only in "instructions":
        compare_instructions(report, commit, other)
    if flags.only in "jobs":
        compare_jobs(report, flags, commit, other)
    if flags.only in "three nodes":
        compare_clusters(report, flags, commit, other)
    with Workspace() as space:
        servers = start_builds(space, other, small_values())
        for name in (name for name in ROWS if flags.only in name):
            pipeline, count = (ONE_AT_A_TIME, 512) if "no pipeline" in name else (PIPELINE, 4096)
            times = compare_cpu(servers, ROWS[name], (count, count), SHORT_TURNS * flags.turns, pipeline, rest=REST)
            report.add(Figure("against", name, f"x {commit}", times.ratio(), MAX_RATIO, True, times.details()))
    for name in (name for name in MEMORY if flags.only in f"memory: {name}"):
        with Workspace() as space:
            servers = start_builds(space, other, MEMORY[name]())
            ours, theirs = (field_of(server.pid, "status", "VmRSS") / 1024 for server in servers)
            report.add(Figure("against", f"memory: {name}", f"x {commit}", ours / theirs, MAX_RATIO, True,
                              {"ours MiB": ours, "theirs MiB": theirs}))
