"""Counts what three real nodes do together for one request of the part `three`. Needs Valgrind, and perf as root.

Counts vary much less than times. Instructions and allocations are those under Valgrind, where batches are a little
different; the others are of a run at full speed. `tests/golden/request_costs.txt` has the exact entries, syncs and
messages in the simulator, so a change of cost shows in a diff.
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from common import BUILD, Cluster, Figure, Problem, Report, Workspace, run
from three_nodes import GENERATOR, TARGETS, Servers, load_names, shards_text

Counts = dict[str, float]


def gathered_at_first_node(cluster: Cluster, shards: int) -> Servers:
    """Gives the first node all leaderships, as the cluster itself would after some seconds."""
    cluster.wait_for_version(4)
    for group in range(2, shards + 2):
        if cluster.leader(120, group).id != 1:
            cluster.operate("transfer", str(group), "1")
    return Servers(cluster.ports[0], [node.pid for node in cluster.nodes])


def count_natively(shards: int, loads: Sequence[str], seconds: float) -> Iterator[Counts]:
    with Workspace() as space:
        copies, calls = Path(space.path, "copies"), Path(space.path, "calls")
        copies.write_bytes(bytes(8))
        preload = ["env", f"COPY_COUNTER={copies}", f"LD_PRELOAD={BUILD}/tests/bench/libbench_copies.so"]
        cluster = Cluster(space, shards, wrapper=lambda _: preload)
        servers = gathered_at_first_node(cluster, shards)

        def totals() -> Counts:
            infos = [node.info("everything") for node in cluster.nodes]
            written = [re.findall(r"^write_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text(), re.M)[0]
                       for pid in servers.pids]
            return {"entries": int(infos[0]["committed_entries"]), "syncs": sum(int(one["wal_syncs"]) for one in infos),
                    "copied kB": int.from_bytes(copies.read_bytes(), sys.byteorder) / 1000,
                    "disk kB": sum(map(int, written)) / 1000}

        for load in loads:
            servers.prepare(load)
            servers.turn(load, seconds / 4)
            before = totals()
            out, *_ = run(["perf", "stat", "-x,", "-o", str(calls), "-e", "raw_syscalls:sys_enter", "-p",
                           ",".join(map(str, servers.pids)), "--", GENERATOR, str(servers.port), load, str(seconds)])
            counts = {name: total - before[name] for name, total in totals().items()}
            counts["system calls"] = int(re.findall(r"^(\d+),", calls.read_text(), re.M)[0])
            requests = int(re.findall(r'"requests": (\d+)', out)[0])
            yield {name: count / requests for name, count in counts.items()}


def count_in_valgrind(shards: int, loads: Sequence[str], seconds: float) -> Iterator[Counts]:
    with Workspace() as space:
        valgrind = ["valgrind", "--tool=callgrind", "--fair-sched=yes", "--trace-children=yes", "--compress-strings=no"]
        patient = ["--election-timeout", "5000", "--heartbeat", "1000", "--request-timeout", "30000"]
        cluster = Cluster(space, shards, "--io", "blocking", *patient,
                          wrapper=lambda node: [*valgrind, f"--callgrind-out-file={space.path}/profile{node}"])
        servers = gathered_at_first_node(cluster, shards)

        def tell(command: str) -> None:
            for pid in servers.pids:
                subprocess.run(["vgdb", f"--pid={pid}", command], check=True, capture_output=True)

        for number, load in enumerate(loads, 1):
            servers.prepare(load)
            servers.turn(load, seconds)  # Valgrind translates the code at its first use
            tell("zero")
            requests = servers.turn(load, seconds).requests
            tell("dump")
            text = "".join(path.read_text() for path in Path(space.path).glob(f"profile?.{number}"))
            patterns = {"instructions": r"^totals: (\d+)", "allocations": r"^cfn=operator new\(.*\ncalls=(\d+)"}
            yield {name: sum(map(int, re.findall(one, text, re.M))) / requests for name, one in patterns.items()}


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not (shutil.which("valgrind") and shutil.which("perf") and os.geteuid() == 0):
        raise Problem("this part needs valgrind, and perf with the rights of root")
    loads = load_names(flags.only)
    for shards in TARGETS:
        native = list(count_natively(shards, loads, flags.scale))
        for slow, fast, load in zip(count_in_valgrind(shards, loads, flags.scale), native, loads):
            report.add(Figure("counts", f"{load}, {shards_text(shards)}", "instructions", slow.pop("instructions"),
                              details={**fast, **slow}))
