"""Extends the figures of nodes.py to clusters that no machine here can hold.

capacity.cc counts what the busiest node of a simulated cluster does. The cost of each count is fitted to the measured
clusters. Costs change the batches, and so the counts; the fit is therefore repeated.
"""
import itertools
import json
import os
from collections.abc import Sequence
from dataclasses import dataclass

from common import BUILD, Figure, Report, run

SIZES = (3, 9, 30, 100, 300)
MAX_PLAIN_NODES = 100  # each pipeline of plain writers is a commit over shards; with 300 nodes, that takes too long
COUNTS = ("a read, write or sync", "a byte of a client", "a byte of a peer", "an applied byte")
FIRST_COSTS = [10_000.0, 10.0, 10.0, 20.0]
LONE_GET = [2, 144, 0, 0]  # the counts without a pipeline; they tell the cost of a call from that of its bytes
COMMANDS = 50_000  # of each kind in a simulation, or four rounds if that is more


@dataclass(frozen=True)
class Point:
    nodes: int
    shards: int
    knows_slots: bool
    test: str

    def series(self) -> str:
        return f"{self.test.upper()}, {'slots' if self.knows_slots else 'plain'}"


def shards_for(nodes: int) -> int:
    return max(16, 2 * nodes)


def simulate(points: Sequence[Point], costs: Sequence[float]) -> dict[Point, list[float]]:
    counts = {}
    for nodes, shards, knows_slots in dict.fromkeys((one.nodes, one.shards, one.knows_slots) for one in points):
        rounds = max(COMMANDS // (256 * nodes), 4)
        words = (nodes, shards, "slots" if knows_slots else "plain", rounds, rounds, *costs)
        out = run([os.path.join(BUILD, "tests", "bench", "bench_capacity"), *map(str, words)], 1800)[0]
        counts |= {Point(nodes, shards, knows_slots, test): row for test, row in json.loads(out).items()}
    return counts


def busy_us(counts: Sequence[float], costs: Sequence[float]) -> float:
    return sum(count * cost for count, cost in zip(counts, costs)) / 1000


def fit(counts: dict[Point, list[float]], measured: dict[Point, float], lone_get_us: float) -> list[float]:
    """Returns the costs, none negative, with the least squares of the relative errors."""
    rows = [[count / measured[point] for count in counts[point]] for point in measured]
    rows.append([count / lone_get_us for count in LONE_GET])
    costs = list(FIRST_COSTS)
    for _, k in itertools.product(range(2000), range(len(costs))):
        step = sum(row[k] * (1 - busy_us(row, costs)) for row in rows) / sum(row[k] ** 2 for row in rows)
        costs[k] = max(costs[k] + 1000 * step, 0)
    return costs


def extend(report: Report, measured: dict[Point, float], lone_get_us: float) -> None:
    """`measured`: microseconds of the busiest node for one command of the cluster."""
    costs = FIRST_COSTS
    for _ in range(2):
        costs = fit(simulate(list(measured), costs), measured, lone_get_us)
    points = [Point(nodes, shards_for(nodes), slots, test)
              for nodes in SIZES for slots in (True, False) for test in ("get", "set")
              if slots or nodes <= MAX_PLAIN_NODES]
    simulated = {point: busy_us(row, costs) for point, row in simulate([*measured, *points], costs).items()}
    for name, cost in zip(COUNTS, costs):
        report.add(Figure("nodes", f"fitted cost of {name}", "ns", cost))
    errors = [simulated[point] / us for point, us in measured.items()]
    report.add(Figure("nodes", "simulated time, on average", "x measured", sum(errors) / len(errors),
                      details={"interval": f"{min(errors):.2f} to {max(errors):.2f}"}))
    for point in points:
        report.add(Figure("nodes", f"simulated: {point.nodes} nodes, {point.series()}", "x one node",
                          simulated[Point(1, 1, False, point.test)] / simulated[point],
                          details={"busiest us": simulated[point]}))
