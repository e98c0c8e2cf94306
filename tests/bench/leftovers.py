"""Measures what earlier work leaves behind on one default node: memory after a load, and the cost of deletions.

One node gets 360,000 SETs, 5 million values of 100 bytes by MSET, and 500,000 GETs; then `FLUSHALL`. Another has one
key left after 300,000 deletions. Its first listings take long, and cause a compaction. The result is the median of the
later ones.
"""
import argparse
import os
import shutil
import statistics
import time

from common import Figure, Report, Workspace, ask, free_ports, redis_benchmark, start_node, wait_for
from cpu_load import REST, Server, encoded
from storage import KEYS, field_of, longest_wait, pipe, start_valkey, write_load

DELETED_KEYS = 300_000


def memory_and_flush(report: Report, keys: int) -> None:
    with Workspace() as space:
        path, ports = os.path.join(space.path, "load"), free_ports(2)
        write_load(path, keys)
        pids = [start_node(space, "mneme", port=ports[0]).pid, start_valkey(space, ports[1]).pid]
        resident: dict[str, list[float]] = {"at once": [], "after a rest": []}
        for port, pid in zip(ports, pids):
            wait_for(space, port)
            redis_benchmark(port, "set", 50, 360_000, 1, keys)
            pipe(port, [path])
            redis_benchmark(port, "get", 50, 500_000, 1, keys)
            resident["at once"].append(field_of(pid, "status", "VmRSS") / 1024)
        time.sleep(REST)
        resident["after a rest"] = [field_of(pid, "status", "VmRSS") / 1024 for pid in pids]
        for name, (ours, theirs) in resident.items():
            report.add(Figure("leftovers", f"memory, {name}", "x Valkey", ours / theirs, 1.0, True,
                              {"ours MiB": ours, "theirs MiB": theirs}))

        def flush_all() -> None:
            ask(ports[0], "FLUSHALL")
            time.sleep(5)

        report.add(Figure("leftovers", "longest wait: FLUSHALL", "ms", longest_wait(ports[0], flush_all), 20, True))


def listing_after_deletions(report: Report, *command: str) -> None:
    with Workspace() as space:
        node = start_node(space, "mneme")  # with one key
        server = Server(node.pid, node.port)
        server.send([encoded(("SET", f"key:{i}", "v" * 100)) for i in range(DELETED_KEYS)])
        server.send([encoded(("DEL", f"key:{i}")) for i in range(DELETED_KEYS)])
        times = []
        for _ in range(40):
            begin = time.monotonic()
            server.call(*command)
            times.append(1000 * (time.monotonic() - begin))
            time.sleep(0.05)
        report.add(Figure("leftovers", f"{command[0]} after deletions", "ms", statistics.median(times[20:]), 1, True,
                          {"longest ms": max(times)}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    if flags.only in "deletions":
        listing_after_deletions(report, "SCAN", "0")
        listing_after_deletions(report, "RANDOMKEY")
    if not shutil.which("valkey-server"):
        report.skip("leftovers", "valkey-server is not on PATH")
    elif flags.only in "memory":
        memory_and_flush(report, KEYS // 5 if flags.quick else KEYS)
