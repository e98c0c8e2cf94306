"""Implements script/mutants --mechanical: draws mutants of core at random, and counts how many the simulator kills.

Nobody chose these mutants (mutations.py), so their kill rate estimates how the simulator does on unknown bugs. Each
mutant gets the same runs, one after the other, until one fails or the CPU seconds are spent. Only runs that pass
without a mutant are used. A mutant that does not compile is replaced by the next one.

Each result is saved in build/mutants/mechanical at once, and a later call continues from there. survivors.toml explains
the survivors. Exit code 1: a survivor has no explanation.
"""
import argparse
import hashlib
import itertools
import json
import math
import resource
import signal
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter

import hunt
import mutations
import report
from quick_build import Builder, DoesNotCompile, run

WORK = hunt.SCRATCH / "mechanical"
REACHED = WORK / "reached"
# A mutant creates the file REACHED when it first executes the mutated statement.
MARKER = f"""#include <cstdio>
static void mutant_reached() {{ static const int once = std::fclose(std::fopen({json.dumps(str(REACHED))}, "w")); }}
#line 1
"""
# A few seconds are too short for all scenarios, so those that differ most from kv come first.
FIRST_SCENARIOS = ("reshape storm bulk_load transfers_of_value churn sessions ttl unrestricted splits single "
                   "full_disk small_memory meta founding").split()
HANG_SECONDS, HANG_FACTOR = 5, 10  # a run hangs if it exceeds both: CPU seconds, and times the control's CPU seconds
CONTROL_SECONDS = 60
MEMORY_BYTES = 4 << 30
KILLS = ("oracle", "check", "crash", "hang")


def load(path):
    return json.loads(path.read_text()) if path.exists() else {}


def save(path, content):
    path.with_suffix(".part").write_text(json.dumps(content, indent=1))
    path.with_suffix(".part").rename(path)


def simulate(command, scenario, seed, seconds):
    """Runs one seed. The outcome is "passed", "inconclusive" or one of KILLS."""
    def limit():
        resource.setrlimit(resource.RLIMIT_CPU, (math.ceil(seconds), math.ceil(seconds) + 1))
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    with tempfile.TemporaryDirectory(dir=WORK) as cases:
        line = [command, "sim", scenario, "--seed", str(seed), "-j", "1", "--keep-going", "--json", "--out", cases]
        done = subprocess.run(line, capture_output=True, text=True, errors="replace", preexec_fn=limit)
    found = {"cpu_s": sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before}
    try:
        result = json.loads(done.stdout)
    except ValueError:  # the command itself uses core, too
        return dict(found, outcome="hang" if done.returncode == -signal.SIGXCPU else "crash", summary=done.stderr[-300:])
    if not result["failures"]:
        return dict(found, outcome="passed" if result["passed"] else "inconclusive", trace_hash=result["trace_hash"])
    name, summary = result["failures"][0]["property"], result["failures"][0]["summary"]
    if name == "crash" and f"signal {signal.SIGXCPU.value} " in summary:
        name = "hang"
    return dict(found, outcome=name if name in KILLS else "oracle", property=name, summary=summary[:300])


class Control:
    """The runs that every mutant gets, with their results without a mutant."""

    def __init__(self, command):
        self.command = command
        self.build = hashlib.sha256(command.read_bytes()).hexdigest()[:16]
        self.known = load(WORK / "control.json").get(self.build, {})
        listed = [line.split()[0] for line in run([command, "scenarios"]).splitlines() if "stock programs:" not in line]
        self.others = [name for name in dict.fromkeys(FIRST_SCENARIOS + listed) if name in listed and name != "kv"]

    def runs(self):
        """Yields (scenario, seed, result) without end. Three of five runs are of the scenario kv."""
        others, skipped = itertools.cycle(self.others), 0
        for seed in itertools.count(1):
            scenario = next(others) if seed % 5 in (2, 4) else "kv"
            key = f"{scenario} {seed}"
            if key not in self.known:
                self.known[key] = simulate(self.command, scenario, seed, CONTROL_SECONDS)
                save(WORK / "control.json", {self.build: self.known})
                if self.known[key]["outcome"] != "passed":
                    hunt.say(f"{scenario}, seed {seed}, does not pass without a mutant and is left out")
            if self.known[key]["outcome"] == "passed":
                yield scenario, seed, self.known[key]
            elif (skipped := skipped + 1) > 5 + seed // 2:
                raise hunt.Broken("most seeds do not pass without a mutant")


