#!/usr/bin/env python3
"""Stories tell what happened: the calls that clients made, the faults that had an effect, the moment that decided.

usage: stories.py MNEME STORY_SYSTEMS [TEST...]
"""
import json
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

from browser import Browser
from shrink import NOT_REPRODUCED, USAGE, VIOLATED, require, run

INCONCLUSIVE = 4
MNEME, SYSTEMS = map(os.path.abspath, sys.argv[1:3])
KILL = "2s kills on=s1 for=0.1s"
RAISE_AND_READ = ["1s c1.0 RAISE", "3s c1.1 READ"]


def case(system="flag", seed=1, end="5s", options="", **plan):
    lists = "".join(f"{name} = {json.dumps(lines)}\n" for name, lines in plan.items())
    Path("a.case").write_text(f'format = 2\nsystem = "{system}"\nseed = {seed}\nend = "{end}"\n[options]\n{options}\n'
                              f"[plan]\n{lists}# end of the case\n")
    return "a.case"


def explain(*arguments, program=SYSTEMS):
    done = run(program, "explain", *arguments, "--json", "-j", "1")
    require(done.returncode == VIOLATED, "the case is explained", done)
    return json.loads(done.stdout), done


def steps(told, kind, field="text"):
    return [step[field] for step in told["steps"] if step["kind"] == kind]


def failure():
    done = run(SYSTEMS, "sim", "--set", "kills=5", "-j", "1")
    require(done.returncode == VIOLATED, "a seed fails", done)
    return re.search(r"cases/\S+\.case", done.stdout)[0], done


def test_operations_shrink_and_the_system_says_why():
    path, found = failure()
    require("  why: s1 relies on its memory\n" in found.stdout, "sim says why", found)
    told, done = explain(path)
    require(told["why"] == "s1 relies on its memory" and told["complete"], "explain says why", done)
    require(told["operations"] <= 2 and told["from"]["operations"] > 100, "few operations are left", done)
    require(steps(told, "context") == ["calls RAISE -> up", "calls READ -> down"], "they have their replies", done)


def test_closing_operations_are_told():
    told, done = explain(case(faults=[KILL], operations=RAISE_AND_READ[:1], clients=["c1 closing"]))
    require(steps(told, "context", "note") == ["needed", "closing operation"], "the last read is a step", done)
    done = run(SYSTEMS, "explain", told["case"], "-j", "1")
    require(" and 1 of 1 operations, and 1 closing operation\n" in done.stdout, "it is counted", done)


def test_clients_of_the_store_appear_with_what_they_sent():
    """The run fails because an election takes longer than the time to heal."""
    path = case("kv", end="15s", options="clients = 5\nelection_timeout = 3000\nheal_timeout = 1000",
                clients=["c1 keyspace", "c2 hashes", "c3 transfers", "c4 bank"],
                operations=["13s c1.1 SET k45", "14s c1.11 GET k45", "13s c2.1 GET k45", "13s c3.1 SET k45",
                            "13s c4.1 SET k45", "13s c5.1 CAS k0"],
                faults=[f"14.9s power_losses id={n} on=n{n} for=1s" for n in (1, 2, 3)])
    told, done = explain(path, program=MNEME)
    calls = [f"{step['machine']} {step['text']}" for step in told["steps"] if step["kind"] == "context"]
    sent = ["c1 calls DBSIZE; SCAN 0", "c1 calls RANGE c1:", "c2 calls HSETNX", "c3 calls WATCH", "c4 calls WATCH",
            "c5 calls CAS k0 c0.0 c5.1"]
    require(len(calls) == len(sent) and all(map(str.startswith, sorted(calls), sent)), "each call is told once", done)
    require("k45" not in done.stdout, "the words of the plan are not told", done)


def test_a_close_decides_nothing():
    lost = 0
    for seed in range(1, 17):
        path = case(seed=seed, operations=["1s c1.0 BET"])
        replayed = run(SYSTEMS, "replay", path, "-vv")
        if replayed.returncode != VIOLATED:
            continue
        lost += 1
        require(re.search(r" s1 .* end of stream\n.* verdict ", replayed.stdout), "a close comes last", replayed)
        told, done = explain(path)
        require(told["decided"]["text"] == "c1 receives from s1: <b>down</b>", "the last message is named", done)
    require(lost > 0, "some bets are lost", replayed)


def test_the_count_agrees_with_the_notes():
    faults = [KILL, "2.5s kills id=7 on=s1 for=0.1s", "2.7s pauses on=s1 for=0.1s"]
    told, done = explain(case(faults=faults, operations=RAISE_AND_READ))
    notes = [note.split(",")[0] for note in steps(told, "fault", "note")]
    require(notes == ["not needed", "needed", "not needed"], "one of the two kills is needed", done)
    require((told["faults"], told["from"]["faults"]) == (1, 3), "only that one counts", done)


