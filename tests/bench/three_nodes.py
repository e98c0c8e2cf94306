"""Compares three nodes with a Valkey primary and two replicas, under the requests of applications.

The nodes have default settings apart from `--shards`, and Valkey has `appendfsync always`. Valkey waits for no replica,
so a failover can lose its writes. In the column *x WAITAOF*, its clients wait for one replica's sync after each write,
which is nearer to Mneme's promise.

32 connections are at the node that Sentinel names, each with one request at a time (`application_loads.h` and
`further_loads.h` in `tests/bench`).
With 16 shards, the leaders have already followed these clients. CPU time is that of all three servers for one request.
Pairs of figures are Mneme's and Valkey's, and *turns* is the range of the ratio.

The generator needs most of a core for Valkey's `GET` of 1 kB, so those two ratios may be too high. A turn of large
`SET`s lasts a second, so their rate is that of a burst. Their CPU time includes the flush that follows.
"""
import argparse
import json
import os
import shutil
import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from common import BUILD, Cluster, Figure, Report, Workspace, ask, cpu_seconds_of, free_ports, run, span, wait_for
from cpu_load import REST

GENERATOR = os.path.join(BUILD, "tests", "bench", "bench_requests")
TARGETS = {1: (1.0, 0.7), 16: (0.7, 0.2)}  # by the number of shards: for the median, and for each load
HIGHER_TARGETS = {"SET of 50 kB": 0.8, "SET of 500 kB": 0.8, "LPUSH, BLMOVE, LREM in one pipeline": 0.9,
                  "script with JSON": 0.9, "MSET of 20 keys": 0.9}  # with one shard


def writes_large_values(load: str) -> bool:
    return load.startswith("SET of") and load.endswith("0 kB")


def turn_seconds(load: str, flags: argparse.Namespace) -> float:
    """One flush or rewrite could fill a shorter turn of large values."""
    return max(flags.scale, 1) if writes_large_values(load) else flags.scale


def results_of(out: str, wall: float) -> list[dict[str, float]]:
    """Parses the generator's lines. If a server has stalled for a whole turn, the late replies give its rate."""
    return [one | {"rate": one["rate"] or one["requests"] / wall} for one in map(json.loads, out.splitlines())]


@dataclass
class Turn:
    requests: float
    rate: float
    p99_ms: float
    cpu_us: float  # for one request
    generator: float  # its CPU time per second


@dataclass
class Servers:
    port: int
    pids: Sequence[int]
    is_valkey: bool = False
    mode: Sequence[str] = ()  # last arguments of the generator

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds_of, self.pids))

    def prepare(self, load: str) -> None:
        run([GENERATOR, str(self.port), load, "prepare"])

    def turn(self, load: str, seconds: float) -> Turn:
        before = self.cpu_seconds()
        out, wall, cpu, _ = run([GENERATOR, str(self.port), load, str(seconds), *self.mode])
        if writes_large_values(load) and not self.is_valkey:
            time.sleep(REST)
        self.settle()
        done, = results_of(out, wall)
        return Turn(done["requests"], done["rate"], done["p99_ms"],
                    1e6 * (self.cpu_seconds() - before) / done["requests"], cpu / wall)

    def settle(self) -> None:
        """Waits for lagging replicas, compaction and rewrites, so that they do not slow the next system down."""
        for _ in range(100):
            before = self.cpu_seconds()
            time.sleep(0.1)
            is_rewriting = "aof_rewrite_in_progress:1" in ask(self.port, "INFO", "persistence")
            if self.cpu_seconds() - before < 0.015 and not is_rewriting:
                return


def load_names(only: str) -> list[str]:
    """Large values come last, because their flushes and rewrites would count for later loads."""
    names = [name for name in run([GENERATOR])[0].splitlines() if only in name]
    return sorted(names, key=lambda name: ("0 kB" in name, "SET of" in name))