def examine(mutation, builder, control, seconds):
    command, marked = WORK / "mneme", True
    try:
        builder.build({mutation.file: MARKER + mutation.text("mutant_reached()")}, command)
    except DoesNotCompile:  # the marker may be the reason, for example in a constant expression
        try:
            builder.build({mutation.file: mutation.text()}, command)
            marked = False
        except DoesNotCompile:
            return {"outcome": "does not compile"}
    REACHED.unlink(missing_ok=True)
    spent, changed, inconclusive = 0.0, False, False
    for runs, (scenario, seed, expected) in enumerate(control.runs(), 1):
        found = simulate(command, scenario, seed, max(HANG_SECONDS, HANG_FACTOR * expected["cpu_s"]))
        spent += found["cpu_s"]
        if found["outcome"] in KILLS:
            return dict(found, scenario=scenario, seed=seed, runs=runs, cpu_s=round(spent, 2))
        changed |= found["trace_hash"] != expected["trace_hash"]
        inconclusive |= found["outcome"] == "inconclusive"
        if spent >= seconds:
            break
    effect = ("a run is inconclusive" if inconclusive else "other traces" if changed else "same traces" if not marked
              else "reached, same traces" if REACHED.exists() else "not reached")
    return {"outcome": "survived", "effect": effect, "runs": runs, "cpu_s": round(spent, 2)}


def explanations():
    path = hunt.PATCHES / "survivors.toml"
    try:
        entries = tomllib.loads(path.read_text())
    except tomllib.TOMLDecodeError as error:
        raise hunt.Usage(f"{path}: {error}")
    for id, entry in entries.items():
        if not isinstance(entry, dict) or not isinstance(entry.get("equivalent"), bool) or not entry.get("reason"):
            raise hunt.Usage(f"{path}: {id} needs `equivalent` (true or false) and a `reason`")
    return entries


def hunt_sample(arguments):
    explained = explanations()
    drawn = mutations.drawn(hunt.ROOT, arguments.seed)
    if unknown := set(arguments.only) - {one.id for one in drawn}:
        raise hunt.Usage(f"unknown mutant {', '.join(sorted(unknown))}")
    WORK.mkdir(parents=True, exist_ok=True)
    hunt.say("building the unmutated control")
    builder = Builder()
    control = Control(builder.control)
    saved = {} if arguments.fresh else load(WORK / "results.json")
    results = []
    for one in (one for one in drawn if one.id in arguments.only or not arguments.only):
        key = f"{one.id} {arguments.seconds}"
        found = saved.get(key)
        again = found and arguments.survivors and found["outcome"] == "survived" and found["build"] != control.build
        if not found or again or arguments.only:
            found = saved[key] = dict(examine(one, builder, control, arguments.seconds), build=control.build)
            save(WORK / "results.json", saved)
            detail = f" ({found.get('effect') or found.get('property')}, run {found['runs']})" if "runs" in found else ""
            hunt.say(f"{len(results) + 1}/{len(arguments.only) or arguments.count} {one.id} {one.file}:{one.line} "
                     f"{one.operator}: {found['outcome']}{detail}")
        if found["outcome"] == "does not compile":
            continue
        results.append(dict(found, id=one.id, file=one.file, line=one.line, operator=one.operator, before=one.before(),
                            after=one.after(), **(explained.get(one.id, {}) if found["outcome"] == "survived" else {})))
        if len(results) == arguments.count:
            break
    if old := sum(result["build"] != control.build for result in results):
        hunt.say(f"{old} results are from an earlier build; see --survivors and --fresh")
    return results, len(drawn)