def test_rot_without_a_file_is_no_damage():
    path = case(faults=["1.5s rots on=s1", "2s tail_rots on=s1 for=0.1s"], operations=RAISE_AND_READ)
    told, done = explain(path)
    harmless = [text.endswith(", but there is no file to damage") for text in steps(told, "fault")]
    require(harmless == [True, True] and not steps(told, "other"), "both faults say so", done)
    require(all(steps(told, "fault", "note")), "they have their notes", done)
    done = run(SYSTEMS, "shrink", path, "-j", "1")
    require("but there is no file to damage" in " ".join(done.stdout.split()), "shrink says so, too", done)


def test_only_the_sync_that_would_help_is_named():
    for seed in range(1, 17):
        path = case("files", seed=seed, faults=["0.5s power_losses on=s1 for=0.1s"])
        done = run(SYSTEMS, "explain", path, "--json", "-j", "1")
        if done.returncode == VIOLATED and '"notes/file"' in done.stdout:
            break
    else:
        require(False, "some power loss takes both files", done)
    done = run(SYSTEMS, "explain", path, "-j", "1")
    require("data/file" in done.stdout and "notes" not in done.stdout, "only the needed file is named", done)


def test_a_stuck_operation_is_told_with_its_own_group():
    done = run(SYSTEMS, "explain", case("groups", faults=["0.5s pauses on=s1 for=0.1s"]), "-j", "1")
    require(set(re.findall(r"(?:group|shard|log)[ -](\d+)", done.stdout)) == {"2"}, "no other group appears", done)
    for line in ("leads group 2", "moves shard 2", "writes group-2/log", "s1 runs", "group 2: leader", "log 2"):
        require(f"{line}\n" in done.stdout, f"the story has '{line}'", done)


def test_messages_have_names():
    """The partition begins when the connection of RAISE stands, and before the reply has arrived."""
    path = case(options="latency = 10000", faults=["1.0401s partitions machines=s1 for=0.1s", KILL],
                operations=RAISE_AND_READ)
    done = run(SYSTEMS, "replay", path, "-vv")
    names = ["RAISE", "up", "READ", "<b>down</b>"]
    require(re.findall(r" us ago \((.*)\)", done.stdout) == names, "the trace has them", done)
    explain(path, "--html", "a.html")
    with Browser() as browser:
        browser.open(os.path.abspath("a.html"))
        labels = browser.evaluate("[...document.querySelectorAll('svg text')].map((label) => label.textContent)")
        require(set(names) <= set(labels) and not browser.errors, f"the arrows have them: {labels}", done)
        require({"lost: RAISE", "lost: up"} & set(labels), f"so do those of lost messages: {labels}", done)


def test_a_case_names_the_program():
    path, done = failure()
    build = re.search(r'build = ".*; (story_systems 1\.4\.0 \w{12})"', Path(path).read_text())
    require(build, "the case has name, version and hash", done)
    other = shutil.copy(SYSTEMS, ".")
    with open(other, "ab") as file:
        file.write(b"another build")
    done = run(other, "sim", "--set", "kills=5", "-j", "1", "--out", "other")
    require("; story_systems 1.4.0 " in done.stdout and build[1] not in done.stdout, "the hash differs", done)
    Path(path).write_text('end = "1ms"\n' + Path(path).read_text())
    done = run(other, "replay", path)
    require(done.returncode == NOT_REPRODUCED and f"in build {build[1]}," in done.stderr, "replay names it", done)


def test_wrong_operations_are_refused():
    for line, sentence in (("1s c1.0 JUMP", "operation c1.0: expected READ or RAISE or BET, not 'JUMP'"),
                           ("1s c1.0 READ 5", "expected the end, not '5'"), ("1s c1.0", "expected another word"),
                           ("1s c2.0 READ", "'c2' is not one of the clients"), ("1s READ", "such as c1.17"),
                           ("1s c1.1 READ", "two operations c1.1"), ("c1.0 READ", "is not a time")):
        done = run(SYSTEMS, "replay", case(operations=[line, "2s c1.1 READ"]))
        require(done.returncode == USAGE and sentence in done.stderr, sentence, done)


def test_explain_shows_progress_and_ends_in_time():
    """The runs sleep. Without the limit, the search would take several minutes."""
    path, _ = failure()
    told, done = explain(path, "--set", "real_time=1000", "--within", "16s", "--html", "a.html")
    require(not told["complete"] and steps(told, "fault") and os.path.exists("a.html"), "there is a story", done)
    require(re.fullmatch(r"(progress: [ -~]+ after \d+ s\n)+", done.stderr), "a pipe gets lines of progress", done)
    done = run(SYSTEMS, "explain", path, "--set", "real_time=1000000", "--within", "300ms")
    require(done.returncode == INCONCLUSIVE and "--within" in done.stderr, "even the first run is stopped", done)


def main():
    for name in sys.argv[3:] or [name for name in globals() if name.startswith("test_")]:
        print(name, flush=True)
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            globals()[name]()


if __name__ == "__main__":
    main()
