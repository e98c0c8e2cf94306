"""Measures a Compose file: a seed beside a native run, and the work to find and explain its planted bug.

`tests/bench/stack` has PostgreSQL, Redis, a service in Python with a planted bug, and a test that sends requests for 20
s. The first row compares CPU times: of a seed that finds the disks of the first start, and of the same programs outside
the simulator, with their first start. The other rows use default faults and flags.
"""
import argparse
import glob
import json
import os
import resource
import shutil
import statistics
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from common import MNEME, ROOT, Figure, Problem, Report, die_with_parent, free_ports, run

STACK = Path(ROOT, "tests/bench/stack")
PACKAGES = ["postgresql", "redis-server", "python3-psycopg2", "python3-redis", "dash", "coreutils"]
FAULTS = "kills power_losses stops pauses slow_cpus partitions one_way_blocks clogs slow_links".split()


def cpu_of_children() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def native_seconds() -> float:
    """Returns the CPU time of the same programs on this machine, with the first start."""
    database, cache, wallet = free_ports(3)
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(STACK, folder, dirs_exist_ok=True)
        user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL refuses root
        if user:
            shutil.chown(folder, user)
        variables = {"PATH": "/usr/bin:/bin", "PGDATA": f"{folder}/data", "LISTEN": "127.0.0.1", "PGHOST": "127.0.0.1",
                     "PGPORT": str(database), "CACHE": f"redis://127.0.0.1:{cache}", "WALLET": f"127.0.0.1:{wallet}"}
        before = cpu_of_children()
        servers = [subprocess.Popen(line.split(), cwd=folder, env=variables, user=user, preexec_fn=die_with_parent,
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                   for line in ("sh database.sh", f"redis-server --bind 127.0.0.1 --port {cache}", "python3 wallet.py")]
        try:
            run(glob.glob(f"{folder}/checks/main/*"), 120, env=variables)
        finally:
            for server in reversed(servers):  # PostgreSQL waits for its clients
                server.terminate()
                server.wait(30)
        return cpu_of_children() - before


def measure(report: Report, flags: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory() as folder:
        def mneme(*words: str) -> tuple[Any, float]:
            out, _, cpu, _ = run([MNEME, *words, "--json"], 1200, accept=(0, 1), cwd=folder,
                                 env=os.environ | {"MNEME_IMAGES": folder, "XDG_CACHE_HOME": folder})
            return json.loads(out), cpu

        try:
            run([f"{ROOT}/script/image", "wallet", f"{folder}/wallet.tar", *PACKAGES])
        except Problem as problem:
            return report.skip("stack", str(problem))
        sim = ("sim", f"{STACK}/compose.yaml")
        calm = [mneme(*sim, "--seed", str(seed), "--set", *(f"{fault}=0" for fault in FAULTS))
                for seed in range(1, flags.turns + 2)]
        if any(result["failures"] for result, _ in calm):
            raise Problem("the stack fails without faults")
        ours, theirs = statistics.mean(cpu for _, cpu in calm[1:]), native_seconds()
        report.add(Figure("stack", "a further seed without faults", "x native", ours / theirs, 1.2, True,
                          {"ours s": ours, "theirs s": theirs}))
        found, cpu = mneme(*sim, "--seeds", "1..100")
        if not found["failures"] or "the balance is" not in (failure := found["failures"][0])["summary"]:
            raise Problem("100 seeds have not found the planted bug, or another failure came first")
        report.add(Figure("stack", "finding the planted bug", "CPU s", cpu, 300, True, {"seeds": failure["seed"]}))
        story, cpu = mneme("explain", failure["case"])
        report.add(Figure("stack", "explaining it", "CPU s", cpu, 600, True))
        report.add(Figure("stack", f"what is left of {story['from']['faults']} faults", "", story["faults"], 3, True))
