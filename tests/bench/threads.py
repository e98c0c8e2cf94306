"""Measures how much of the reactor's work the other threads of a node take over, and what that costs in total.

A node with `--threads 4` and one with `--threads 1` take short turns, however many cores the machine has. The figures
are CPU times for one command, of the reactor and of all threads, so less is better. The reactor's time bounds the rate
of a node. The node and its load share the cores; that rates on more cores rise as the reactor's time falls is an
estimate.

The bulk load has 2 million keys, and the nodes 100 MiB for them. `mneme bench` makes the load of 50 connections,
without pipelines. Valkey, if it is on `PATH`, has `io-threads 2` against 1; its threads spin, and go on for a while
after each turn.
"""
import argparse
import os
import shutil
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from common import Figure, Report, Workspace, free_ports, mneme_bench, redis_benchmark, run, start_node, wait_for
from cpu_load import REST, Comparison, Server, reactor_seconds
from operations import HOT_KEYS, make_certificate
from storage import KEYS_PER_MSET, pipe, write_load

THREADS = ("1", "4")
MAX_REACTOR = 0.35  # for small requests
MAX_TOTAL = 1.25
BULK_KEYS = 2_000_000
TURNS_PER_FLAG = 2


@dataclass
class Pair:
    servers: list[Server]
    ports: list[int]
    turns: int

    def compare(self, report: Report, name: str, target: float | None, commands: int,
                load: Callable[[int, int], object]) -> None:
        """`load` gets the port and the number of the turn. A turn lasts until its flushes and merges have ended."""
        reactor, total = Comparison([], []), Comparison([], [])
        seconds = [0.0, 0.0]
        for turn in range(self.turns):
            for side in (0, 1) if turn % 2 == 0 else (1, 0):
                server = self.servers[side]
                before = reactor_seconds(server.pid), server.cpu_seconds(), time.monotonic()
                load(self.ports[side], turn)
                seconds[side] += time.monotonic() - before[2]
                server.settle()
                (reactor.theirs, reactor.ours)[side].append((reactor_seconds(server.pid) - before[0]) * 1e6 / commands)
                (total.theirs, total.ours)[side].append((server.cpu_seconds() - before[1]) * 1e6 / commands)
        report.add(Figure("threads", f"{name}: reactor", "x one thread", reactor.ratio(), target, True,
                          reactor.details() | {"its rate here": seconds[0] / seconds[1]}))
        report.add(Figure("threads", f"{name}: all threads", "x one thread", total.ratio(), target and MAX_TOTAL, True,
                          total.details()))


def start_pair(space: Workspace, turns: int, flags: Sequence[str] = (), is_valkey: bool = False) -> Pair:
    ports = free_ports(2)
    servers = []
    for threads, port in zip(THREADS, ports):
        if is_valkey:
            os.mkdir(folder := os.path.join(space.path, threads))
            process = space.start("valkey", ["valkey-server", "--port", str(port), "--bind", "127.0.0.1",
                                             "--appendonly", "yes", "--appendfsync", "always", "--save", "",
                                             "--dir", folder, "--io-threads", "1" if threads == "1" else "2"])
        else:
            process = start_node(space, threads, "--threads", threads, *flags, port=port)
        wait_for(space, port)
        servers.append(Server(process.pid, port, 0))
    return Pair(servers, ports, turns)


def beyond_memory(report: Report, space: Workspace, turns: int) -> None:
    pair = start_pair(space, turns, ["--max-memory", "100mb"])
    keys = BULK_KEYS // KEYS_PER_MSET // turns * turns * KEYS_PER_MSET
    write_load(path := os.path.join(space.path, "load"), keys)
    run(["split", "-d", "-n", str(turns), path, path])  # all commands are equally long
    pair.compare(report, "bulk load", 0.6, keys // turns, lambda port, turn: pipe(port, [f"{path}{turn:02}"]))
    pair.compare(report, "SET beyond memory", 0.6, 100_000,
                 lambda port, _: redis_benchmark(port, "set", 50, 100_000, 16, keys))


def connections(report: Report, pair: Pair, prefix: str, targets: Sequence[float | None], *options: str) -> None:
    """With redis-benchmark, which is slower, a reactor is often idle and then sends its replies itself."""
    for port in pair.ports:
        redis_benchmark(port, "set", 50, 3 * HOT_KEYS, 16, HOT_KEYS)
    time.sleep(REST)
    for test, target in zip(("get", "set"), targets):
        pair.compare(report, f"{prefix}{test.upper()} 50", target, 25_000,
                     lambda port, _: mneme_bench(port, test, 50, 25_000, keys=HOT_KEYS, options=options))


def light_loads(report: Report, pair: Pair) -> None:
    """Runs after heavy loads, so that all threads exist."""
    waits: tuple[list[float], list[float]] = ([], [])
    for turn in range(pair.turns):
        for side in (0, 1) if turn % 2 == 0 else (1, 0):
            waits[side].append(1e6 / redis_benchmark(pair.ports[side], "get", 1, 4000, keys=HOT_KEYS).rate)
    wait = Comparison(waits[1], waits[0])
    report.add(Figure("threads", "wait of a single client", "x one thread", wait.ratio(), details=wait.details()))
    time.sleep(2 * REST)
    before = [server.cpu_seconds() for server in pair.servers]
    time.sleep(seconds := 5)
    idle = [(server.cpu_seconds() - begin) * 1e6 / seconds for server, begin in zip(pair.servers, before)]
    report.add(Figure("threads", "CPU time of an idle second", "x one thread", idle[1] / idle[0],
                      details={"ours us": idle[1], "theirs us": idle[0]}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    turns = TURNS_PER_FLAG * flags.turns
    if flags.only in "beyond memory":
        with Workspace() as space:
            beyond_memory(report, space, turns)
    if flags.only in "connections":
        with Workspace() as space:
            connections(report, pair := start_pair(space, turns), "", (MAX_REACTOR, MAX_REACTOR))
            light_loads(report, pair)
    if flags.only in "TLS":
        with Workspace() as space:
            certificate, key = make_certificate(space)
            pair = start_pair(space, turns, ["--tls-cert", certificate, "--tls-key", key, "--tls-ca", certificate,
                                             "--tls-mode", "allow"])
            connections(report, pair, "TLS, ", (MAX_REACTOR,), "--tls-ca", certificate)
    if not shutil.which("valkey-server"):
        report.skip("threads", "valkey-server is not on PATH")
    elif flags.only in "Valkey":
        with Workspace() as space:
            connections(report, start_pair(space, turns, is_valkey=True), "Valkey, ", (None, None))
