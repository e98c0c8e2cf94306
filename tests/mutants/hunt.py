"""Implements script/mutants: applies a mutant, and counts the seeds until the simulator detects it.

A mutant is a patch with a header of `key: value` lines:

    id        the name of the patch file
    mistake   the bug
    expected  the properties that may catch it, separated by "|"
    source    where the bug is known from: an issue of a real system, a paper, or "first principles"
    scenario  the scenario to run, or a file of scenarios/ here; default: kv
    needs     only if the simulator cannot catch the bug yet: what is missing

The patch is applied to a copy of the tracked files in build/mutants/tree. All mutants share the build directory there,
so only files that a mutant changes are compiled again. quick_build.py builds the known mutants that change no header.
Seeds run in growing batches, each to its end, so that the lowest failing seed does not depend on timing.

pending.txt lists known bugs that are no mutants, with the reason.
"""
import argparse
import copy
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import tomllib
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import report

ROOT = Path(__file__).resolve().parents[2]
PATCHES = ROOT / "tests" / "mutants"
SCRATCH = ROOT / "build" / "mutants"
TREE = SCRATCH / "tree"
TABLES = SCRATCH / "known.md"
OK, MISSED, USAGE, HARNESS, INTERRUPTED = 0, 1, 2, 70, 130

NOT_REPRODUCED = 5  # exit code of `mneme replay` for a case that passes
VIOLATED = 1
TIMINGS = 300  # with which a plan of smallest.toml is tried

AT_ONCE = 3  # mutants; a build uses one core, so others are hunted meanwhile
FIRST_BATCH = 2
LARGEST_HUNTED_BATCH = 6  # the seeds of a batch after the failing one count as CPU time
LARGEST_BATCH = 128
RANGE_DISTANCE = 1_000_000
LEAST_CONTROL = 500
CASUAL_RANGES, RECORDED_RANGES, WAYS_RANGES = 1, 5, 3
# Ways to search that --ways-seconds compares: their names, and the flags of mneme sim.
WAYS = (("as drawn", ()), ("fifo", ("--set", "strategy=fifo")), ("random", ("--set", "strategy=random")),
        ("pct", ("--set", "strategy=pct")), ("delay", ("--set", "strategy=delay")),
        ("no BUGGIFY", ("--set", "rarely=0")),
        ("no ambushes", ("--set", "ambushes=0", "--set", "gap_ambushes=0", "--set", "start_ambushes=0",
                         "--set", "isolations_with_slow_clock=0", "--set", "isolations_until_checkpoint=0")),
        ("8 branches", ("--branch", "8")))
KEYS = ("id", "mistake", "expected", "source", "scenario", "needs")
PENDING_KEYS = ("id", "state", "mistake", "reason", "source")


class Usage(Exception):
    pass


class Broken(Exception):
    """The script cannot continue, for a reason that is not in a mutant."""


def say(text):
    print(text, file=sys.stderr, flush=True)


def show(text):
    """Shows a line of progress, which the next line replaces."""
    if sys.stderr.isatty():
        print("\r\033[K" + text, end="", file=sys.stderr, flush=True)


def clear():
    show("")


# --- Patches


def read_text(path):
    try:
        return Path(path).read_text()
    except (OSError, UnicodeDecodeError) as error:
        raise Usage(f"{path}: {error.strerror if isinstance(error, OSError) else 'is not text'}")


def fields_of(lines, keys):
    matches = (re.match(r"(\w+):\s*(.*)$", line) for line in lines)
    return {match[1]: match[2].strip() for match in matches if match and match[1] in keys}


class Mutant:
    def __init__(self, path):
        self.path = Path(path)
        header = re.split(r"^(?:diff |--- |Index: )", read_text(path), maxsplit=1, flags=re.MULTILINE)[0]
        fields = fields_of(header.splitlines(), KEYS)
        self.id = fields.get("id", self.path.stem)
        self.mistake = fields.get("mistake", "")
        self.source = fields.get("source", "")
        self.scenario = fields.get("scenario", "kv")
        self.needs = fields.get("needs", "")
        self.expected = [name.strip() for name in fields.get("expected", "").split("|") if name.strip()]
        self.planted = self.path.parent == PATCHES


