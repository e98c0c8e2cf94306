"""Sends the longest requests that the limits admit to three nodes, and counts the elections that they cause.

The requests go through a follower. The nodes have 1,800 MiB each, the default on a machine of 4 GiB, and share the
cores and one disk.
"""
import argparse
import itertools
import re
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor

from common import Cluster, Figure, Report, Workspace, wait_for
from cpu_load import Server, encoded, read_replies
from storage import MIB, field_of
from values import CHANCE, digits

BUDGET = "1800mb"  # the default on a machine of 4 GiB
WORDS = 1_000_000
PUBLISHED_REQUESTS = 2  # the first ones


def requests(server: Server) -> Iterator[tuple[str, list[bytes]]]:
    yield "SET of 63 MiB", [encoded(("SET", "string", CHANCE.randbytes(63 * MIB)))]
    yield "SADD of a million", [encoded(["SADD", "set", *(f"{i:048d}" for i in range(WORDS))])]
    yield "RESTORE of that", [encoded(("RESTORE", "copy", 0, server.call("DUMP", "set")))]
    yield "ZADD of 500,000", [encoded(["ZADD", "zset", *(w for i in range(WORDS // 2) for w in (i, digits()))])]
    # With values of 100 bytes, it would exceed the limit of writes across shards.
    yield "MSET of 500,000", [encoded(["MSET", *(w for i in range(WORDS // 2) for w in (f"key:{i}", digits(80)))])]
    yield "DEL of a million", [encoded(["DEL", *(f"key:{i}" for i in range(WORDS))])]
    yield "MULTI of 300,000 SET", [*map(encoded, [
        ["MULTI"], *(("SET", f"{{tag}}{i}", digits(170)) for i in range(WORDS * 3 // 10)), ["EXEC"]])]


def terms(servers: list[Server]) -> int:
    """The sum of the terms of all groups, as the node with the highest sum knows them."""
    return max(sum(map(int, re.findall(rb"\bterm=(\d+)", one.call("INFO", "consensus")))) for one in servers)


def send(server: Server, commands: list[bytes]) -> None:
    for first in range(0, len(commands), 10_000):  # the replies to queued commands must be read
        server.sockets[0].sendall(b"".join(part := commands[first:first + 10_000]))
        read_replies(server.readers[0], len(part))


def longest_ping(server: Server, request: Future[None]) -> float:
    longest = 0.0
    while not request.done():
        begin = time.monotonic()
        server.call("PING")
        longest = max(longest, time.monotonic() - begin)
        time.sleep(0.01)
    return longest


def on_cluster(report: Report, title: str, shards: int, count: int | None = None) -> None:
    with Workspace() as space:
        nodes = Cluster(space, shards, "--max-memory", BUDGET).nodes
        for node in nodes:
            wait_for(space, node.port)
        servers = [Server(node.pid, node.port, connections=1) for node in nodes]
        space.wait_until("the new cluster version", lambda: all(
            int(one.call("CONFIG", "GET", "proto-max-bulk-len")) == 64 * MIB for one in servers))
        least = min(range(3), key=lambda at: servers[at].call("INFO", "consensus").count(b"role=leader"))
        follower = Server(nodes[least].pid, nodes[least].port, connections=1)
        before = terms(servers)
        for name, commands in itertools.islice(requests(follower), count):
            begin = time.monotonic()
            with ThreadPoolExecutor(1 + len(servers)) as pool:
                request = pool.submit(send, follower, commands)
                ping = max(pool.map(longest_ping, servers, [request] * len(servers)))
                request.result()
            seconds = time.monotonic() - begin
            report.add(Figure("long", f"{title}: {name}", "s", seconds, details={"longest PING, s": ping}))
        peak = max(field_of(node.pid, "status", "VmHWM") for node in nodes) / 1024
        report.add(Figure("long", f"{title}: all of these", "elections", terms(servers) - before, 0, True,
                          {"peak MiB": peak}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    CHANCE.seed(0)
    if flags.published:
        return on_cluster(report, "1 shard", 1, PUBLISHED_REQUESTS)
    on_cluster(report, "1 shard", 1)
    on_cluster(report, "16 shards", 16)
