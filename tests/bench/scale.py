"""Runs the large simulated clusters of scale.cc, once each. Larger ones take most of an hour: see script/scale."""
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