def known_mutants():
    mutants = [Mutant(path) for path in sorted(PATCHES.glob("*.patch"))]
    for mutant in mutants:
        if mutant.id != mutant.path.stem or not mutant.mistake or not mutant.expected:
            raise Usage(f"{mutant.path}: the header must have id: (as the file is named), mistake: and expected:")
    return mutants


def pending_lines(planted):
    """Returns the entries of pending.txt, which are separated by blank lines. Lines with '#' in front are comments."""
    path = PATCHES / "pending.txt"
    text = re.sub(r"^#.*\n", "", read_text(path), flags=re.MULTILINE)
    entries = [fields_of(block.splitlines(), PENDING_KEYS) for block in re.split(r"\n\s*\n", text.strip())]
    taken = [mutant.id for mutant in planted] + [entry.get("id") for entry in entries]
    for entry in entries:
        complete = all(entry.get(key) for key in PENDING_KEYS) and entry["state"] in ("pending", "inexpressible")
        if not complete or taken.count(entry["id"]) > 1:
            raise Usage(f"{path}: entry {entry} needs a unique id, a state (pending or inexpressible), a mistake, "
                        f"a reason and a source")
    return entries


def sample(mutants, size):
    """Returns `size` mutants. Each commit gets the next ones, so that a few commits cover all."""
    counted = subprocess.run(["git", "-C", ROOT, "rev-list", "--count", "HEAD"], capture_output=True, text=True)
    commits = int(counted.stdout) if counted.returncode == 0 else 0
    return [mutants[(commits * size + nth) % len(mutants)] for nth in range(min(size, len(mutants)))]


def choose(ids, files, size=None):
    mutants = known_mutants()
    if size:
        return sample(mutants, size)
    by_id = {mutant.id: mutant for mutant in mutants}
    unknown = [id for id in ids if id not in by_id]
    if unknown:
        there = "\n".join(f"  {mutant.id}  {mutant.mistake}" for mutant in mutants)
        raise Usage(f"unknown mutant {', '.join(unknown)}; the mutants are\n{there}")
    chosen = [by_id[id] for id in dict.fromkeys(ids)] + [Mutant(file) for file in files]
    if not chosen:
        chosen = mutants
    ids = [mutant.id for mutant in chosen]
    for mutant in chosen:
        if not re.fullmatch(r"[\w.-]+", mutant.id) or mutant.id == "control" or ids.count(mutant.id) > 1:
            raise Usage(f"{mutant.path}: the id '{mutant.id}' is not unique or not a valid file name")
    return chosen


# --- The copy of the tree


def tracked_files():
    """Returns the tracked files by path, with their content in the work tree."""
    listed = subprocess.run(["git", "-C", ROOT, "ls-files", "-z", "--cached"], capture_output=True)
    if listed.returncode != 0:
        raise Broken(f"git ls-files: {listed.stderr.decode(errors='replace').strip()}")
    files = {}
    for name in listed.stdout.decode().split("\0"):
        path = ROOT / name
        if name and path.is_file() and not path.is_symlink():
            files[name] = path.read_bytes()
    return files


def restore(files):
    """Makes the copy equal to `files`. Writes only files that differ, so that only these are compiled again."""
    for directory, names, entries in os.walk(TREE):
        if Path(directory) == TREE and "build" in names:
            names.remove("build")
        for entry in entries:
            path = Path(directory) / entry
            if str(path.relative_to(TREE)) not in files:
                path.unlink()
    for name, content in files.items():
        path = TREE / name
        if path.is_file() and path.read_bytes() == content:
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        path.chmod(0o755 if os.access(ROOT / name, os.X_OK) else 0o644)


def git_apply(mutant, *flags):
    # Hides the repository around the copy; otherwise git would look for the files there.
    environment = dict(os.environ, GIT_CEILING_DIRECTORIES=str(SCRATCH), GIT_DIR=str(SCRATCH / "no-repository"))
    return subprocess.run(["git", "apply", "-C1", *flags, str(mutant.path.resolve())], cwd=TREE, env=environment,
                          capture_output=True, text=True)