def start_valkey(space: Workspace, wrapper: Sequence[str] = (), reach: Callable[[int], int] = int) -> Servers:
    """`reach` gives the port at which the replicas find the primary."""
    ports, pids = free_ports(3), []
    primary = reach(ports[0])
    for port in ports:
        folder = os.path.join(space.path, f"valkey{port}")
        os.mkdir(folder)
        role = [] if port == ports[0] else ["--replicaof", "127.0.0.1", str(primary)]
        # Without a limit on their buffers, replicas that fall behind cause no full copy.
        pids.append(space.start(f"valkey{port}", [
            *wrapper, "valkey-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", folder, "--save", "",
            "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
            "--client-output-buffer-limit", "replica 0 0 0", *role]).pid)
        wait_for(space, ports[0])
    space.wait_until("each replica", lambda: ask(ports[0], "INFO", "replication").count("state=online") == 2)
    return Servers(ports[0], pids, is_valkey=True)


def at_master(cluster: Cluster) -> Servers:
    wait_for(cluster.space, cluster.ports[0])
    port = int(ask(cluster.ports[0], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").split()[-1])
    return Servers(port, [node.pid for node in cluster.nodes])


def start_nodes(space: Workspace, shards: int) -> Servers:
    """Returns when the leaders have followed some writers, or have had 20 s for that."""
    cluster = Cluster(space, shards, balance=True)
    space.wait_until("a cluster", lambda: all(shard["leader"] for shard in cluster.status()["shards"]))
    cluster.wait_for_version(4)
    servers = at_master(cluster)
    for _ in range(20):
        if len({shard["leader"] for shard in cluster.status()["shards"]}) == 1 or shards == 1:
            break
        run([GENERATOR, str(servers.port), "MULTI, one key", "1"])
    return at_master(cluster)


def compare(load: str, flags: argparse.Namespace, systems: list[Servers]) -> dict[int, Figure]:
    """`systems`: a cluster for each of TARGETS, then Valkey."""
    for system in systems:
        ask(system.port, "FLUSHALL")
        system.prepare(load)
        system.turn(load, 0.3)
    systems = [*systems, replace(systems[-1], mode=["waitaof"])]
    turns = [[system.turn(load, turn_seconds(load, flags)) for system in systems] for _ in range(flags.turns)]
    *ours, theirs, waiting = (sorted(side, key=lambda turn: turn.rate)[len(side) // 2] for side in zip(*turns))
    figures = {}
    for at, (shards, own) in enumerate(zip(TARGETS, ours)):
        ratios = [turn[at].rate / turn[-2].rate for turn in turns]
        details = {"x WAITAOF": own.rate / waiting.rate, "ours/s": own.rate,
                   "CPU us": f"{own.cpu_us:.0f}/{theirs.cpu_us:.0f}", "p99 ms": f"{own.p99_ms:.1f}/{theirs.p99_ms:.1f}",
                   "turns": span(ratios),
                   "generator's CPU": f"{own.generator:.0%}/{theirs.generator:.0%}"}
        target = max(TARGETS[shards][1], HIGHER_TARGETS.get(load, 0) if shards == 1 else 0)
        figures[shards] = Figure("three", f"{load}, {shards_text(shards)}", "x Valkey", own.rate / theirs.rate,
                                 target, details=details)
    return figures


def shards_text(shards: int) -> str:
    return "1 shard" if shards == 1 else f"{shards} shards"


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not shutil.which("valkey-server"):
        return report.skip("three", "valkey-server is not on PATH")
    rows = []
    with Workspace() as space:
        systems = [*(start_nodes(space, shards) for shards in TARGETS), start_valkey(space)]
        for load in load_names(flags.only):
            rows.append(compare(load, flags, systems))
            for figure in rows[-1].values():
                report.add(figure)
    for shards, (target, _) in TARGETS.items() if not flags.only else ():
        details = {"x WAITAOF": statistics.median(row[shards].details["x WAITAOF"] for row in rows)}
        report.add(Figure("three", f"median, {shards_text(shards)}", "x Valkey",
                          statistics.median(row[shards].value for row in rows), target, details=details))
