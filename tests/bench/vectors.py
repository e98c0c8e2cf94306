"""Measures searches for the 10 nearest of vectors with 768 dimensions, beside hnswlib alone and beside Kvrocks.

The vectors are random points of 16 dimensions, projected to 768, with noise. Each system gets the least EF_RUNTIME at
which it finds 95 % of the nearest, and the same M and EF_CONSTRUCTION. The library is compiled for this processor and
called in one thread; its rate is compared with the searches that a node does in a second of its CPU time. Kvrocks keeps
its graph on disk and builds it far more slowly, so that row has few vectors, of FLOAT64, and compares plain rates.
"""
import argparse
import os
import shutil
import time
from typing import Any

from common import BUILD, Figure, Problem, Report, Workspace, harness, run, start_node
from cpu_load import Command, Server, encoded
from documents import start_pair

DIMENSIONS = 768
NEAREST = 10
QUERIES = 200
BREADTHS = (10, 14, 20, 28, 40, 56, 80, 112, 160, 320)
RECALL = 0.95
Matrix = Any  # of NumPy, which only this part needs


class Points:
    def __init__(self, count: int, dtype: str) -> None:
        import numpy as np

        chance = np.random.default_rng(1)
        drawn = chance.normal(size=(count + QUERIES, 16)) @ chance.normal(size=(16, DIMENSIONS))
        drawn = (drawn + chance.normal(scale=0.5, size=drawn.shape)).astype(dtype)
        self.vectors: Matrix = drawn[QUERIES:]
        self.queries: Matrix = drawn[:QUERIES]
        distances = (self.vectors**2).sum(axis=1) - 2 * self.queries @ self.vectors.T
        self.nearest = [set(row[:NEAREST].tolist()) for row in distances.argsort(axis=1)]

    def recall(self, found: list[list[int]]) -> float:
        return sum(len(want & set(got)) for want, got in zip(self.nearest, found, strict=True)) / NEAREST / QUERIES


def create(server: Server, points: Points, breadth: int) -> None:
    options = (f"TYPE {points.vectors.dtype.name.upper()} DIM {DIMENSIONS} DISTANCE_METRIC L2 M 16 EF_CONSTRUCTION 200 "
               f"EF_RUNTIME {breadth}").split()
    server.call("FT.CREATE", "v", "ON", "HASH", "PREFIX", 1, "v:", "SCHEMA", "at", "VECTOR", "HNSW",
                len(options), *options)


def load(server: Server, points: Points) -> None:
    server.load(("HSET", f"v:{number}", "at", vector.tobytes()) for number, vector in enumerate(points.vectors))


def searches(points: Points, option: str, *more: object) -> list[Command]:
    text = f"*=>[KNN {NEAREST} @at $q{option}]"
    return [("FT.SEARCH", "v", text, *more, "PARAMS", 2, "q", one.tobytes(), "DIALECT", 2) for one in points.queries]


def found_by(port: int, commands: list[Command]) -> list[list[int]]:
    connection = harness.Connection(port, 120)
    found = []
    for command in commands:
        connection.send(encoded(command))
        raw, parts = connection.reply()
        if not parts:
            raise Problem(f"a search gets {raw!r}")
        found.append([int(harness.bulk(key)[2:]) for key, _ in parts if key.startswith(b"$")])
    return found


def rates_of(server: Server, commands: list[Command], turns: int) -> tuple[float, float]:
    """Returns the searches per second, and per second of the server's CPU time."""
    all_commands = [encoded(command) for command in commands] * turns
    began, cpu = time.monotonic(), server.cpu_seconds()
    server.send(all_commands, connections=4, pipeline=1)
    return len(all_commands) / (time.monotonic() - began), len(all_commands) / (server.cpu_seconds() - cpu)


def tuned_searches(port: int, points: Points) -> tuple[int, list[Command]]:
    for breadth in BREADTHS:
        commands = searches(points, f" EF_RUNTIME {breadth}", "NOCONTENT")
        if points.recall(found_by(port, commands)) >= RECALL:
            return breadth, commands
    raise Problem(f"Mneme does not reach a recall of {RECALL}")


def library_alone(space: Workspace, points: Points, turns: int) -> tuple[float, int, float]:
    """Returns the seconds of the build, the breadth, and the searches per second."""
    paths = [os.path.join(space.path, name) for name in ("vectors", "queries")]
    points.vectors.tofile(paths[0])
    points.queries.tofile(paths[1])
    program = os.path.join(BUILD, "tests/bench/bench_hnswlib")
    built, *lines = run([program, *map(str, (DIMENSIONS, *paths, NEAREST, *BREADTHS * turns))], 3600)[0].splitlines()
    for place, breadth in enumerate(BREADTHS):
        numbers = list(map(int, lines[place].split()[1:]))
        if points.recall([numbers[at:at + NEAREST] for at in range(0, len(numbers), NEAREST)]) >= RECALL:
            seconds = sum(float(line.split()[0]) for line in lines[place::len(BREADTHS)])
            return float(built), breadth, QUERIES * turns / seconds
    raise Problem(f"hnswlib does not reach a recall of {RECALL}")


def beside_library(report: Report, flags: argparse.Namespace) -> None:
    points = Points(int(100_000 * flags.scale), "float32")
    with Workspace() as space:
        node = start_node(space, "mneme", "--max-memory", "2GiB")
        server = Server(node.pid, node.port)
        create(server, points, BREADTHS[0])
        began = time.monotonic()
        load(server, points)
        while b"unlinked_vectors\r\n:0" not in node.connect(120).ask("FT.INFO", "v"):
            time.sleep(0.5)
        built = time.monotonic() - began
        server.settle()
        breadth, commands = tuned_searches(node.port, points)
        rate, by_cpu = rates_of(server, commands, 4 * flags.turns)
        their_build, their_breadth, their_rate = library_alone(space, points, flags.turns)
    report.add(Figure("vectors", "KNN beside hnswlib", "x hnswlib", by_cpu / their_rate, 0.7, details={
        "vectors": len(points.vectors), "ours/s": rate, "ours/CPU s": by_cpu, "theirs/s": their_rate,
        "EF_RUNTIME": f"{breadth}/{their_breadth}"}))
    report.add(Figure("vectors", "load and graph", "x hnswlib", their_build / built,
                      details={"ours s": built, "theirs s": their_build}))


def beside_kvrocks(report: Report, flags: argparse.Namespace) -> None:
    points = Points(min(int(10_000 * flags.scale), 1000), "float64")
    with Workspace() as space:
        servers, ports = start_pair(space)
        seconds = []
        for server in servers:
            create(server, points, BREADTHS[0])
            began = time.monotonic()
            load(server, points)
            seconds.append(time.monotonic() - began)
        ours = rates_of(servers[0], tuned_searches(ports[0], points)[1], flags.turns)[0]
        commands = searches(points, "", "RETURN", 1, "at")
        recall = points.recall(found_by(ports[1], commands))
        theirs = rates_of(servers[1], commands, 1)[0]
    report.add(Figure("vectors", "KNN beside Kvrocks", "x kvrocks", ours / theirs, 2, details={
        "vectors": len(points.vectors), "ours/s": ours, "theirs/s": theirs, "their recall": recall,
        "ours load s": seconds[0], "theirs load s": seconds[1]}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    beside_library(report, flags)
    if shutil.which("kvrocks"):
        beside_kvrocks(report, flags)
    else:
        report.skip("vectors", "kvrocks is not on PATH")