def plant(mutant, files):
    restore(files)
    tried = git_apply(mutant, "--verbose")
    if tried.returncode == 0:
        return
    # Leaves the hunks that do not fit in .rej files.
    git_apply(mutant, "--reject", "--recount")
    hunks = []
    for rejected in sorted(TREE.rglob("*.rej")):
        if "build" in rejected.relative_to(TREE).parts[:1]:
            continue
        text = rejected.read_text()
        hunks.append(text[text.find("\n@@ ") + 1 :] if "\n@@ " in text else text)
        hunks[-1] = f"in {str(rejected.relative_to(TREE))[:-4]}:\n{hunks[-1].rstrip()}"
    restore(files)
    details = "\n".join(hunks) or tried.stderr.strip()
    raise Usage(f"{mutant.path}: does not apply to the tree; these hunks do not fit:\n{details}")


def build():
    """Builds the copy. Returns the path of mneme and "", or None and the errors of the compiler."""
    directory = TREE / "build" / "release"
    commands = [["ninja", "-C", str(directory), "--quiet", "mneme"]]
    if not (directory / "build.ninja").exists():
        commands.insert(0, ["cmake", "--preset", "release"])
    for command in commands:
        run = subprocess.run(command, cwd=TREE, capture_output=True, text=True)
        if run.returncode != 0:
            return None, "\n".join((run.stdout + run.stderr).strip().splitlines()[-30:])
    return directory / "mneme", ""


def built(name):
    """Builds the copy, and keeps mneme as bin/`name` for replays. Returns the same as build()."""
    command, complaint = build()
    if command is None:
        return None, complaint
    kept = SCRATCH / "bin" / name
    kept.parent.mkdir(parents=True, exist_ok=True)
    partial = kept.with_suffix(".part")
    shutil.copy2(command, partial)
    partial.rename(kept)
    return kept, ""


def built_with(mutant, files):
    """Builds the mutant as bin/ID. Returns the same as build()."""
    changed = re.findall(r"^\+\+\+ b/(\S+)", read_text(mutant.path), re.M)
    if not mutant.planted or not all(re.fullmatch(r"core/.*\.cc", name) for name in changed):
        plant(mutant, files)
        return built(mutant.id)
    kept = SCRATCH / "bin" / mutant.id
    run = subprocess.run([sys.executable, "-B", PATCHES / "quick_build.py", kept, mutant.path], capture_output=True,
                         text=True)
    return (kept, "") if run.returncode == 0 else (None, run.stderr)


# --- Seeds


def simulate(command, scenario, first, last, cases, flags=()):
    scenario = str(PATCHES / "scenarios" / scenario) if scenario.endswith(".toml") else scenario
    line = [str(command), "sim", scenario, "--json", "--keep-going", "--seeds", f"{first}..{last}", "--out", str(cases), *flags]
    run = subprocess.run(line, capture_output=True, text=True, cwd=SCRATCH)
    try:
        return json.loads(run.stdout)
    except ValueError:
        raise Broken(f"{' '.join(line)}\nended with exit code {run.returncode} and printed no JSON object:\n"
                     f"{(run.stdout + run.stderr).strip()[-2000:]}")


