"""Compares the hit rate of eviction with Valkey's, and measures what eviction costs SET.

A client reads 100,000 keys times `--scale` with Zipf's distribution (exponent 0.9) through all three nodes, and sets
each key that it misses. `max-data` has room for about a tenth of them. Valkey gets the same requests at the same pace,
and the memory for as many keys. Its buffers take a part of that memory, so it ends with fewer keys, which favours
Mneme's hit rate. Hits count in the second half. The rate of SET is that of new keys at the bound, beside the same
cluster without one. The bound has 100 bytes for each request of a turn, whatever `--scale` is.
"""
import argparse
import itertools
import random
import shutil
import statistics
import time
from collections.abc import Sequence

from common import Cluster, Figure, Report, Workspace, ask, free_ports, harness, redis_benchmark, wait_for

BATCH = 200
VALUE = "x" * 200
ALL_KEYS = 10**9  # so nearly each SET makes a new key
BOUNDS_MB = (1.5, 5)  # The rate depends on the bound.


def name_of(key: int) -> str:
    return f"page:{key:07}"


def hit_rate(ports: Sequence[int], keys: Sequence[int], pace: list[float]) -> float:
    """In percent. `pace` has the time at which each batch begins; if it is empty, this run fills it."""
    connections = [harness.Connection(port) for port in ports]
    for connection in connections:
        connection.ask("READONLY")
    begin, hits = time.monotonic(), 0
    for nth, first in enumerate(range(0, len(keys), BATCH)):
        if nth < len(pace):
            time.sleep(max(begin + pace[nth] - time.monotonic(), 0))
        else:
            pace.append(time.monotonic() - begin)
        names, connection = list(map(name_of, keys[first:first + BATCH])), connections[nth % len(connections)]
        replies = connection.ask_all([["GET", name] for name in names])
        missed = [name for name, reply in zip(names, replies) if harness.bulk(reply) is None]
        written = set(connection.ask_all([["SET", name, VALUE] for name in missed]))
        harness.require(written <= {b"+OK\r\n"}, f"SET gets {written}")
        hits += len(names) - len(missed) if 2 * first >= len(keys) else 0
    return 200 * hits / len(keys)


def start_valkey(space: Workspace, policy: str, keys: int) -> int:
    """Returns the port of an empty server with the memory for so many keys."""
    port = free_ports(1)[0]
    space.start("valkey", ["valkey-server", "--port", str(port), "--bind", "127.0.0.1", "--save", "",
                           "--maxmemory-policy", policy])
    wait_for(space, port)
    connection = harness.Connection(port)
    for first in range(0, keys, BATCH):
        connection.ask_all([["SET", name_of(key), VALUE] for key in range(first, min(first + BATCH, keys))])
    used = ask(port, "INFO", "memory").split("used_memory:")[1].split()[0]
    connection.ask_all([["FLUSHALL"], ["CONFIG", "SET", "maxmemory", used]])
    connection.close()
    return port


def configure(port: int, policy: str, bound: int) -> None:
    reply = ask(port, "CONFIG", "SET", "maxmemory-policy", policy, "max-data", str(bound))
    harness.require(reply.startswith("+OK"), f"CONFIG SET gets {reply}")


def compare_hits(report: Report, shards: int, policy: str, count: int) -> None:
    weights = list(itertools.accumulate(rank**-0.9 for rank in range(1, count + 1)))
    keys = random.Random(1).choices(range(count), cum_weights=weights, k=6 * count)
    pace: list[float] = []
    with Workspace() as space:
        cluster = Cluster(space, shards)
        cluster.wait_for_version()
        port = cluster.ports[0]
        harness.Connection(port).ask("SET", name_of(0), VALUE)
        configure(port, policy, int(ask(port, "MEMORY", "USAGE", name_of(0))[1:]) * count // 10)
        ours = hit_rate(cluster.ports, keys, pace)
        held = int(ask(port, "DBSIZE")[1:])
        peer = start_valkey(space, policy, held)
        theirs = hit_rate([peer], keys, pace)
        report.add(Figure("eviction", f"hits, {policy}, shards: {shards}", "points above Valkey", ours - theirs, -3,
                          details={"ours %": ours, "theirs %": theirs, "ours keys": held,
                                   "theirs keys": int(ask(peer, "DBSIZE")[1:])}))


def compare_rates(report: Report, shards: int, bound_mb: float, turns: int) -> None:
    requests = int(bound_mb * 10**6) // 100
    with Workspace() as space:
        cluster = Cluster(space, shards)
        cluster.wait_for_version()
        port = cluster.ports[0]
        rates: dict[int, list[float]] = {0: [], 100 * requests: []}  # by the bound
        for _, (bound, measured) in itertools.product(range(turns), rates.items()):
            ask(port, "FLUSHALL")
            configure(port, "allkeys-lru" if bound else "noeviction", bound)
            redis_benchmark(port, "set", 50, requests, 20, ALL_KEYS)
            measured.append(redis_benchmark(port, "set", 50, requests, 1, ALL_KEYS).rate)
        free, bounded = map(statistics.median, rates.values())
        report.add(Figure("eviction", f"SET at {bound_mb:g} MB, shards: {shards}", "x without", bounded / free, 0.7,
                          details={"ours/s": bounded}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    for shards, bound_mb in itertools.product((1,) if flags.published else (1, 16), BOUNDS_MB):
        compare_rates(report, shards, bound_mb, flags.turns)
    if not shutil.which("valkey-server"):
        return report.skip("eviction", "valkey-server is not on PATH")
    caches = [(1, "allkeys-lru"), (16, "allkeys-lru"), (1, "allkeys-lfu")]
    for shards, policy in caches[:1] if flags.published else caches:
        compare_hits(report, shards, policy, int(100_000 * flags.scale))
