"""Runs each command of `mneme` on a usual input and on one of ten times that size.

The result is the factor by which the time grows, so 10 is linear, and a command that hardly depends on its input has 1.
The store's tools get 100,000 keys of 100 bytes on one node, and `check` gets 10,000 transactions. `test` runs 20 seeds
of a shell that starts 20 programs. `sim` and `replay` have a calm cluster with 1,000 operations. `shrink` and `explain`
get a test that fails after such a shell's work, if its threads race.
"""
import argparse
import os
import time
from collections.abc import Iterator

from common import MNEME, ROOT, Figure, Report, Workspace, ask, run, start_node
from storage import pipe, write_load
from transactions import write_histories

MAX_GROWTH = 15
Times = Iterator[tuple[str, float]]  # of each command, in seconds


def seconds_of(space: Workspace, *words: object, accept: tuple[int, ...] = (0,)) -> float:
    variables = {**os.environ, "XDG_STATE_HOME": space.path}
    return float(run([MNEME, *map(str, words)], accept=accept, cwd=space.path, env=variables)[1])


def of_store(space: Workspace, scale: int) -> Times:
    node = start_node(space, "node")
    at = ("--node", node.address)
    write_load(load := os.path.join(space.path, "load"), 100_000 * scale)
    pipe(node.port, [load])
    yield "status", seconds_of(space, "status", *at)
    yield "client, KEYS", seconds_of(space, "client", *at, "KEYS", "*")
    yield "backup", seconds_of(space, "backup", "copy", *at)
    yield "verify, a backup", seconds_of(space, "verify", "copy")
    yield "export", seconds_of(space, "export", "dump.rdb", *at)
    for tool, source in ("restore", "copy"), ("import", "dump.rdb"):
        ask(node.port, "FLUSHALL")
        yield tool, seconds_of(space, tool, source, *at)
    yield "cluster reshard", seconds_of(space, "cluster", "reshard", "--shards", 4, *at)
    node.kill()
    yield "verify, a node", seconds_of(space, "verify", node.data)
    yield "inspect wal", seconds_of(space, "inspect", "wal", os.path.join(node.data, "wal"))
    begun = time.monotonic()
    start_node(space, "node", port=node.port)
    yield "node, until a write after a kill", time.monotonic() - begun


def of_harness(space: Workspace, scale: int) -> Times:
    histories = write_histories(space.path, 10_000 * scale).values()
    yield "check", max(seconds_of(space, "check", path, accept=(code,)) for path, code in histories)
    size = ("--set", f"operations={1000 * scale}")
    yield "sim", seconds_of(space, "sim", "calm", "--seeds", "1..10", "-j", 1, *size)
    yield "replay --trace", seconds_of(space, "replay", 1, "--scenario", "calm", "--trace", *size)

    work = f"for n in $(seq {20 * scale}); do /bin/true; done"
    yield "test", seconds_of(space, "test", "--seeds", "1..20", "-j", 1, "--", "sh", "-c", work)
    run(["g++", "-std=c++23", "-g", "-O1", "-pthread", f"{ROOT}/tests/guest/flaky.cc", "-o", f"{space.path}/flaky"])
    seconds_of(space, "test", "--out", "found", "--", "sh", "-c", f"{work}; ./flaky update", accept=(1,))
    case = next(entry.path for entry in os.scandir(f"{space.path}/found") if entry.name.endswith(".case"))
    yield "explain", seconds_of(space, "explain", case, "--html", "page.html", accept=(1,))
    yield "shrink", seconds_of(space, "shrink", case, accept=(0, 1))


def measure(report: Report, flags: argparse.Namespace) -> None:
    for commands in of_store, of_harness:
        if flags.only not in commands.__name__:
            continue
        times = []
        for scale in 1, 10:
            with Workspace() as space:
                times.append(dict(commands(space, scale)))
        for name, usual in times[0].items():
            report.add(Figure("tools", name, "x at ten times", times[1][name] / usual, MAX_GROWTH, at_most=True,
                              details={"usual s": usual, "ten times s": times[1][name]}))
