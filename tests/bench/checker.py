"""Measures the linearizability checker with recorded, generated and very long histories, and `mneme check`.

Times cover the verdict alone, except for the transactions and the slowest history, which `mneme check` judges as a
process. Half of the generated histories are falsified. The twenty histories of etcd are not in the repository. The time
of Porcupine, a checker in Go, for them is a constant in `tests/bench/checker.py`, measured once on a similar machine.
"""
import json
import os
import re
import statistics
import tempfile

from common import BUILD, MNEME, ROOT, Figure, run
from transactions import write_histories

FOLDER = os.path.join(ROOT, "..", "shared", "histories")
PORCUPINE_MS = 601  # for the twenty Jepsen histories, without parsing; see the README beside them


def measure(report, flags):
    if flags.published:
        return measure_transactions(report, flags)
    out, *_ = run([os.path.join(BUILD, "tests", "bench", "bench_checker"), FOLDER, str(int(501 * flags.scale))], 280)
    result = json.loads(out)
    jepsen = {name: one for name, one in result["recorded"].items() if name.startswith("etcd_")}
    if jepsen:
        took = sum(one["us"] for one in jepsen.values()) / 1000
        slowest = max(jepsen, key=lambda name: jepsen[name]["us"])
        report.add(Figure("checker", "twenty Jepsen histories", "x porcupine", PORCUPINE_MS / took, 100, details={
            "ms": took, "explained, ms": sum(one["explained_us"] for one in jepsen.values()) / 1000,
            f"slowest, us ({slowest})": jepsen[slowest]["us"]}))
    else:
        report.skip("checker", "recorded histories: ../shared/histories is missing")
    for one in result["generated"]:
        report.add(Figure("checker", one["name"], "us, mean", one["mean_us"], details={
            "median": one["median_us"], "99%": one["p99_us"], "worst": one["worst_us"], "histories": one["histories"],
            "violations": one["violations"], "inconclusive": one["inconclusive"]}))
    million = result["million"]
    report.add(Figure("checker", "million operations, unique writes", "s", million["unique"]["us"] / 1e6, 1, True, details={
        "MiB": million["unique"]["peak_kib"] / 1024, "replay, s": million["replay_us"] / 1e6,
        "by search, s": million["search"]["us"] / 1e6, "MiB by search": million["search"]["peak_kib"] / 1024,
        "by frontier, s": million["frontier"]["us"] / 1e6, "MiB by frontier": million["frontier"]["peak_kib"] / 1024}))
    measure_transactions(report, flags)
    if jepsen:
        measure_command(report, flags)


def measure_transactions(report, flags):
    """Measures `mneme check` as a process on list-append histories. The figure is that of the slowest file."""
    took = {}
    with tempfile.TemporaryDirectory() as folder:
        for name, (path, exit_code) in write_histories(folder, 100_000).items():
            turns = [run([MNEME, "check", path], 60, accept=(exit_code,)) for _ in range(flags.turns)]
            took[f"{name} ({os.path.getsize(path) >> 20} MiB), s"] = statistics.median(cpu for _, _, cpu, _ in turns)
    report.add(Figure("checker", "100,000 transactions as a command", "s", max(took.values()), 2, True, details=took))


def measure_command(report, flags):
    """Measures `mneme check` as a process, including its start and the parsing of the file."""
    if not re.search(r"^  check ", run([MNEME, "--help"])[0], re.M):
        report.skip("checker", "this build has no command that checks history files")
        return
    took = {}
    for file in sorted(os.listdir(FOLDER)):
        if not file.endswith((".log", ".txt")):
            continue
        flags_for = ["--model", "register", "--format", "jepsen"] if file.endswith(".log") else \
            ["--model", "kv", "--format", "kv"]
        turns = [run([MNEME, "check", os.path.join(FOLDER, file), *flags_for], 60, accept=(0, 1)) for _ in
                 range(flags.turns)]
        took[file] = statistics.median(cpu for _, _, cpu, _ in turns) * 1000
    slowest = max(took, key=took.get)
    report.add(Figure("checker", "slowest history as a command", "ms", took[slowest], 10, True, details={
        "file": slowest, "histories": len(took), "all of them, ms": sum(took.values())}))
