"""Runs large simulated clusters, once each. `script/scale 100 1000` gives one row; the largest take most of an hour.

One simulated world runs the production program on every node, with seed 1, 10 racks and 3 replicas of each shard. Each
node's client writes, reads and checks keys of its own once per second. CPU time covers the whole world.

1. **start**: all groups elect leaders, and the planner balances them.
2. **idle** and **load**: ten seconds without clients, then ten with ten operations per client and second. The
   difference in CPU time gives the cost of an operation.
3. **grow**: a tenth more nodes join and get their share of the replicas.
4. **lose**: a rack with a replica of the meta group loses power for good. After 30 s its nodes count as lost, and the
   cluster creates their replicas elsewhere.

A phase ends when no operation is pending, every shard has three voters and a leader on running nodes, and the shard map
has not changed for six seconds. Its figure is the virtual time until the last change.

Not included: founding a cluster with so many nodes, and growing from a few nodes to hundreds. Founding is for at most
64 nodes and connects all of them, so the program writes the directories that founding would leave.
"""
import argparse
import json
import os
from typing import Any

from common import BUILD, Figure, Problem, Report, run

NODES = (100, 200, 400)
SHARDS_PER_NODE = 10
MOST_SECONDS = 3600


def figure_of(name: str, result: dict[str, Any]) -> Figure:
    if not result["converged"] or result["wrong"]:
        raise Problem(f"{name}: the cluster did not converge, or a read was wrong")
    phases = {phase["name"]: phase for phase in result["phases"]}
    return Figure("scale", name, "CPU s", result["cpu_s"], details={
        "start, s": phases["start"]["virtual_s"], "grow, s": phases["grow"]["virtual_s"],
        "lose, s from the power loss": phases["lose"]["virtual_s"],
        "idle: virtual s per CPU s": phases["idle"]["virtual_s"] / phases["idle"]["cpu_s"],
        "CPU ms per operation": result["cpu_ms_per_operation"], "peak MiB": result["peak_mib"]})


def measure(report: Report, flags: argparse.Namespace) -> None:
    for nodes in NODES[:1] if flags.quick else NODES:
        shards = nodes * SHARDS_PER_NODE
        name = f"{nodes:,} nodes, {shards:,} shards"
        if flags.only in name:
            out = run([os.path.join(BUILD, "tests", "bench", "bench_scale"), str(nodes), str(shards)], MOST_SECONDS)[0]
            report.add(figure_of(name, json.loads(out)))
