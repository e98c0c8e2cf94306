#!/usr/bin/python3
"""Upgrades a cluster of cluster version 6 with 16 shards and reshards it to one shard, while BullMQ works and a node is
killed. Every job must be done.

usage: resharded_queue.py MNEME [--old BINARY]

BINARY is a release of cluster version 6. Without it, `mneme node --cluster-version` plays that release.
"""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "real"))
import harness  # noqa: E402
from applications import Deployment  # noqa: E402
from backlog import Backlog, Case  # noqa: E402
from harness import require, wait_until  # noqa: E402
from support import standalone  # noqa: E402

JOBS = 40_000


def test(binary, arguments):
    old, hold = (arguments[1], []) if arguments else (binary, ["--cluster-version", "6"])
    cluster = harness.Cluster(old, shards=16, flags=hold, balance=True).start(6)
    first, second, _ = cluster.nodes
    with Deployment() as deployment:
        backlog = Backlog(Case("bullmq", jobs=JOBS, kill=True), cluster, deployment)
        backlog.start_producer(0, JOBS // 20)
        wait_until(lambda: len(backlog.enqueued.lines()) == JOBS // 20, 120, "the old release has taken jobs")
        backlog.start_workers()
        for node in cluster.nodes:
            require(node.terminate(60) == 0, node.output())
            node.command = [binary, *node.command[1:len(node.command) - len(hold)]]
            node.started(60)
        cluster.wait_for_version()
        backlog.start_producer(JOBS // 20, JOBS)
        wait_until(lambda: len(backlog.enqueued.lines()) == JOBS, 300, "all jobs are enqueued")

        log = deployment.directory / "reshard"
        tool = harness.start([binary, "cluster", "reshard", "--shards", "1", "--max-pause", "10s", "--node",
                              first.address], log)
        watcher = first.connect(20)
        wait_until(lambda: b'"under_way":true' in watcher.ask("MNEME.RESHARD", "STATUS"), 90, "the reshard has begun")
        second.kill()
        second.started(60)
        require(tool.wait(300) == 0, log.read_text())
        at_switch = len(backlog.done.lines())
        print(f"{log.read_text()}{at_switch} of {JOBS} jobs were done by then")
        require(0 < at_switch < JOBS, "the queue works during the reshard")
        wait_until(lambda: len(backlog.done.lines()) == JOBS and not backlog.left(), 300, "every job is done", 0.2)
        print(f"repeated: {backlog.done.lines().total() - JOBS}; errors: {backlog.distinct_errors()}")
    wait_until(lambda: all(len(node.groups()) == 2 for node in cluster.nodes), 60, "only one shard is left")


standalone.main(test, 900)
