"""Measures JSON commands and searches on one node beside Kvrocks. Both sync every write, and have 2 GiB of memory.

All loads have 32 connections. JSON commands come from redis-benchmark, and use 1,000 documents. Queries come from
bench_requests, and return the first 10 keys with their documents. A tag has 100 documents, and so has a range; the
rates count after the index is built. `unindexed` compares a node that has this index with one that has none. Growth
compares the whole load with its first tenth, for each document.
"""
import argparse
import json
import os
import random
import shutil
from collections.abc import Callable, Iterator

from common import Figure, Load, Report, Workspace, compare, free_ports, redis_benchmark, run, start_node, wait_for
from cpu_load import Command, Server, encoded
from storage import MIB, field_of, start_kvrocks
from three_nodes import GENERATOR

DOCUMENTS = 1_000_000
MATCHES = 100
KEYS = 1000
QUERY_SECONDS = 0.75
SCHEMA = "ON JSON PREFIX 1 item: SCHEMA $.group AS group TAG $.rank AS rank NUMERIC"


def start_pair(space: Workspace) -> tuple[list[Server], list[int]]:
    ports = free_ports(2)
    processes = [start_node(space, "mneme", "--max-memory", "2GiB", port=ports[0]),
                 start_kvrocks(space, ports[1], 2048 * MIB)]
    wait_for(space, ports[1])
    return [Server(process.pid, port) for process, port in zip(processes, ports, strict=True)], ports


def document_of(size: int) -> str:
    chance = random.Random(size)
    events = [{"id": number, "kind": "click", "page": chance.randbytes(30).hex()} for number in range(size // 100)]
    return json.dumps({"user": {"name": "Ann", "visits": 0}, "events": events})


def repeating(port: int, requests: int, words: list[str]) -> Callable[[float], Load]:
    def load(share: float) -> Load:
        out, wall, cpu, _ = run(["redis-benchmark", "-p", str(port), "-c", "32", "-n", str(int(requests * share)),
                                 "-r", str(KEYS), "--csv", *words])
        rate, _, _, p50, _, p99, _ = map(float, out.splitlines()[-1].replace('"', "").split(",")[-7:])
        return Load(rate, p50 * 1000, p99 * 1000, cpu / wall)

    return load


def measure_paths(report: Report, flags: argparse.Namespace) -> None:
    for name, size, requests in (("1 kB", 1000, 10_000), ("100 kB", 100_000, 600)):
        with Workspace() as space:
            servers, ports = start_pair(space)
            document = document_of(size)
            for server in servers:
                server.load(("JSON.SET", f"doc:{key:012}", "$", document) for key in range(KEYS))
                server.settle()
            for words in (["JSON.GET", "doc:__rand_int__", "$.events[5].page"],
                          ["JSON.SET", "doc:__rand_int__", "$.user.name", '"__rand_int__"']):
                ours, theirs = repeating(ports[0], 20_000, words), repeating(ports[1], requests, words)
                compare(report, "documents", f"{words[0]} of a path, {name}", 2, ours, theirs, flags.turns, "kvrocks")


def measure_one_field(report: Report) -> None:
    with Workspace() as space:
        node = start_node(space, "mneme")
        server = Server(node.pid, node.port)
        spent = []
        for size in (1000, 1_000_000):
            server.call("JSON.SET", "doc", "$", document_of(size))
            server.settle()
            began = server.cpu_seconds()
            server.send([encoded(("JSON.SET", "doc", f"$.events[{turn * 7 % (size // 100)}].id", turn))
                         for turn in range(20_000)])
            server.settle()
            spent.append((server.cpu_seconds() - began) / 20_000 * 1e6)
        report.add(Figure("documents", "CPU time to change one field of 1 MB", "x 1 kB", spent[1] / spent[0],
                          details={"1 MB us": spent[1], "1 kB us": spent[0]}))


def items(numbers: range, total: int) -> Iterator[Command]:
    for number in numbers:
        item = {"group": f"g{number % (total // MATCHES)}", "rank": number * 7919 % total, "name": f"item {number}"}
        yield "JSON.SET", f"item:{number}", "$", json.dumps(item)


def querying(port: int, path: str) -> Callable[[float], Load]:
    def load(share: float) -> Load:
        out, wall, cpu, _ = run([GENERATOR, str(port), path, str(QUERY_SECONDS * share)])
        result = json.loads(out)
        return Load(result["rate"], result["p50_ms"] * 1000, result["p99_ms"] * 1000, cpu / wall)

    return load


def fill(server: Server, numbers: range, total: int) -> tuple[float, float]:
    """Returns the CPU seconds and the resident MiB so far."""
    for first in range(0, len(numbers), 10_000):
        server.send([encoded(item) for item in items(numbers[first:first + 10_000], total)])
    server.call("FT.SEARCH", "items", "@group:{g1}")
    server.settle()
    return server.cpu_seconds(), field_of(server.pid, "status", "VmRSS") / 1024


def measure_queries(report: Report, flags: argparse.Namespace) -> None:
    total = int(DOCUMENTS * flags.scale)
    chance = random.Random(1)
    report.add(Figure("documents", "indexed", "documents", total))

    def by_tag() -> Command:
        return "FT.SEARCH", "items", f"@group:{{g{chance.randrange(total // MATCHES)}}}", "LIMIT", 0, 10

    def by_range() -> Command:
        least = chance.randrange(total - MATCHES)
        return "FT.SEARCH", "items", f"@rank:[{least} {least + MATCHES - 1}]", "LIMIT", 0, 10

    with Workspace() as space:
        servers, ports = start_pair(space)
        servers[0].call("FT.CREATE", "items", *SCHEMA.split())
        servers[1].call("FT.CREATE", "items", *SCHEMA.replace("$.group AS ", "").replace("$.rank AS ", "").split())
        tenth, whole = fill(servers[0], range(total // 10), total), fill(servers[0], range(total // 10, total), total)
        for name, unit, part, everything in zip(("CPU time", "memory"), ("s", "MiB"), tenth, whole, strict=True):
            report.add(Figure("documents", f"{name} at ten times the documents", "x tenfold", everything / part / 10, 1,
                              True, {f"tenth {unit}": part, f"all {unit}": everything}))
        fill(servers[1], range(total), total)
        for name, query in (("tag", by_tag), ("range", by_range)):
            path = os.path.join(space.path, name)
            with open(path, "w") as file:
                file.writelines("\t".join(map(str, query())) + "\n" for _ in range(100_000))
            compare(report, "documents", f"{name} query", 2, querying(ports[0], path), querying(ports[1], path),
                    flags.turns, "kvrocks")


def measure_unindexed(report: Report, flags: argparse.Namespace) -> None:
    with Workspace() as space:
        nodes = [start_node(space, name) for name in ("indexed", "plain")]
        servers = [Server(node.pid, node.port) for node in nodes]
        servers[0].call("FT.CREATE", "items", *SCHEMA.split())
        for server in servers:
            server.load(items(range(10_000), 10_000))

        def setting(port: int) -> Callable[[float], Load]:
            return lambda share: redis_benchmark(port, "set", 50, int(400_000 * share), 16, 10_000)

        compare(report, "documents", "unindexed SET in pipelines", 1, setting(nodes[0].port), setting(nodes[1].port),
                2 * flags.turns, "no index")


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not shutil.which("kvrocks"):
        report.skip("documents", "kvrocks is not on PATH")
        return
    measure_paths(report, flags)
    measure_one_field(report)
    measure_queries(report, flags)
    if not flags.published:
        measure_unindexed(report, flags)
