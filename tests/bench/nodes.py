"""Measures how much more load several nodes can carry than one.

Every node has 16 connections of `redis-benchmark` with pipelines of 16, over 200,000 keys, and a shard has three
replicas. The clients know no slots, except in the rows with *slots*. There, each pipeline stays in one slot.

All nodes share the cores of the machine, so their rates say little. Instead, a figure compares the CPU time that the
busiest node takes for one command of the whole cluster with that of a single node. That is the most that a cluster with
a core for each node can gain. Nodes that wait for a core gather larger batches, as they do at full load.

Two equal processes differ by up to a sixth for as long as they live, so each of `--turns` starts the nodes anew. The
rows of *another single node* should be 1, so they show the error of the method.

The simulated clusters run the production program under the same load, with two shards for each node. A node is busy for
four costs, which are fitted to the measured rows and to a GET without pipelines (`tests/bench/capacity.py`). The row
*simulated time* shows the error of that fit; read the larger clusters as upper bounds.
"""
import argparse
import collections
import re
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import capacity
from common import Cluster, Figure, Problem, Report, Workspace, mneme_bench, run
from cpu_load import PIPELINE, REST, Comparison, Server, reactor_seconds

CONNECTIONS = 16  # at each node
KEYS = 200_000
COMMANDS = {"set": 75_000, "get": 225_000}  # of the whole cluster, in one turn
TURNS_PER_START = 4


@dataclass(frozen=True)
class Row:
    nodes: int
    shards: int
    knows_slots: bool
    targets: dict[str, float]

    def name(self) -> str:
        if self.nodes == 1:
            return "another single node"
        return f"{self.nodes} nodes, {self.shards} shard{'s' * (self.shards > 1)}{', slots' * self.knows_slots}"


ROWS = [
    Row(1, 1, False, {}),  # shows the noise
    Row(3, 1, False, {"get": 2.2}),
    Row(3, 16, False, {"set": 0.8, "get": 1.8}),
    Row(3, 16, True, {}),
    Row(9, 18, False, {"set": 1.8, "get": 2.5}),
    Row(9, 18, True, {"set": 3, "get": 8}),
]
PUBLISHED = ("3 nodes, 1 shard", "9 nodes, 18 shards", "9 nodes, 18 shards, slots")


@dataclass
class Turn:
    """For one command of the cluster."""
    busiest_us: float
    reactor_us: float  # of the same node
    syncs: float  # the same
    seconds: float


class Nodes(Cluster):
    def __init__(self, space: Workspace, count: int, shards: int) -> None:
        super().__init__(space, shards, count=count)
        if count > 1:
            space.wait_until("an even share of leaders",
                             lambda: self.operate("rebalance") and self.most_leaders() <= -(-shards // count) + 1)
        self.servers = [Server(node.pid, node.port, 1) for node in self.nodes]

    def most_leaders(self) -> int:
        return max(collections.Counter(shard["leader"] for shard in self.operate("status")["shards"]).values())

    def readings(self) -> list[tuple[float, float, int]]:
        def syncs(server: Server) -> int:
            found = re.search(rb"wal_syncs:(\d+)", server.call("INFO", "everything"))
            if not found:
                raise Problem("INFO has no wal_syncs")
            return int(found[1])

        return [(one.cpu_seconds(), reactor_seconds(one.pid), syncs(one)) for one in self.servers]

    def turn(self, test: str, knows_slots: bool, commands: int) -> Turn:
        """The turn lasts until the flushes and merges that it has begun have ended."""
        ports = self.ports[:1] if knows_slots else self.ports
        each = commands // len(ports)
        line = ["redis-benchmark", "-t", test, "-d", "100", "-r", str(KEYS), "-P", str(PIPELINE), "-n", str(each), "-q",
                *(["--cluster", "-c", str(CONNECTIONS * len(self.ports))] if knows_slots else ["-c", str(CONNECTIONS)])]
        before, begin = self.readings(), time.monotonic()
        with ThreadPoolExecutor(len(ports)) as pool:
            list(pool.map(lambda port: run([*line, "-p", str(port)], 120), ports))
        seconds = time.monotonic() - begin
        for server in self.servers:
            server.settle()
        after = self.readings()
        cpu, reactor, syncs = max(tuple(end - start for start, end in zip(*one)) for one in zip(before, after))
        total = each * len(ports)
        return Turn(cpu * 1e6 / total, reactor * 1e6 / total, syncs / total, seconds / total)


def take_turns(row: Row, start: int, scale: float, turns: dict[str, tuple[list[Turn], list[Turn]]]) -> None:
    """Starts both sides, and adds their turns: first those of the single node."""
    order = (0, 1) if start % 2 == 0 else (1, 0)
    with Workspace() as space:
        sizes = [(1, 1), (row.nodes, row.shards)]
        sides = {side: (Nodes(space, *sizes[side]), side == 1 and row.knows_slots) for side in order}
        for nodes, knows_slots in sides.values():
            nodes.turn("set", knows_slots, 2 * KEYS)
        for test, commands in COMMANDS.items():
            time.sleep(REST)
            for server in (*sides[0][0].servers, *sides[1][0].servers):
                server.settle()
            for turn in range(TURNS_PER_START):
                for side in order if turn % 2 == 0 else reversed(order):
                    turns[test][side].append(sides[side][0].turn(test, sides[side][1], int(commands * scale)))


def compare(report: Report, flags: argparse.Namespace, row: Row) -> dict[capacity.Point, float]:
    """Returns the microseconds of a single node, or for several nodes how many times as much they carry."""
    turns: dict[str, tuple[list[Turn], list[Turn]]] = {test: ([], []) for test in COMMANDS}
    for start in range(flags.turns):
        take_turns(row, start, flags.scale, turns)
    measured = {}
    for test, sides in turns.items():
        times = Comparison(*([one.busiest_us for one in side] for side in sides))
        mean = Turn(*(sum(values) / len(values) for values in zip(*(vars(one).values() for one in sides[1]))))
        report.add(Figure("nodes", f"{test.upper()}, {row.name()}", "x one node", times.ratio(), row.targets.get(test),
                          details={"interval": times.details()["interval"], "busiest us": mean.busiest_us,
                                   "its reactor us": mean.reactor_us, "its syncs per 1,000": 1000 * mean.syncs,
                                   "one node us": times.details()["ours us"], "per s here": 1 / mean.seconds}))
        point = capacity.Point(row.nodes, row.shards, row.knows_slots, test)
        measured[point] = mean.busiest_us if row.nodes == 1 else times.ratio()
    return measured


def lone_get_us() -> float:
    """Measures a GET on one node, with 50 connections and no pipelines."""
    with Workspace() as space:
        single = Nodes(space, 1, 1)
        single.turn("set", False, 2 * KEYS)
        time.sleep(REST)
        single.servers[0].settle()
        before = single.servers[0].cpu_seconds()
        mneme_bench(single.ports[0], "get", 50, KEYS, keys=KEYS)
        return (single.servers[0].cpu_seconds() - before) * 1e6 / KEYS


def measure(report: Report, flags: argparse.Namespace) -> None:
    measured: dict[capacity.Point, float] = {}
    for row in ROWS:
        if flags.only in row.name() and (row.name() in PUBLISHED or not flags.published):
            measured |= compare(report, flags, row)
    if flags.only or flags.quick or flags.published:
        return
    # The machine's speed changes between the rows, so all times are scaled to that of the first.
    times = {point: value if point.nodes == 1 else measured[capacity.Point(1, 1, False, point.test)] / value
             for point, value in measured.items()}
    capacity.extend(report, times, lone_get_us())
