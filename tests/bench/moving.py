"""Measures imports of files, following a source, and exports, with the memory of each tool.

The RDB file has 5 million strings and goes to one node; the time includes checking it. Beside it, `redis-cli --pipe`
loads the same keys by MSET. `--follow` writes to three nodes with 16 shards, while Redis takes 20,000 writes a second
to strings, counters, hashes and one list, for 20 s. The lag is the age of a time that is written to Redis and read from
the cluster.
"""
import argparse
import os
import signal
import statistics
import subprocess
import threading
import time

from common import (MNEME, Figure, Problem, Report, Workspace, ask, die_with_parent, free_ports, run, start_node,
                    wait_for)
from cpu_load import Server, encoded
from sharding import warm_cluster
from storage import KEYS, field_of, pipe, write_load

MOST_MIB = 200
WRITES_PER_SECOND = 20_000


def start_source(space: Workspace) -> int:
    port = free_ports(1)[0]
    space.start("source", ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", space.path,
                           "--save", "", "--repl-diskless-sync-delay", "0"])
    wait_for(space, port)
    return port


def files(report: Report, flags: argparse.Namespace, space: Workspace) -> None:
    keys, patience = int(KEYS * flags.scale), 300 * max(flags.scale, 1)
    load, dump = (os.path.join(space.path, name) for name in ("load", "dump.rdb"))
    write_load(load, keys)
    source = start_source(space)
    pipe(source, [load])
    run(["redis-cli", "-p", str(source), "SHUTDOWN", "SAVE"], patience)  # leaves its memory to the node
    by_mset, by_import, by_export = [], [], []
    for turn in range(2 * flags.turns):
        with Workspace() as own:
            port = start_node(own, "mneme").port
            ask(port, "FLUSHALL")
            if turn % 2 == 0:
                by_mset.append(pipe(port, [load]))
                continue
            node = ["--node", f"127.0.0.1:{port}"]
            by_import.append(run([MNEME, "import", dump, *node], patience))
            by_export.append(run([MNEME, "export", os.path.join(own.path, "out.rdb"), *node], patience))
    ours, theirs = keys / statistics.median(one[1] for one in by_import), keys / statistics.median(by_mset)
    report.add(Figure("moving", "import of an RDB file", "x MSET", ours / theirs, 1.0,
                      details={"keys/s": ours, "by MSET": theirs}))
    report.add(Figure("moving", "export", "keys/s", keys / statistics.median(one[1] for one in by_export), None))
    for name, runs in (("import", by_import), ("export", by_export)):
        report.add(Figure("moving", f"memory of the {name}", "MiB", max(one[3] for one in runs) / 1024, MOST_MIB, True))


def write_steadily(port: int, seconds: float) -> None:
    """Every 10 ms: strings with a time to live, counters and hashes; one list; and the time."""
    source, begin = Server(0, port, 1), time.monotonic()
    for tick in range(int(100 * seconds)):
        time.sleep(max(begin + tick / 100 - time.monotonic(), 0))
        numbers = range(tick * WRITES_PER_SECOND // 400, (tick + 1) * WRITES_PER_SECOND // 400)
        commands = [encoded(one) for i in numbers for one in (
            ("SET", f"session:{i}", "v" * 100, "EX", 3600), ("INCR", f"count:{i % 9999}"),
            ("HSET", f"user:{i % 9999}", i % 7, i), ("RPUSH", "list", i))]
        source.send([*commands, encoded(("SET", "time", time.monotonic()))], 1, len(commands) + 1)


def follow(report: Report, flags: argparse.Namespace, space: Workspace) -> None:
    source, port = start_source(space), warm_cluster(space, 16).ports[0]
    ask(port, "FLUSHALL")
    with subprocess.Popen([MNEME, "import", f"redis://127.0.0.1:{source}", "--follow", "--node", f"127.0.0.1:{port}"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          preexec_fn=die_with_parent) as tool:
        def await_line(text: str) -> None:
            if not any(text in line for line in tool.stdout or ()):
                raise Problem("the import has ended")

        await_line("switch is safe")
        ask(source, "SET", "time", str(time.monotonic()))
        await_line("do not switch")
        writer = threading.Thread(target=write_steadily, args=(source, 20 * flags.scale))
        writer.start()
        target, lags = Server(0, port, 1), []
        while writer.is_alive():
            written = float(target.call("GET", "time"))
            lags.append(time.monotonic() - written)
            writer.join(0.05)
        await_line("switch is safe")
        peak = field_of(tool.pid, "status", "VmHWM") / 1024
        tool.send_signal(signal.SIGINT)
        safe_at = time.monotonic()
        await_line("cluster now")
        await_line("imported")
    report.add(Figure("moving", "--follow, longest lag", "s", max(lags), 1.0, True,
                      {"median": statistics.median(lags)}))
    report.add(Figure("moving", "last write to the switch", "s", safe_at - float(target.call("GET", "time")), 2.0,
                      True))
    report.add(Figure("moving", "letting keys expire again", "keys/s",
                      int(target.call("DBSIZE")[1:]) / (time.monotonic() - safe_at), None))
    report.add(Figure("moving", "memory of --follow", "MiB", peak, MOST_MIB, True))


def measure(report: Report, flags: argparse.Namespace) -> None:
    for part in (files, follow):
        if flags.only in part.__name__:
            with Workspace() as space:
                part(report, flags, space)
