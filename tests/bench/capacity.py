"""Extends the figures of nodes.py to clusters that no machine here can hold, and draws both.

capacity.cc counts what the busiest node of a simulated cluster does. The cost of each count is fitted to the measured
clusters. Costs change the batches, and so the counts; the fit is therefore repeated.
"""
import itertools
import json
import math
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from common import BUILD, ROOT, Figure, Report, run

PLOT = Path(ROOT, "docs/reference/nodes.svg")
SIZES = (3, 9, 30, 100, 300)
COUNTS = ("a read, write or sync", "a byte of a client", "a byte of a peer", "an applied byte")
FIRST_COSTS = [10_000.0, 10.0, 10.0, 20.0]
LONE_GET = [2, 144, 0, 0]  # the counts without a pipeline; they tell the cost of a call from that of its bytes
COMMANDS = 50_000  # of each kind in a simulation, or four rounds if that is more
COLOURS = {("get", True): "#0072b2", ("set", True): "#009e73", ("get", False): "#d55e00", ("set", False): "#cc79a7"}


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


def plot(measured: dict[Point, float], simulated: dict[Point, float]) -> str:
    """Returns an SVG of the commands per second that these microseconds of the busiest node allow."""
    def x(nodes: float) -> float:
        return round(80 + 440 * math.log(nodes) / math.log(SIZES[-1]), 1)

    def y(us: float) -> float:
        return round(340 - 100 * math.log10(10 / us), 1)

    def text(at_x: float, at_y: float, words: object, anchor: str = "start", colour: str = "#222") -> str:
        return f'<text x="{at_x}" y="{at_y}" text-anchor="{anchor}" fill="{colour}">{words}</text>'

    def mark(at_x: float, at_y: float, colour: str, is_measured: bool) -> str:
        if is_measured:
            return f'<rect x="{at_x - 4}" y="{at_y - 4}" width="8" height="8" fill="{colour}"/>'
        return f'<circle cx="{at_x}" cy="{at_y}" r="4" fill="#fff" stroke="{colour}" stroke-width="1.5"/>'

    parts = ['<svg xmlns="http://www.w3.org/2000/svg" viewBox="-20 0 640 410" font-family="sans-serif" font-size="13">',
             '<rect x="-20" width="640" height="410" fill="#fff"/>',
             text(10, 20, "commands per second, with a core for each node"),
             text(300, 402, "nodes", "middle"), mark(104, 60, "#222", True), text(116, 64, "measured"),
             mark(104, 80, "#222", False), text(116, 84, "simulated")]
    for us, label in ((10, "100,000"), (1, "1 million"), (0.1, "10 million"), (0.01, "100 million")):
        parts += [f'<path d="M80 {y(us)}H520" stroke="#ddd"/>', text(72, y(us) + 4, label, "end")]
    for nodes in (1, *SIZES):
        parts += [f'<path d="M{x(nodes)} 40V365" stroke="#eee"/>', text(x(nodes), 382, nodes, "middle")]
    for (test, knows_slots), colour in COLOURS.items():
        line = [Point(nodes, shards_for(nodes), knows_slots, test) for nodes in SIZES]
        places = [(x(one.nodes), y(simulated[one])) for one in line]
        parts.append(f'<polyline points="{" ".join(f"{a},{b}" for a, b in places)}" fill="none" stroke="{colour}" '
                     'stroke-dasharray="4 3"/>')
        parts += [mark(*place, colour, False) for place in places]
        parts += [mark(x(one.nodes), y(measured[one]), colour, True)
                  for one in (Point(1, 1, knows_slots, test), *line) if one in measured]
        parts.append(text(532, places[-1][1] + 4, line[0].series(), colour=colour))
    return "\n".join([*parts, "</svg>\n"])


def extend(report: Report, measured: dict[Point, float], lone_get_us: float, draws: bool) -> None:
    """`measured`: microseconds of the busiest node for one command of the cluster."""
    costs = FIRST_COSTS
    for _ in range(2):
        costs = fit(simulate(list(measured), costs), measured, lone_get_us)
    points = [Point(nodes, shards_for(nodes), slots, test) for nodes in SIZES for test, slots in COLOURS]
    simulated = {point: busy_us(row, costs) for point, row in simulate([*measured, *points], costs).items()}
    for name, cost in zip(COUNTS, costs):
        report.add(Figure("nodes", f"fitted cost of {name}", "ns", cost))
    errors = [simulated[point] / us for point, us in measured.items()]
    report.add(Figure("nodes", "simulated time, on average", "x measured", sum(errors) / len(errors),
                      details={"interval": f"{min(errors):.2f} to {max(errors):.2f}"}))
    for point in points[-len(COLOURS):]:
        report.add(Figure("nodes", f"simulated: {point.nodes} nodes, {point.series()}", "x one node",
                          simulated[Point(1, 1, False, point.test)] / simulated[point],
                          details={"busiest us": simulated[point]}))
    if draws:
        PLOT.write_text(plot(measured, simulated))
