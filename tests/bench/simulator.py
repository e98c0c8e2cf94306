"""Measures the simulator: time and memory of the default seeds, and the overhead per seed.

The seeds are the first 100 times `--scale` of `mneme sim`, on all cores. The overhead is the time of a run with one
node and one operation.
"""
import json
import statistics
import tempfile

from common import MNEME, Figure, run

# A nearly empty run, whose time is the constant overhead of a seed.
TINY = ["nodes=1", "clients=1", "operations=1", "duration=100"]


def settings(values):
    return [word for value in values for word in ("--set", value)]


def sim(seeds, *words):
    with tempfile.TemporaryDirectory() as folder:  # for the case of a seed that fails
        out, wall, cpu, peak = run([MNEME, "sim", "--seeds", f"1..{seeds}", "--keep-going", "--json", *words], 280,
                                   accept=(0, 1), cwd=folder)
    return json.loads(out.splitlines()[-1]), wall, cpu, peak


def measure(report, flags):
    seeds = max(int(100 * flags.scale), 1)
    sums, wall, _, peak = sim(seeds)
    report.add(Figure("sim", "a default seed", "CPU s", sums["cpu_s"] / seeds, details={
        "seeds": seeds, "all, s": wall, "virtual s/CPU s": sums["virtual_s"] / sums["cpu_s"]}))
    report.add(Figure("sim", "peak memory of a seed", "MiB", peak / 1024, 64, True))
    if flags.published:
        return
    count = 200
    tiny = [sim(count, "--jobs", "1", *settings(TINY)) for _ in range(flags.turns)]
    report.add(Figure("sim", "overhead per seed", "ms",
                      statistics.median(wall for _, wall, *_ in tiny) * 1000 / count, 5, True, details={
                          "of it in the run, ms": statistics.median(r["cpu_s"] for r, *_ in tiny) * 1000 / count,
                          "options": " ".join(TINY)}))