def rate_row(name, results):
    count = Counter(result["outcome"] for result in results)
    killed = len(results) - count["survived"]
    equivalent = sum(result.get("equivalent", False) for result in results)
    rate = f"{100 * killed // (len(results) - equivalent)} %" if len(results) > equivalent else ""
    return (name, len(results), *(count[kill] for kill in KILLS), equivalent, count["survived"] - equivalent, rate)


def survivor_row(result):
    code = result["before" if result["operator"] == "drop" else "after"]
    return (result["id"], f"{result['file']}:{result['line']}", result["operator"],
            f"`{code[:120]}{'...' if code[120:] else ''}`", result["effect"],
            ("equivalent: " if result.get("equivalent") else "") + result.get("reason", "**not explained**"))


def document(results, places, arguments):
    text = f"""`script/mutants --mechanical {arguments.count} --seed {arguments.seed} --seconds {arguments.seconds}`
        draws mutants uniformly from {places} places in `core`: a negated condition, a dropped call, an error
        by one, or two statements swapped around a suspension. Each is hunted for {arguments.seconds} CPU seconds, by
        the simulator alone. A mutant is killed by an *oracle*, by a failed *check*, or by a *crash* or *hang* of the
        run. The kill rate leaves out the survivors that `tests/mutants/survivors.toml` explains as *equivalent*.
        Only a seed whose survivors that file does not list gives an unseen sample."""
    folders = {}
    for result in results:
        folders.setdefault(result["file"].rpartition("/")[0], []).append(result)
    rows = [rate_row(folder, folders[folder]) for folder in sorted(folders)] + [rate_row("all", results)]
    parts = ["## Mechanical mutants\n", report.wrapped(text) + "\n",
             report.markdown_table(("folder", "mutants", *KILLS, "equivalent", "other survivors", "kill rate"), rows)]
    survivors = sorted((one for one in results if one["outcome"] == "survived"), key=lambda r: (r["file"], r["line"]))
    if survivors:
        heads = ("survivor", "place", "operator", "mutated line, or dropped call", "effect", "explanation")
        parts.append(report.markdown_table(heads, map(survivor_row, survivors)))
    return "\n".join(parts)


def main():
    parser = argparse.ArgumentParser(prog="script/mutants --mechanical", description=__doc__.partition(": ")[2])
    parser.add_argument("count", nargs="?", type=int, default=200, metavar="N", help="number of mutants (default 200)")
    parser.add_argument("--seed", type=int, default=1, help="selects the sample (default 1)")
    parser.add_argument("--seconds", type=int, default=5, metavar="CPU", help="CPU seconds per mutant (default 5)")
    parser.add_argument("--survivors", action="store_true", help="hunt the survivors of earlier builds again")
    parser.add_argument("--fresh", action="store_true", help="discard all saved results")
    parser.add_argument("--only", nargs="+", default=[], metavar="ID",
                        help="hunt only these mutants, again; the last stays as build/mutants/mechanical/mneme")
    parser.add_argument("--json", action="store_true", help="print one JSON object on stdout and nothing else")
    parser.add_argument("--write", action="store_true", help="also write the report to build/mutants/mechanical.md")
    arguments = parser.parse_args()
    if arguments.count < 1 or arguments.seconds < 1 or (arguments.only and arguments.write):
        parser.error("N and --seconds must be at least 1, and --only excludes --write")
    with hunt.lock():
        results, places = hunt_sample(arguments)
    text = document(results, places, arguments)
    if arguments.write:
        (hunt.SCRATCH / "mechanical.md").write_text(text)
    print(json.dumps({"places": places, "mutants": results}, indent=1) if arguments.json else text)
    return hunt.MISSED if any(one["outcome"] == "survived" and "reason" not in one for one in results) else hunt.OK


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (hunt.Usage, hunt.Broken) as error:
        hunt.say(f"mutants: {error}")
        sys.exit(hunt.USAGE if isinstance(error, hunt.Usage) else hunt.HARNESS)
    except KeyboardInterrupt:
        sys.exit(hunt.INTERRUPTED)
