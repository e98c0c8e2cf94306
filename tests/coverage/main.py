"""Runs the seeds of a sweep, and reports which lines and branches of core they reach. See docs/internals/DETECTION.md.

Exit code 1: a seed did not pass, a figure is below --at-least, or --probes or --max-mib are not met.
"""
import argparse
import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import counts
import page
import text
from reach import Reach

sys.path.append(str(counts.ROOT / "tests/sim"))
import sweep  # noqa: E402

BUILD = counts.ROOT / "build/coverage"
PROGRESS_SECONDS = 10


def arguments():
    parser = argparse.ArgumentParser("script/coverage", description=__doc__)
    add = parser.add_argument
    add("--total", type=int, default=1000, metavar="SEEDS", help="in all scenarios together (default 1000)")
    add("--first", type=int, default=1, metavar="SEED", help="the first seed (default 1)")
    add("--scenarios", default="", metavar="A,B", help="default: all of the simulated store")
    add("--set", nargs="+", action="extend", default=[], metavar="NAME=VALUE", help="fixes options, as in mneme sim")
    add("--under", nargs="+", default=[], metavar="PATH", help="report only these parts of core, and print their gaps")
    add("--portion", type=int, default=5, metavar="SEEDS",
        help="so many seeds are counted together (default 5); 1 is slower, and calls no branch rare that is not")
    add("--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N", help="default: one per core")
    add("--at-least", type=float, nargs=2, default=[0, 0], metavar=("LINES", "BRANCHES"), help="in percent")
    add("--probes", metavar="FILE", help="judge the probes of this file, as script/sweep does")
    add("--max-mib", type=float, metavar="MIB", help="each run of the first scenario must take less memory")
    add("--mneme", type=Path, default=BUILD / "mneme", metavar="FILE", help="a build of the preset `coverage`")
    add("--out", type=Path, default=BUILD / "report", metavar="DIR", help="for report.txt, report.html and cases")
    add("--json", action="store_true", help="print one JSON object on stdout and nothing else")
    flags = parser.parse_args()
    if min(flags.total, flags.portion, flags.jobs) < 1:
        parser.error("--total, --portion and --jobs must be at least 1")
    for path in flags.under:
        if not path.startswith("core") or not any(counts.ROOT.glob(path + "*")):
            parser.error(f"--under: '{path}' is no part of core; write it as in core/wal")
    return flags


def portions_of(flags):
    """Yields (scenario, seeds), the same runs as script/sweep."""
    names = flags.scenarios.split(",") if flags.scenarios else sweep.names_of_scenarios(flags.mneme)
    first = flags.first
    for done in range(0, flags.total, sweep.ROUND):
        for name, count in zip(names, sweep.seeds_of(names, min(sweep.ROUND, flags.total - done))):
            seeds, first = range(first, first + count), first + count
            yield from ((name, seeds[at:at + flags.portion]) for at in range(0, count, flags.portion))


def simulate(flags, scratch, name, seeds):
    """Leaves a profile in `scratch`. Returns the result of mneme sim, and the branches."""
    raw = scratch / str(seeds[0])
    settings = ["kind=cluster"] * (name == "kv") + flags.set  # the other kinds are scenarios, too
    done = subprocess.run([flags.mneme, "sim", name, "--seeds", f"{seeds[0]}..{seeds[-1]}", "--jobs", "1", "--json",
                           "--keep-going", "--out", flags.out / "cases", *(f"--set={one}" for one in settings)],
                          capture_output=True, text=True, env={**os.environ, "LLVM_PROFILE_FILE": f"{raw}/%m"})
    if not done.stdout or not raw.exists():
        sys.exit(done.stderr.strip() or f"coverage: {flags.mneme} counts nothing; run script/build coverage")
    profile = counts.merge(raw.iterdir(), raw.with_suffix(".profile"))
    shutil.rmtree(raw)
    return json.loads(done.stdout), counts.branches_in(flags.mneme, profile)


def measure(flags, scratch):
    """Returns the reach, its growth from portion to portion, and sentences about what has failed."""
    def chosen(places):
        return {place: int(hit) for place, hit in places.items() if place.file.startswith(tuple(flags.under) or "")}

    portions, branches, growth, failures = list(portions_of(flags)), Counter(), [], []
    total, seeds, cpu, told = sum(len(one) for _, one in portions), 0, 0.0, time.monotonic()
    probes = Counter()
    with ThreadPoolExecutor(flags.jobs) as pool:
        results = pool.map(lambda one: simulate(flags, scratch, *one), portions)
        for (name, ran), (result, taken) in zip(portions, results):
            branches.update(chosen(taken))
            probes.update(result["sometimes"])
            seeds, cpu = seeds + result["seeds"], cpu + result["cpu_s"]
            growth.append({"seeds": seeds, "cpu_s": round(cpu, 2), "branches": len(+branches)})
            failures += [f"{name} seed {one['seed']}: {one['property']}: {one['summary']}"
                         for one in result["failures"]]
            failures += [f"{name} seed {seed} is inconclusive" for seed in result["inconclusive_seeds"]]
            peak = result["peak_rss_mib"]  # below 1 if the memory was not measured
            if flags.max_mib and name == portions[0][0] and not 1 < peak < flags.max_mib:
                failures.append(f"{name} seeds {ran[0]}..{ran[-1]}: a run takes {peak:.1f} MiB, "
                                f"not between 1 and {flags.max_mib:g}")
            if time.monotonic() > told + PROGRESS_SECONDS:
                told = time.monotonic()
                print(f"progress: {seeds:,} of {total:,} seeds, {len(+branches):,} branches", file=sys.stderr)
    with contextlib.redirect_stdout(sys.stderr):
        if flags.probes and not sweep.judge_probes(flags.probes, probes, seeds, not flags.scenarios):
            failures.append(f"the seeds do not meet {flags.probes}")
    lines = counts.lines_in(flags.mneme, counts.merge(scratch.glob("*.profile"), flags.out / "all.profile"))
    return Reach(chosen(lines), branches, seeds), growth, failures


def main():
    flags = arguments()
    flags.out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        reach, growth, failures = measure(flags, Path(scratch))
    (flags.out / "report.txt").write_text(f"{text.summary(reach)}\n{text.gaps(reach)}\n")
    (flags.out / "report.html").write_text(page.html(reach))
    shares = {"lines": reach.share(reach.lines), "branches": reach.share(reach.branches)}
    if flags.json:
        print(json.dumps({**{name: {**share._asdict(), "excluded": 0} for name, share in shares.items()},
                          "growth": growth}))
    else:
        if flags.under:
            print(text.gaps(reach), end="\n\n")
        print(f"{text.summary(reach)}\nEvery gap: {os.path.relpath(flags.out)}/report.html and .txt")
    mistakes = [f"{share.percent():.2f} % of the {name} are reached, less than {least} %; the report shows the gaps"
                for (name, share), least in zip(shares.items(), flags.at_least) if share.percent() < least]
    for sentence in failures + mistakes:
        print(f"coverage: {sentence}", file=sys.stderr)
    return 1 if failures or mistakes else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