def hunt(mutant, command, first, budget, flags=(), way=""):
    """Runs seeds from `first` on until one fails or the budget of CPU seconds is spent."""
    cases = SCRATCH / "cases" / (mutant.id + ("-" + way.replace(" ", "-") if way else ""))
    found = {"caught": False, "property": None, "seed": None, "seeds": 0, "cpu_s": 0.0, "inconclusive": 0,
             "scenario": mutant.scenario}
    begin, batch = first, FIRST_BATCH
    while found["cpu_s"] < budget:
        result = simulate(command, mutant.scenario, begin, begin + batch - 1, cases, flags)
        found["cpu_s"] += result["cpu_s"]
        found["inconclusive"] += result["inconclusive"]
        failures = sorted(result["failures"], key=lambda failure: failure["seed"])
        if failures:
            failure = failures[0]
            found.update(caught=True, property=failure["property"], seed=failure["seed"], summary=failure["summary"],
                         case=failure["case"], seeds=failure["seed"] - first + 1)
            break
        begin += batch
        found["seeds"] = begin - first
        # The last batch exceeds the budget by a few seconds at most.
        per_seed = max(found["cpu_s"] / found["seeds"], 1e-4)
        batch = min(batch * 2, LARGEST_HUNTED_BATCH, max(1, int((budget - found["cpu_s"]) / per_seed) + 1))
        what = f"{way}: " if way else ""
        show(f"{mutant.id}: {what}{found['seeds']} seeds, {found['cpu_s']:.0f} of {budget} CPU seconds")
    clear()
    found["cpu_s"] = round(found["cpu_s"], 2)
    return found


def median_of(runs):
    """Returns the median run by CPU time, where a miss is slower than any catch, and a summary of all runs."""
    ordered = sorted(runs, key=lambda found: (not found["caught"], found["cpu_s"]))
    middle = ordered[(len(ordered) - 1) // 2]
    caught = [found for found in runs if found["caught"]]
    return dict(middle, declared=bool(caught) and all(found["declared"] for found in caught), caught_in=len(caught),
                properties=dict(Counter(found["property"] for found in caught).most_common()), ranges=runs)


BLACK_BOX = (("--black-box-only",), "black box")


def hunt_in_ranges(mutant, command, arguments, black_box):
    judge = "the black box alone" if black_box else "the simulator"
    runs = []
    for nth in range(arguments.ranges):
        budget = arguments.black_box_seconds if black_box else arguments.seconds
        found = hunt(mutant, command, 1 + nth * RANGE_DISTANCE, budget, *(BLACK_BOX if black_box else ()))
        found["declared"] = found["caught"] and found["property"] in mutant.expected
        runs.append(found)
        if found["caught"]:
            say(f"{mutant.id}: {judge} caught it: {found['property']}, seed {found['seed']}, "
                f"{found['cpu_s']:.1f} CPU seconds")
        else:
            say(f"{mutant.id}: {judge} missed it in {found['seeds']} seeds, {found['cpu_s']:.0f} CPU seconds")
        if 2 * sum(not found["caught"] for found in runs) > arguments.ranges:
            break  # the median is known
    return median_of(runs)


def passes_without_mutant(case):
    done = subprocess.run([SCRATCH / "bin" / "control", "replay", case], capture_output=True, cwd=SCRATCH)
    return done.returncode in (OK, NOT_REPRODUCED)


def shrink(mutant, command, case):
    """Shrinks the case, and runs the result without the mutant, too: there it must pass."""
    cases = SCRATCH / "cases" / f"{mutant.id}-small"
    # One process makes no run in vain, and wait4() reports all of its time.
    line = [str(command), "shrink", str(case), "--json", "-j", "1", "--out", str(cases)]
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=SCRATCH) as run:
        printed = run.stdout.read()
        usage = os.wait4(run.pid, 0)[2]
    try:
        small = json.loads(printed[printed.find("{"):])  # behind the lines about the progress
    except ValueError:
        raise Broken(f"{' '.join(line)}\nprinted no JSON object:\n{printed.strip()[-2000:]}")
    small["cpu_s"] = max(small["cpu_s"], usage.ru_utime + usage.ru_stime)
    small["passes_without"] = passes_without_mutant(small["case"])
    small["by_hand"] = smallest_by_hand(mutant, command)
    say(f"{mutant.id}: shrunk to {small['faults']} of {small['from']['faults']} faults and {small['operations']} of "
        f"{small['from']['operations']} operations, {small['cpu_s']:.1f} CPU seconds"
        + ("" if small["passes_without"] else "; it fails without the mutant, too"))
    return small


