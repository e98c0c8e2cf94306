"""Runs real nodes in network namespaces under faults, and judges them with the simulator's workloads and checker."""

import argparse
import json
import math
import os
import random
import re
import shutil
import signal
import sys
import tempfile
import textwrap
from pathlib import Path

import harness
import sick
from faults import FAULTS
from operations import OPERATIONS
from run import Run, name_of
from testbed import MACHINES, Testbed
from support import namespace, sickness

BUILD = Path(__file__).resolve().parents[2] / "build" / "release"
LONGEST_RUN = 600  # seconds of one cluster, which bounds the history and the data; then the next seed gets a new one
FOUND, INTERRUPTED = 1, 130
EPILOG = """Exit code 0: nothing found; 1: a finding; 2: usage; 77: this machine forbids namespaces; 130: interrupted.

Examples:
  script/torture --for 10m --tls
  script/torture --for 10m --sick
  script/torture --for 10s --plant-loss"""


def duration(text):
    units = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}
    if not (match := re.fullmatch(r"(\d{1,9}(?:\.\d+)?) ?(ms|s|m|h)", text)) or float(match[1]) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is no duration above 0, such as 90s or 10m")
    return float(match[1]) * units[match[2]]


def seed(text):
    if not re.fullmatch(r"[0-9]{1,18}", text):
        raise argparse.ArgumentTypeError(f"'{text}' is no whole number of at most 18 digits")
    return int(text)


def program(path):
    if not (os.path.isfile(path) and os.access(path, os.X_OK)):
        raise argparse.ArgumentTypeError(f"{path} is no executable file")
    return os.path.abspath(path)


def parse_flags():
    sicknesses = [sick.name_of(kind) for kind in sickness.SICKNESSES]
    kinds = list(dict.fromkeys([*(name_of(kind) for kind in FAULTS + OPERATIONS), *sicknesses, "costly"]))
    parser = argparse.ArgumentParser("script/torture", description=__doc__, epilog=EPILOG,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--for", dest="seconds", type=duration, default="1m", metavar="TIME", help="time of faults; default: 1m")
    add("--seed", type=seed, default=random.randrange(10**6), metavar="N",
        help="draws the faults and the clients' commands, but not the timing; default: a random one")
    add("--binary", type=program, default=str(BUILD / "mneme"), metavar="FILE", help="default: build/release/mneme")
    add("--clients", type=program, default=str(BUILD / "torture_clients"), metavar="FILE",
        help="default: build/release/torture_clients")
    add("--tls", action="store_true", help="nodes, clients and tools speak TLS")
    add("--without", nargs="+", default=[], choices=kinds, metavar="KIND", help="leave out: " + ", ".join(kinds))
    add("--plant-loss", action="store_true", help="in the end all disks lose acknowledged writes, which must be found")
    add("--crowds", action="store_true",
        help="with --sick: crowds of large cross-shard requests in place of the costliest commands")
    add("--sick", action="store_true", help="instead: one of three nodes after the other is sick, and the others must "
        "run job queues without a gap over 5 s, under a memory cap and beside the costliest commands")
    flags = parser.parse_args()
    if flags.sick and (flags.tls or flags.plant_loss or set(sicknesses) <= set(flags.without)):
        parser.error("--sick needs at least one sickness, and takes neither --tls nor --plant-loss")
    return flags


def torture(flags, hosts, seed, seconds):
    """Returns whether the run has passed. Keeps its directory only if there are findings."""
    directory = tempfile.mkdtemp(prefix=f"mneme-torture-{seed}-")
    print(f"seed {seed}: {MACHINES} nodes for {seconds:g} s, logs in {directory}", file=sys.stderr, flush=True)
    testbed = Testbed(flags.binary, directory, hosts, flags.tls)
    run = Run(flags, testbed, seed)
    try:
        run.perform(seconds)
    finally:
        if run.clients:
            run.clients.kill()
        testbed.close(keep_data=bool(run.findings))
        if not run.findings:
            shutil.rmtree(directory)
    report = "\n".join([*run.summary(), *(f"FOUND       {finding}" for finding in run.findings)])
    print(f"{'FAIL' if run.findings else 'PASS'} torture seed {seed}\n{textwrap.indent(report, '  ')}", flush=True)
    if run.findings:
        Path(directory, "report.txt").write_text(report + "\n")
        Path(directory, "status.json").write_text(json.dumps(testbed.status, indent=1))
        print(f"  evidence    {directory}")
    return not run.findings


def interrupt(*_):
    """Only the first signal counts, so a second one cannot disturb the cleaning up."""
    on_signals(signal.SIG_IGN)
    sys.exit(INTERRUPTED)


def on_signals(handler):
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, handler)


def main():
    flags = parse_flags()
    if why := namespace.enter() or (flags.sick and sickness.why_strace_fails()):
        print(f"torture cannot run: {why}", file=sys.stderr)
        return harness.SKIPPED
    on_signals(interrupt)
    if flags.sick:
        return 0 if sick.torture(flags) else FOUND
    hosts = [namespace.Host(number) for number in range(1, MACHINES + 2)]
    runs = math.ceil(flags.seconds / LONGEST_RUN)
    return 0 if all(torture(flags, hosts, flags.seed + nth, flags.seconds / runs) for nth in range(runs)) else FOUND


if __name__ == "__main__":
    sys.exit(main())
