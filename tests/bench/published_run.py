"""Implements script/bench --write: one run of the published parts with one binary, and the pages from that run alone.

Each part runs in a process of its own, which saves its rows as build/bench/RUN/PART.json. RUN is a hash of the binary
and the machine, so rows of different binaries or machines never meet. A second --write measures only the parts that are
missing there or have failed, and those that it names.
"""
import hashlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import publish
import tables
from common import BUILD, MNEME, ROOT, Problem, die_with_parent, run
from parts import PARTS, PUBLISHED

SAVED = Path(ROOT, "build/bench")
MAX_PART_SECONDS = 600  # the longest part usually takes a third of that
SYNCS = 200
PROGRAMS = ("bench_requests", "libbench_slow_syncs.so", "bench_slow_link", "bench_hnswlib")
PEERS = {"Valkey": "valkey-server", "Kvrocks": "kvrocks", "Redis": "redis-server", "etcd": "etcd"}


class Setup(NamedTuple):
    commit: str
    build: str  # the compiler, and whether it had a profile
    machine: str
    peers: str  # with their versions


def machine() -> str:
    """Returns a text such as "2 cores of AMD EPYC (family 25, model 1) with 24 GiB".

    Virtual machines give several generations of a processor one name, so family and model are needed.
    """
    facts = dict(re.findall(r"^(.+?)\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE))
    name = re.sub(r"\((R|TM)\)| Processor", "", facts.get("model name", os.uname().machine))
    if "cpu family" in facts:
        name += f" (family {facts['cpu family']}, model {facts['model']})"
    gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{len(os.sched_getaffinity(0))} cores of {name} with {gib:.0f} GiB"


def sync_ms(folder: Path) -> float:
    """Returns the median time of appending to a file in this folder and syncing it."""
    times = []
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        for _ in range(SYNCS):
            begin = time.monotonic()
            file.write(bytes(200))
            os.fdatasync(file.fileno())
            times.append(time.monotonic() - begin)
    return 1000 * statistics.median(times)


def version_of(program: str) -> str:
    found = re.search(r"\d+\.\d+\.\d+", run([program, "--version"])[0])
    return found[0] if found else "of an unknown version"


def describe() -> Setup:
    """Asks the binary and the peers what they are. Raises Problem or OSError if a program of the run is missing."""
    if os.environ.get("MNEME_BENCH_BINARY"):
        raise Problem("--write takes no MNEME_BENCH_BINARY; name the binary's folder with --build")
    if lacking := [name for name in PROGRAMS if not Path(BUILD, "tests/bench", name).exists()]:
        targets = " ".join(name.removeprefix("lib").removesuffix(".so") for name in lacking)
        raise Problem(f"programs of the benchmark are missing; build them with: ninja -C {BUILD} {targets}")
    found = re.search(r"\((\S+) (\w+)-(\d+) release\)", run([MNEME, "--version"])[0])
    if not found:
        raise Problem(f"{MNEME} is no release build of a commit")
    commit, compiler, major = found.groups()
    has_profile = "MNEME_PROFILE:STRING=use" in Path(BUILD, "CMakeCache.txt").read_text()
    build = f"{'GCC' if compiler == 'gcc' else 'Clang'} {major} "
    build += "with a profile, as releases are" if has_profile else "without the profile that releases have"
    peers = ", ".join(f"{name} {version_of(program)}" for name, program in PEERS.items())
    return Setup(commit, build, machine(), peers)


def folder_of(setup: Setup) -> Path:
    with open(MNEME, "rb") as binary:
        digest = hashlib.file_digest(binary, "sha256")
    digest.update(repr(setup).encode())
    return SAVED / digest.hexdigest()[:12]


def saved(path: Path) -> tables.Section | None:
    try:
        return tables.section_from_json(path.read_text())
    except (OSError, Problem):
        return None


def run_part(part: str, path: Path) -> None:
    """Runs the process that saves the part's rows as `path`. Ends it after MAX_PART_SECONDS."""
    command = [sys.executable, "-B", str(Path(__file__).with_name("main.py")), "--published", "--save", str(path), part]
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, preexec_fn=die_with_parent)
    try:
        process.wait(MAX_PART_SECONDS)
    except subprocess.TimeoutExpired:
        print(f"  {part} takes longer than {MAX_PART_SECONDS} s, and is stopped", flush=True)
        process.terminate()
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()  # its servers end with it
            process.wait()


def measure(part: str, path: Path) -> tables.Section:
    path.unlink(missing_ok=True)
    os.sync()  # or the writes of the last part would delay the syncs of this one
    begin = time.monotonic()
    run_part(part, path)
    seconds = time.monotonic() - begin
    print(f"  {part} took {seconds:.0f} s", flush=True)
    return saved(path) or tables.section(*PARTS[part].published, seconds, [], ["the part did not finish"])


def write(again: Sequence[str]) -> bool:
    """Measures the parts `again` and those without complete rows, and writes the pages. Returns whether all are
    complete. What can be checked beforehand raises Problem before anything is measured."""
    setup = describe()
    publish.check()
    folder = folder_of(setup)
    folder.mkdir(parents=True, exist_ok=True)
    disk = f"A sync of its disk takes {sync_ms(folder):.2g} ms."
    print(f"Commit {setup.commit}, built by {setup.build}, on {setup.machine}. {disk}")
    print(f"The rows are saved in {folder}.", flush=True)
    sections = {}
    for part in PUBLISHED:
        path = folder / f"{part}.json"
        section = saved(path)
        if section and not section.missing and part not in again:
            print(f"{part}: already measured with this binary", flush=True)
            sections[part] = section
        else:
            sections[part] = measure(part, path)
    minutes = sum(section.seconds for section in sections.values()) / 60
    origin = (f"All figures are from one run of {minutes:.0f} minutes at commit {setup.commit}, built by "
              f"{setup.build}. The machine has {setup.machine}. {disk} The peers are {setup.peers}.")
    publish.write(tables.Figures(origin, sections))
    print(f"The pages are written. {origin}")
    if failed := [part for part, section in sections.items() if section.missing]:
        print(f"these parts lack rows: {' '.join(failed)}. The same command measures only them again.", file=sys.stderr)
    return not failed