def smallest_by_hand(mutant, command):
    """Returns the number of items in the mutant's plan of smallest.toml. None: there is none, or it does not work."""
    plan = tomllib.loads(read_text(PATCHES / "smallest.toml")).get(mutant.id)
    if plan is None:
        return None
    case = SCRATCH / "cases" / f"{mutant.id}-by-hand.case"
    options = "".join(f"{name} = {json.dumps(value)}\n" for name, value in plan.pop("options", {}).items())
    end = plan.pop("end", "6s")
    lists = "".join(f"{name} = {json.dumps(lines)}\n" for name, lines in plan.items())
    for timing in range(TIMINGS):
        case.write_text(f'format = 2\nseed = 1\ntiming = {timing}\nend = "{end}"\n[options]\n{options}'
                        f'[plan]\n{lists}# end of the case\n')
        done = subprocess.run([command, "replay", case], capture_output=True, text=True)
        if done.returncode == USAGE:
            raise Usage(done.stderr.strip())
        if done.returncode == VIOLATED and passes_without_mutant(case):
            return len(plan.get("faults", [])) + len(plan.get("operations", []))
    say(f"{mutant.id}: its plan in smallest.toml fails with none of {TIMINGS} timings")
    return None


def hunt_by_default(mutant, command, arguments):
    """Returns the result of a hunt with the seeds of `mneme sim`. None: they miss the mutant in --default-seconds."""
    if not arguments.default_seconds:
        return None
    mutant, arguments = copy.copy(mutant), copy.copy(arguments)
    mutant.scenario, arguments.seconds = "kv", arguments.default_seconds
    found = hunt_in_ranges(mutant, command, arguments, False)
    return found if found["caught"] and found["cpu_s"] <= arguments.seconds else None


def examine(mutant, command, arguments):
    result = {"id": mutant.id, "mistake": mutant.mistake, "source": mutant.source, "expected": mutant.expected,
              "scenario": mutant.scenario, "needs": mutant.needs, "seconds": arguments.seconds, "black_box_seconds": arguments.black_box_seconds}
    found = hunt_by_default(mutant, command, arguments)
    result.update(default_seconds=arguments.default_seconds, by_default=found is not None)
    result.update(found or hunt_in_ranges(mutant, command, arguments, False))
    result["black_box"] = hunt_in_ranges(mutant, command, arguments, True) if arguments.black_box_seconds else None
    result["ways"] = compare_ways(mutant, command, arguments) if arguments.ways_seconds else None
    return result


def compare_ways(mutant, command, arguments):
    """Returns for each way to search the CPU seconds until the mutant was caught, by range; None: missed."""
    spent = {}
    for way, flags in WAYS:
        found = [hunt(mutant, command, 1 + nth * RANGE_DISTANCE, arguments.ways_seconds, flags, way)
                 for nth in range(WAYS_RANGES)]
        spent[way] = [run["cpu_s"] if run["caught"] else None for run in found]
        times = ", ".join("missed" if cpu is None else f"{cpu:.1f}" for cpu in spent[way])
        say(f"{mutant.id}: {way}: {times} CPU seconds")
    return {"seconds": arguments.ways_seconds, "spent": spent}


def run_control(command, caught_at, first_seeds):
    """Runs the tree without a mutant, for the first seeds and for every seed that caught a mutant."""
    cases = SCRATCH / "cases" / "control"
    total = {"id": "control", "seeds": 0, "passed": 0, "failed": 0, "inconclusive": 0, "cpu_s": 0.0, "failures": []}
    spans = [("kv", first, min(first + LARGEST_BATCH - 1, first_seeds))
             for first in range(1, first_seeds + 1, LARGEST_BATCH)]
    spans += [(scenario, seed, seed) for scenario, seed in sorted(set(caught_at))
              if scenario != "kv" or seed > first_seeds]
    for scenario, first, last in spans:
        result = simulate(command, scenario, first, last, cases)
        for key in ("seeds", "passed", "failed", "inconclusive", "cpu_s", "failures"):
            total[key] += result[key]
        show(f"control: {total['seeds']} seeds, {total['failed']} failed")
    clear()
    total["cpu_s"] = round(total["cpu_s"], 2)
    total["clean"] = total["passed"] == total["seeds"]
    return total


