"""Measures what large values cost beyond CPU time: the bytes that a cold command reads, and the waits of others.

A node with 128 MiB has five collections of a million elements and a string of 100 MB. The first row is the most that
the first command on one of them reads. The other rows time another client's commands while pages are loaded, evicted
and deleted. A shard applies its writes in order, so the loads of many cold writes add up.
"""
import argparse
import time
from collections.abc import Callable, Iterator

from common import Figure, Report, Workspace, free_ports, harness, run, start_node
from cpu_load import Command, Server
from storage import benchmark, field_of, longest_wait, settle
from values import CHANCE, below, digits, filling

ELEMENTS = 1_000_000
MOST_KIB = 512
MOST_MS = 20
FILL_STREAM = "for i = ARGV[1] + 1, ARGV[1] + 1000 do redis.call('xadd', KEYS[1], i .. '-0', 'f', ARGV[2]) end"

# Each is the first command on its value since the node has started.
COLD_COMMANDS: list[Command] = [
    ("HGET", "hash", "000000123456"), ("LINDEX", "list", 123_456), ("SADD", "set", "new"),
    ("ZINCRBY", "zset", 10**8, "000000123456"), ("XRANGE", "stream", 123_456, "+", "COUNT", 1),
    ("SETBIT", "string", 10**8, 1)]


def large_values(count: int) -> Iterator[Command]:
    yield from filling("HSET", "hash", count, lambda i: [f"{i:012d}", digits()])
    yield from filling("RPUSH", "list", count, lambda _: [digits()])
    yield from filling("SADD", "set", count, lambda i: [i])
    yield from filling("ZADD", "zset", count, lambda i: [below(10**9), f"{i:012d}"])
    yield from (("EVAL", FILL_STREAM, 1, "stream", first, digits()) for first in range(0, count, 1000))
    yield from (("APPEND", "string", CHANCE.randbytes(100_000)) for _ in range(0, count, 1000))


def restarted(space: Workspace, port: int, *flags: str) -> Server:
    for old in space.servers:
        settle(old)
    harness.terminate_all(space.servers, None)
    space.servers.clear()
    node = start_node(space, "mneme", *flags, port=port)
    server = Server(node.pid, port, connections=1)
    server.settle()
    return server


def bytes_read(report: Report, server: Server) -> None:
    kib = {}
    for command in COLD_COMMANDS:
        before = field_of(server.pid, "io", "rchar")
        server.call(*command)
        kib[str(command[0])] = (field_of(server.pid, "io", "rchar") - before) / 1024
    report.add(Figure("cold", "most read by a cold command", "KiB", max(kib.values()), MOST_KIB, True, kib))


def waits(report: Report, server: Server, port: int, count: int) -> None:
    def add(name: str, work: Callable[[], object]) -> None:
        def work_and_rest() -> None:
            work()
            server.settle()
        report.add(Figure("cold", f"longest wait: {name}", "ms", longest_wait(port, work_and_rest), MOST_MS, True))

    def cache_all() -> None:
        server.call("CONFIG", "SET", "maxmemory", "2gb")
        for command in ("LPOS list none", "BITCOUNT string", "SSCAN set 0 MATCH none", "ZINTERCARD 2 zset zset"):
            server.call(*command.split())
        benchmark(port, count, count // 5, "HGET", "hash", "__rand_int__")
        time.sleep(1)

    def load(clients: int, *words: str) -> None:
        run(["redis-benchmark", "-p", str(port), "-n", str(count // 50), "-r", str(count), "-c", str(clients), "-q",
             *words])

    for clients in (4, 50):
        add(f"cold HGET of {clients} clients", lambda: load(clients, "HGET", "hash", "__rand_int__"))
        add(f"cold ZADD of {clients} clients", lambda: load(clients, "ZADD", "zset", "__rand_int__", "__rand_int__"))
    add("XTRIM of a cold stream", lambda: server.call("XTRIM", "stream", "MAXLEN", count // 2))
    add("DEL of a cold stream", lambda: server.call("DEL", "stream"))
    cache_all()
    add("eviction of most pages", lambda: server.call("CONFIG", "SET", "maxmemory", "128mb"))
    cache_all()
    add("DEL of cached values", lambda: server.call("DEL", "hash", "list", "set", "zset", "string"))


def measure(report: Report, flags: argparse.Namespace) -> None:
    count = int(ELEMENTS * flags.scale)
    port, = free_ports(1)
    CHANCE.seed(0)
    with Workspace() as space:
        restarted(space, port, "--max-memory", "512MiB").load(large_values(count))
        # The kernel does not count the bytes that io_uring reads.
        bytes_read(report, restarted(space, port, "--max-memory", "128MiB", "--io", "thread"))
        waits(report, restarted(space, port, "--max-memory", "128MiB"), port, count)
