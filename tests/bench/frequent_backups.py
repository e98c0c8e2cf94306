"""Measures what a frequent backup costs three nodes, and how fast some keys come back from it.

The nodes get a million SETs of random keys. Twenty times, 10,000 further SETs and a backup follow, with no other client
during the backup. The pause is their median, and the copied bytes are their mean. Then a tenth of the keys is restored
with `--replace`, which includes verifying the generation.
"""
import argparse
import json
import os
import statistics
from typing import Any

from common import MNEME, Cluster, Figure, Report, Workspace, redis_benchmark, run

ROUNDS = 20


def measure_cluster(report: Report, shards: int, keys: int) -> None:
    with Workspace() as space:
        cluster = Cluster(space, shards)
        space.wait_until("a cluster", lambda: all(shard["leader"] for shard in cluster.status()["shards"]))
        cluster.wait_for_version()
        port = cluster.ports[0]

        def tool(command: str, *words: str) -> Any:
            place = os.path.join(space.path, "backups")
            return json.loads(run([MNEME, command, place, "--node", f"127.0.0.1:{port}", "--json", *words], 600)[0])

        def add(name: str, unit: str, value: float, details: dict[str, float]) -> None:
            report.add(Figure("undo", f"{name}, shards: {shards}", unit, value, None, True, details))

        redis_benchmark(port, "set", 50, keys, 100, keys)
        whole = tool("backup", "--keep-for", "1d")["bytes"]
        rounds = []
        for _ in range(ROUNDS):
            redis_benchmark(port, "set", 10, keys // 100, 100, keys)
            rounds.append(tool("backup"))
        pauses, shares = [one["paused_ms"] for one in rounds], [100 * one["copied_bytes"] / whole for one in rounds]
        add("pause of writes", "ms", statistics.median(pauses), {"most": max(pauses)})
        add("copied by a backup", "% of the first", statistics.mean(shares), {"most": max(shares)})
        restored = tool("restore", "--match", "*7", "--replace")
        add("restoring a tenth", "s", restored["took_ms"] / 1000, {"keys": restored["restored_keys"]})


def measure(report: Report, flags: argparse.Namespace) -> None:
    for shards in (1, 16):
        measure_cluster(report, shards, int(1_000_000 * flags.scale))
