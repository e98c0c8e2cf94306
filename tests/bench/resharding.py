"""Measures the pause and the rate of a job queue while three nodes change their shards.

The nodes have a million keys of 100 bytes and `--max-memory 512mb`. Thirty BullMQ workers work off a backlog while the
cluster goes from 16 shards to one, and then to eight with the rule `bull:*:`. The pause is the longest time without a
finished job. The rate during the reshard is compared with that of the five seconds before it.
"""
import argparse
import json
import os
import subprocess
import sys
import time

from common import MNEME, ROOT, Cluster, Figure, Report, Workspace, harness, redis_benchmark

sys.path.append(os.path.join(ROOT, "tests", "apps"))
from applications import Deployment  # noqa: E402
from backlog import Backlog, Case  # noqa: E402

BUDGET_MIB = 512
JOBS_AHEAD = 30_000  # the backlog that the producer keeps
SECONDS_BEFORE = 5


class BusyQueue:
    def __init__(self, cluster: Cluster, deployment: Deployment) -> None:
        self.backlog = Backlog(Case("bullmq", drain=True), cluster, deployment)  # so the jobs have no delay
        self.ordered = 0
        self.top_up(0)
        harness.wait_until(lambda: len(self.backlog.enqueued.lines()) == self.ordered, 120, "the jobs are enqueued")
        self.backlog.start_workers()

    def top_up(self, done: int) -> None:
        if self.ordered - done < JOBS_AHEAD * 2 // 3:
            self.backlog.start_producer(self.ordered, done + JOBS_AHEAD)
            self.ordered = done + JOBS_AHEAD

    def watch(self, tool: "subprocess.Popen[str] | None") -> tuple[float, float]:
        """Returns the jobs per second, and the longest time without one, until the tool has ended."""
        begin = changed_at = time.monotonic()
        first = done = len(self.backlog.done.lines())
        longest, end = 0.0, begin + SECONDS_BEFORE
        while (now := time.monotonic()) < end or now - changed_at > 0.05:
            if tool and tool.poll() is None:
                end = now + 1
            before, done = done, len(self.backlog.done.lines())
            if done > before:
                longest, changed_at = max(longest, now - changed_at), now
            harness.require(now - changed_at < 60, "the queue stands still")
            self.top_up(done)
            time.sleep(0.01)
        return (done - first) / (now - begin), longest


def measure(report: Report, flags: argparse.Namespace) -> None:
    keys = int(1_000_000 * flags.scale)
    with Workspace() as space, Deployment() as deployment:
        cluster = Cluster(space, 16, "--max-memory", f"{BUDGET_MIB}mb")
        cluster.wait_for_version()
        for _ in range(10):
            redis_benchmark(cluster.ports[0], "set", 50, keys // 10, 100, 2 * 10**9)
        queue = BusyQueue(cluster, deployment)
        for name, words in (("16 to 1", ["--shards", "1"]), ("1 to 8", ["--shards", "8", "--together", "bull:*:"])):
            queue.watch(None)
            before, _ = queue.watch(None)
            tool = harness.adopt(subprocess.Popen(
                [MNEME, "cluster", "reshard", "--node", cluster.nodes[0].address, "--json", *words],
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
            rate, pause = queue.watch(tool)
            out, errors = tool.communicate()
            harness.require(tool.returncode == 0, errors[-500:])
            peak = max(node.resident_kib(peak=True) for node in cluster.nodes) / 1024
            report.add(Figure("reshard", f"{name}: time", "s", json.loads(out)["ms"] / 1000))
            report.add(Figure("reshard", f"{name}: pause", "s", pause, 2, True))
            report.add(Figure("reshard", f"{name}: jobs meanwhile", "x before", rate / before, 0.5,
                              details={"ours/s": rate}))
            report.add(Figure("reshard", f"{name}: peak of memory", "x budget", peak / BUDGET_MIB, 1, True))
        report.add(Figure("reshard", "errors of BullMQ", "in all", queue.backlog.errors.lines().total()))
