"""Measures the CPU time of commands on large values: cached, beside Valkey; and with 128 MiB, beside Kvrocks.

A figure is the CPU time of all threads of a server for one command in pipelines of 16, so less is better. Values are
random hexadecimal digits, and files stay in the page cache of the operating system. The bitmap of `BITCOUNT` does not
change, so its chunks remember their counts; a first count takes longer than Valkey's.
"""
import argparse
import random
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from common import Figure, Report, Workspace, free_ports, start_node, wait_for
from cpu_load import PIPELINE, REST, Command, Server, compare_cpu
from storage import MIB, start_kvrocks, start_valkey

CHANCE = random.Random()
MEMBERS = 900_000
SHORT_TURNS = 8  # for each of --turns


def below(bound: int) -> int:
    return CHANCE.randrange(bound)


def digits(size: int = 100) -> bytes:
    return CHANCE.randbytes(size // 2).hex().encode()


def filling(name: str, key: str, count: int, words: Callable[[int], Command]) -> Iterator[Command]:
    for first in range(0, count, 500):
        yield [name, key, *(word for i in range(first, min(first + 500, count)) for word in words(i))]


def cached_values() -> Iterator[Command]:
    yield "SET", "bitmap", CHANCE.randbytes(4_000_000)
    yield "SET", "log", digits(1_000_000)
    for number in range(32):
        yield from filling("RPUSH", f"list{number}.0", 50_000, lambda i: [i])
    yield from filling("PFADD", "sketch", 100_000, lambda i: [i])
    yield from filling("SADD", "set0", 20_000, lambda i: [f"member{i}"])
    yield from filling("SADD", "set1", 20_000, lambda i: [f"member{i + 10_000}"])
    for first in range(0, 200_000, 500):
        yield ["MSET", *(word for i in range(first, first + 500) for word in (f"key:{i}", digits()))]


def place() -> list[str]:
    return [f"{CHANCE.uniform(5, 15):.5f}", f"{CHANCE.uniform(47, 55):.5f}"]


def newer_values() -> Iterator[Command]:
    """For the commands that Redis 7.0 lacks, and for places and functions."""
    yield from (("HSETEX", f"user:{i}", "EX", 9999, "FIELDS", 3, "a", digits(20), "b", digits(20), "c", digits(20))
                for i in range(20_000))
    yield from filling("HSET", "tokens", 200_000, lambda i: [f"t{i}", digits(20)])
    yield from (("HEXPIRE", "tokens", 9999 + i, "FIELDS", 100, *(f"t{i + n}" for n in range(100)))
                for i in range(0, 200_000, 100))
    yield from filling("GEOADD", "places", 100_000, lambda i: [*place(), f"p{i}"])
    yield from (("SET", f"lock:{i}", "owner") for i in range(20_000))
    add = "server.register_function('add', function(k) return server.call('incr', k[1]) end)"
    yield "FUNCTION", "LOAD", "#!lua name=a\n" + add


def of_user(name: str, *words: object) -> Callable[[int], Command]:
    return lambda _: (name, f"user:{below(20_000)}", *words)


def of_token(name: str, *options: object, value: Sequence[str] = ()) -> Callable[[int], Command]:
    return lambda _: (name, "tokens", *options, "FIELDS", 1, f"t{below(200_000)}", *value)


def hashes() -> Iterator[Command]:
    for number in range(100):
        yield from filling("HSET", f"hash{number}", 20_000, lambda i: [f"field{i}", digits()])


def lists() -> Iterator[Command]:
    for number in range(1000):
        yield from filling("RPUSH", f"list{number}", 2000, lambda _: [digits()])


def backlog() -> Iterator[Command]:
    return filling("RPUSH", "backlog", 2_000_000, lambda _: [digits()])


def sorted_sets() -> Iterator[Command]:
    for number in range(3):
        yield from filling("ZADD", f"sorted{number}", MEMBERS, lambda i: [below(10**9), f"member{i}"])


@dataclass
class Row:
    name: str
    target: float
    data: Callable[[], Iterator[Command]]
    command: Callable[[int], Command]
    count: int = 8192  # in one turn
    peer_count: int = 0  # if the peer takes far longer


def rename(i: int) -> Command:
    return "RENAME", *(f"list{i // PIPELINE % 32}.{side % 2}" for side in (i, i + 1))


ROWS = [
    Row("SETBIT, 4 MB", 1.5, cached_values, lambda _: ("SETBIT", "bitmap", below(32_000_000), below(2))),
    Row("EXPIRE, 4 MB", 1.5, cached_values, lambda i: ("EXPIRE", "bitmap", 100_000 + i)),
    Row("BITCOUNT, 4 MB", 1.5, cached_values, lambda _: ("BITCOUNT", "bitmap"), 128),
    Row("APPEND to 1 MB", 1.5, cached_values, lambda _: ("APPEND", "log", digits(20)), 4096),
    Row("RENAME, list of 50,000", 2, cached_values, rename),
    Row("PFCOUNT, dense", 1.5, cached_values, lambda _: ("PFCOUNT", "sketch")),
    Row("SCAN COUNT 100", 3, cached_values, lambda _: ("SCAN", 0, "COUNT", 100), 512),
    Row("RANDOMKEY", 3, cached_values, lambda _: ("RANDOMKEY",), 2048),
    Row("SUNIONSTORE, 2 x 20,000", 2, cached_values, lambda _: ("SUNIONSTORE", "union", "set0", "set1"), 4),
    Row("INFO", 2, cached_values, lambda _: ("INFO",), 512),
    Row("HSETEX, 3 fields", 1.5, newer_values, of_user("HSETEX", "EX", 9999, "FIELDS", 1, "a", "x" * 20)),
    Row("HEXPIRE, 3 fields", 1.5, newer_values, of_user("HEXPIRE", 9999, "FIELDS", 1, "b")),
    Row("HTTL, 3 fields", 1.5, newer_values, of_user("HTTL", "FIELDS", 1, "b")),
    Row("HSETEX, 200,000 fields", 1.5, newer_values, of_token("HSETEX", "EX", 999_999, value=["x" * 20])),
    Row("HGETEX, 200,000 fields", 1.5, newer_values, of_token("HGETEX", "EX", 999_999)),
    Row("HTTL, 200,000 fields", 1.5, newer_values, of_token("HTTL")),
    Row("HGETDEL, 200,000 fields", 1.5, newer_values, of_token("HGETDEL"), 2048),
    Row("MSETEX, 2 keys", 1.5, newer_values,
        lambda i: ("MSETEX", 2, f"a{i % 9999}", "v", f"b{i % 9999}", "v", "EX", 999)),
    Row("SET IFEQ", 1.5, newer_values, lambda _: ("SET", f"lock:{below(20_000)}", "owner", "IFEQ", "owner")),
    Row("DELIFEQ after SET", 1.5, newer_values, lambda i: ("DELIFEQ" if i % 2 else "SET", f"held:{i // 2}", "owner")),
    Row("GEOADD, 100,000", 1.5, newer_values, lambda _: ("GEOADD", "places", *place(), f"p{below(100_000)}")),
    Row("GEODIST", 1.5, newer_values, lambda _: ("GEODIST", "places", f"p{below(100_000)}", f"p{below(100_000)}")),
    Row("GEOSEARCH, 10 km", 1.5, newer_values,
        lambda _: ("GEOSEARCH", "places", "FROMLONLAT", *place(), "BYRADIUS", 10, "km", "ASC"), 1024),
    Row("FCALL", 1.5, newer_values, lambda _: ("FCALL", "add", 1, f"count:{below(20_000)}"), 4096),
    Row("HGET, 100 hashes", 2, hashes, lambda _: ("HGET", f"hash{below(100)}", f"field{below(20_000)}")),
    Row("HSET, 100 hashes", 1.5, hashes, lambda _: ("HSET", f"hash{below(100)}", f"field{below(20_000)}", digits())),
    Row("RPUSH, 1,000 lists", 1, lists, lambda _: ("RPUSH", f"list{below(1000)}", digits())),
    Row("LPOP, backlog of 200 MB", 0.5, backlog, lambda _: ("LPOP", "backlog"), 16_384, 512),
    Row("ZSCORE, 3 x 900,000", 2, sorted_sets, lambda i: ("ZSCORE", f"sorted{i % 3}", f"member{below(MEMBERS)}")),
    Row("ZRANK, 3 x 900,000", 0.1, sorted_sets, lambda i: ("ZRANK", f"sorted{i % 3}", f"member{below(MEMBERS)}"),
        4096, 1),
]


# The commands that have been slowest beside Valkey, and some common ones.
PUBLISHED = ("SETBIT, 4 MB", "BITCOUNT, 4 MB", "APPEND to 1 MB", "SCAN COUNT 100", "RANDOMKEY",
             "HSETEX, 200,000 fields", "FCALL")


def start_pair(space: Workspace, is_cached: bool) -> list[Server]:
    """Returns Mneme and its peer."""
    ports = free_ports(2)
    processes = [start_node(space, "mneme", *([] if is_cached else ["--max-memory", "128MiB"]), port=ports[0]),
                 start_valkey(space, ports[1]) if is_cached else start_kvrocks(space, ports[1], 128 * MIB)]
    wait_for(space, ports[1])
    return [Server(process.pid, port) for process, port in zip(processes, ports)]


def compare(row: Row, servers: list[Server], peer: str, flags: argparse.Namespace) -> Figure:
    CHANCE.seed(row.name)
    times = compare_cpu(servers, row.command, (row.count, row.peer_count or row.count), SHORT_TURNS * flags.turns,
                        rest=REST)
    return Figure("values", row.name, f"x {peer}", times.ratio(), row.target, at_most=True, details=times.details())


def measure(report: Report, flags: argparse.Namespace) -> None:
    rows = [row for row in ROWS if flags.only in row.name and (row.name in PUBLISHED or not flags.published)]
    for data in dict.fromkeys(row.data for row in rows):
        is_cached = data in (cached_values, newer_values)
        peer, program = ("Valkey", "valkey-server") if is_cached else ("Kvrocks", "kvrocks")
        if not shutil.which(program):
            report.skip("values", f"{data.__name__.replace('_', ' ')}: {program} is not on PATH")
            continue
        with Workspace() as space:
            servers = start_pair(space, is_cached)
            for server in servers:
                CHANCE.seed(0)
                server.load(data())
            time.sleep(REST)
            for row in rows:
                if row.data is data:
                    report.add(compare(row, servers, peer, flags))