def seeds_that_caught(result):
    modes = [result, result.get("black_box")]
    return [(found.get("scenario", result.get("scenario", "kv")), found["seed"])
            for mode in modes if mode for found in mode.get("ranges", []) if found["caught"]]


# --- Results


def earlier_results(files, chosen):
    """Reads files with the output of --json. Returns the results of the chosen mutants, and the controls."""
    results, controls = {}, []
    for file in files:
        try:
            printed = json.loads(read_text(file))
            results.update({result["id"]: result for result in printed["mutants"]})
            controls.append(printed["control"])
        except (ValueError, KeyError, TypeError):
            raise Usage(f"{file}: is not the output of --json")
    wanted = {mutant.id for mutant in chosen}
    return {id: result for id, result in results.items() if id in wanted}, controls


def joined(controls):
    """Combines several controls into one, with their sums."""
    keys = ("seeds", "passed", "failed", "inconclusive", "cpu_s", "failures")
    total = dict(controls[0], **{key: sum((control[key] for control in controls[1:]), controls[0][key])
                                 for key in keys})
    return dict(total, clean=all(control["clean"] for control in controls), cpu_s=round(total["cpu_s"], 2))


def parse(argv):
    parser = argparse.ArgumentParser(
        prog="script/mutants",
        description="Applies known bugs (mutants) and counts the seeds until the simulator detects them.",
        epilog="Exit codes: 0: all mutants caught and the control clean; 1: not so; 2: usage, or an unfit patch.")
    parser.add_argument("ids", nargs="*", metavar="ID",
                        help="mutants of tests/mutants (default: all, or none with --patch)")
    parser.add_argument("--patch", action="append", default=[], metavar="FILE",
                        help="a mutant that is not in tests/mutants")
    parser.add_argument("--seconds", type=int, default=600, metavar="CPU",
                        help="CPU seconds after which a mutant counts as missed in a range of seeds (default 600)")
    parser.add_argument("--scenario", help="hunt in this scenario, such as kv, whichever one a mutant names")
    parser.add_argument("--default-seconds", type=int, default=0, metavar="CPU",
                        help="hunt with the default seeds for so long, and only then in the mutant's scenario")
    parser.add_argument("--black-box", action="store_true",
                        help="hunt each mutant again, and judge only what clients saw; --write implies it")
    parser.add_argument("--black-box-seconds", type=int, metavar="CPU",
                        help="the same, with this limit in place of --seconds; 0: skip it")
    parser.add_argument("--ranges", type=int, metavar="N",
                        help=f"hunt in N ranges of seeds and show the median (default {CASUAL_RANGES}; with "
                             f"--json or --write {RECORDED_RANGES})")
    parser.add_argument("--ways-seconds", type=int, default=0, metavar="CPU",
                        help=f"also compare ways to search: hunt with each in {WAYS_RANGES} ranges, for this many CPU "
                             f"seconds (default 0: skip)")
    parser.add_argument("--sample", type=int, metavar="N",
                        help="hunt N mutants, different ones for every commit")
    parser.add_argument("--no-shrink", action="store_true", help="do not shrink the failing cases")
    parser.add_argument("--json", action="store_true", help="print one JSON object on stdout and nothing else")
    parser.add_argument("--write", action="store_true",
                        help="write the figures and a row for each mutant to build/mutants/known.md; only with all "
                             "mutants")
    parser.add_argument("--from", action="append", default=[], metavar="FILE", dest="earlier",
                        help="output of an earlier --json, whose mutants are not hunted again")
    arguments = parser.parse_intermixed_args(argv)
    recorded = arguments.json or arguments.write
    arguments.ranges = arguments.ranges or (RECORDED_RANGES if recorded else CASUAL_RANGES)
    if arguments.black_box_seconds is None:
        arguments.black_box_seconds = arguments.seconds if arguments.black_box or arguments.write else 0
    if arguments.seconds < 1 or arguments.ranges < 1 or min(arguments.black_box_seconds, arguments.ways_seconds) < 0:
        parser.error("--seconds and --ranges must be at least 1, --black-box-seconds and --ways-seconds at least "
                     "0")
    if (arguments.write or arguments.sample) and (arguments.ids or arguments.patch):
        parser.error("--write and --sample choose among all mutants, so they allow no ID and no --patch")
    if arguments.sample is not None and (arguments.sample < 1 or arguments.write):
        parser.error("--sample must be at least 1, and excludes --write")
    return arguments


