#!/usr/bin/env python3
"""Runs seeded sequences of system calls natively and as a guest, and shows where the answers differ first.

Each C file in families/ makes one kind of sequence; see sequence.h. Without options, this is the quick test.
"""
import argparse
import itertools
import pathlib
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))
from common import output_of, require, run, skip_if_forbidden  # noqa: E402

FAMILIES = sorted(source.stem for source in HERE.glob("families/*.c"))
BATCH = 100  # sequences in one simulated run
# For settle(), in microseconds. Linux's loopback delivers within the call unless the machine is busy, so a native
# sequence gets pauses only when it is repeated after a difference. The longest pause outlasts a delayed ACK.
NATIVE_PAUSES, GUEST_PAUSE = (2000, 50000), 5000
SCENARIO = """duration = "3600s"
mounts = ["."]
[machine.m]
run = "{command}; exec sleep 9999"
[network]
latency = "100us"
latency_tail = 0
[schedule]
window = "50us"
[faults]
"""


def by_seed(lines):
    sequences, current = {}, []
    for line in lines:
        if line.startswith("sequence "):
            current = sequences[int(line.split()[1])] = []
        else:
            current.append(line.strip())
    return sequences


def natively(program, seeds, steps, pause=0):
    with tempfile.TemporaryDirectory() as empty:
        done = run(program, "native", *map(str, (seeds[0], seeds[-1], steps, pause)), cwd=empty, input="")
    require(done.returncode == 0, f"{program.name} runs natively", done)
    return by_seed(done.stdout.splitlines())


def as_guest(mneme, program, seeds, steps):
    path = program.with_suffix(".toml")
    path.write_text(SCENARIO.format(command=f"{program} guest {seeds[0]} {seeds[-1]} {steps} {GUEST_PAUSE}"))
    lines, done = output_of(mneme, path, cwd=program.parent)
    sequences = by_seed(lines)
    require(list(sequences) == list(seeds), f"{program.name} runs all its sequences as a guest", done)
    return sequences


def differences(program, options):
    """Yields a report for each sequence whose answers as a guest are those of no native run."""
    for start in range(0, len(options.seeds), BATCH):
        seeds = options.seeds[start:start + BATCH]
        if sys.stderr.isatty():
            print(f"{program.name}: seed {seeds[0]}", end="\r", file=sys.stderr)
        expected = natively(program, seeds, options.steps)
        for seed, guest in as_guest(options.mneme, program, seeds, options.steps).items():
            native = expected[seed]
            for pause in NATIVE_PAUSES:
                if native != guest:
                    native = natively(program, [seed], options.steps, pause)[seed]
            if native != guest:
                yield f"{program.name}, seed {seed}:\n{first_difference(native, guest, options.context)}"
            elif native[-1] != "status 0":
                yield f"{program.name}, seed {seed}: both runs end early, with {native[-1]}"


def first_difference(native, guest, context):
    pairs = list(itertools.zip_longest(native, guest, fillvalue="(nothing)"))
    at = next(i for i, (one, other) in enumerate(pairs) if one != other)
    before = "".join(f"         {line}\n" for line in native[max(at - context, 0):at])
    return f"{before}  Linux: {pairs[at][0]}\n  guest: {pairs[at][1]}"


def seed_range(text):
    first, _, last = text.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    if not seeds:
        raise ValueError(text)
    return seeds


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mneme", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("families", nargs="*", default=FAMILIES, help=f"default: {' '.join(FAMILIES)}")
    parser.add_argument("--seeds", type=seed_range, default="1..100", help="N or FIRST..LAST; default: %(default)s")
    parser.add_argument("--steps", type=int, default=60, help="per sequence; default: %(default)s")
    parser.add_argument("--context", type=int, default=200, help="lines before a difference; default: %(default)s")
    parser.add_argument("--most", type=int, default=3, help="differences per family; default: %(default)s")
    return parser.parse_args()


def main():
    options = parse_options()
    failed = False
    with tempfile.TemporaryDirectory() as folder:
        skip_if_forbidden(options.mneme, folder)
        for family in options.families:
            program = pathlib.Path(folder, family)
            built = run("gcc", "-D_GNU_SOURCE", "-Wall", "-Werror", "-pthread", f"-I{HERE.parents[2]}", HERE / "main.c",
                        HERE / f"families/{family}.c", "-o", program)
            require(built.returncode == 0, f"{family} compiles", built)
            reports = list(itertools.islice(differences(program, options), options.most))
            print("\n".join(reports) or f"{family}: {len(options.seeds)} sequences have the answers of Linux")
            failed |= bool(reports)
    sys.exit(failed)


main()
