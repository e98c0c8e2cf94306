"""Runs BullMQ on three nodes and on a Valkey primary with two replicas, which syncs every write.

Producers and worker are one process of Node.js, which needs most of a core, and all servers share the other. So the
rates say little. The result compares the CPU time that the busiest server of each side takes for a job, which bounds
the rate if each server has a machine. With *2 ms*, each sync takes that much longer, as in the part `real`.
"""
import argparse
import os
import shutil
import statistics

from common import ROOT, Figure, Report, Workspace, cpu_seconds_of, run
from real_disks import USUAL, Place, start_nodes
from three_nodes import Servers, start_valkey

PROGRAM = os.path.join(ROOT, "tests", "apps", "bullmq_throughput.js")
WARM_UP_JOBS = 1000  # as in that program
JOBS = 10_000


def turn(servers: Servers, jobs: int) -> tuple[float, float]:
    """Returns the jobs per second, and the microseconds of the busiest server for one."""
    before = [cpu_seconds_of(pid) for pid in servers.pids]
    rate = float(run([PROGRAM, str(servers.port), str(jobs)])[0])
    servers.settle()
    busiest = max(cpu_seconds_of(pid) - earlier for pid, earlier in zip(servers.pids, before, strict=True))
    return rate, 1e6 * busiest / (jobs + WARM_UP_JOBS)


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not shutil.which("valkey-server"):
        report.skip("queues", "valkey-server is not on PATH")
        return
    for name, place in ("fast disk", Place(0)), (str(USUAL), USUAL):
        with Workspace() as space:
            sides = start_nodes(space, place), start_valkey(space, place.wrapper())
            turns = [[turn(servers, int(JOBS * flags.scale)) for servers in sides] for _ in range(flags.turns)]
        (our_rate, our_us), (their_rate, their_us) = (
            [statistics.median(figures) for figures in zip(*side, strict=True)] for side in zip(*turns, strict=True))
        report.add(Figure("queues", f"BullMQ, {name}", "x Valkey", their_us / our_us, details={
            "x its rate": our_rate / their_rate, "ours/s": our_rate, "ours us": our_us, "theirs us": their_us}))