def lock():
    SCRATCH.mkdir(parents=True, exist_ok=True)
    file = open(SCRATCH / "lock", "w")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        say("waiting for another script/mutants, which uses build/mutants")
        fcntl.flock(file, fcntl.LOCK_EX)
    return file


def hunt_all(mutants, arguments):
    """Hunts the mutants. Returns their results by id, and that of the control."""
    held = lock()
    files = tracked_files()
    TREE.mkdir(parents=True, exist_ok=True)
    shutil.rmtree(SCRATCH / "cases", ignore_errors=True)
    for mutant in mutants:
        plant(mutant, files)  # reports a patch that does not apply before anything is built
    restore(files)
    say("building the unmutated control")
    control_command, complaint = built("control")
    if control_command is None:
        raise Broken(f"the tree does not build without a mutant:\n{complaint}")
    building = threading.Lock()

    def build_and_examine(mutant):
        with building:
            begin = time.monotonic()
            command, complaint = built_with(mutant, files)
        if command is None:
            say(f"{mutant.id}: does not build")
            return {"id": mutant.id, "mistake": mutant.mistake, "needs": mutant.needs, "caught": False,
                    "build_failed": complaint}
        say(f"{mutant.id}: built in {time.monotonic() - begin:.0f} s: {mutant.mistake}")
        return examine(mutant, command, arguments)

    with ThreadPoolExecutor(AT_ONCE) as pool:
        results = {result["id"]: result for result in pool.map(build_and_examine, mutants)}
    restore(files)
    shrinks = not arguments.sample and not arguments.no_shrink
    caught = [mutant for mutant in mutants if results[mutant.id]["caught"] and shrinks]
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        shrunk = pool.map(lambda one: shrink(one, SCRATCH / "bin" / one.id, results[one.id]["case"]), caught)
        for mutant, small in zip(caught, shrunk):
            results[mutant.id]["shrunk"] = small
    caught_at = [seed for result in results.values() for seed in seeds_that_caught(result)]
    # A sample is for CI, whose sweep runs many seeds without a mutant anyway.
    control = run_control(control_command, caught_at, 0 if arguments.sample else LEAST_CONTROL)
    held.close()
    return results, control


def main(argv):
    arguments = parse(argv)
    mutants = choose(arguments.ids, arguments.patch, arguments.sample)
    for mutant in mutants:
        mutant.scenario = arguments.scenario or mutant.scenario
    pending = pending_lines(known_mutants())
    by_id, controls = earlier_results(arguments.earlier, mutants)
    left = [mutant for mutant in mutants if mutant.id not in by_id]
    if left:
        hunted, control = hunt_all(left, arguments)
        by_id.update(hunted)
        controls.append(control)
    # The texts in the patches may have changed since.
    results = [dict(by_id[mutant.id], mistake=mutant.mistake, needs=mutant.needs) for mutant in mutants]
    control = joined(controls)
    if arguments.write:
        SCRATCH.mkdir(parents=True, exist_ok=True)
        TABLES.write_text(report.document(results, control, pending))
        say(f"the figures and tables are in {os.path.relpath(TABLES)}")
    if arguments.json:
        print(json.dumps({"mutants": results, "control": control, "pending": pending}, indent=1))
    else:
        print(report.table(results, control, SCRATCH))
    return OK if control["clean"] and all(result["caught"] for result in results) else MISSED


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        sys.exit(main(sys.argv[1:]))
    except Usage as error:
        say(f"mutants: {error}")
        sys.exit(USAGE)
    except Broken as error:
        say(f"mutants: {error}")
        sys.exit(HARNESS)
    except KeyboardInterrupt:
        clear()
        sys.exit(INTERRUPTED)
