#!/usr/bin/env python3
"""Tests `mneme replay` with case files.

usage: replay.py MNEME [STORIES]

STORIES is the number of whole seeds whose stories are measured.
"""
import functools
import json
import os
import re
import subprocess
import sys
import tempfile

from small_runs import FAILING, SMALL

VIOLATED, USAGE, NOT_REPRODUCED, IO = 1, 2, 5, 74
LINE = re.compile(r" *(\d+) +(\d+\.\d{6}) +(\w+) +(\w+) +(.*)")  # event, time, machine, area, text
STORIES = int(sys.argv[2]) if len(sys.argv) > 2 else 4
# A case of a small run that passes.
CASE = """format = 1
build = "abc1234 gcc-13 release"
scenario = "kv"
seed = 2
[options]
duration = 2000
operations = 100
tamperings = 0
intrusions = 0
audit_views = 0
audit_limits = 0
"""


def require(condition, what, run):
    if not condition:
        sys.exit(f"{what}\nexit code {run.returncode}\n{run.stdout}\n{run.stderr}")


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


@functools.cache
def plain_replay(mneme, case):
    return run(mneme, "replay", case)


def settings_override_the_case(mneme, case):
    plain = plain_replay(mneme, case)
    require(plain.returncode == 0, "the case passes", plain)
    changed = run(mneme, "replay", case, "--set", "operations=50")
    same = run(mneme, "replay", "2", "--set", "duration=2000", "--set", "operations=50", "tamperings=0", "intrusions=0",
               "audit_views=0", "audit_limits=0")
    require(changed.returncode == 0 and changed.stdout == same.stdout != plain.stdout, "--set changes the run", changed)
    for flag, value in (("--scenario", "calm"), ("--branch", "9.1")):
        done = run(mneme, "replay", case, flag, value)
        require(done.returncode == USAGE and f"use {flag} only with a seed" in done.stderr, f"{flag} is refused", done)


def until_ends_only_longer_runs(mneme, case):
    cut = run(mneme, "replay", case, "--until", "1s")
    require(cut.returncode == 0 and cut.stdout.startswith("stopped at 1s, before the end"), "--until ends a run", cut)
    whole = run(mneme, "replay", case, "--until", "500s")
    require(whole.returncode == 0 and whole.stdout == plain_replay(mneme, case).stdout,
            "a run that ends before --until has its usual result", whole)
    found = run(mneme, "sim", "--seeds", "1..40", *FAILING, "--json", "--out", os.path.dirname(case))
    require(found.returncode == VIOLATED, "some seeds fail", found)
    failing = json.loads(found.stdout)["failures"][0]["case"]
    failed = run(mneme, "replay", failing, "--until", "500s")
    require(failed.returncode == VIOLATED and failed.stdout == run(mneme, "replay", failing).stdout,
            "a run that fails before --until is a failure", failed)
    with open(failing, "r+", encoding="utf-8") as file:
        text = re.sub('trace_hash = "[0-9a-f]*"', 'trace_hash = "0123456789abcdef"', file.read())
        file.seek(0)
        file.write(text)
    other = run(mneme, "replay", failing)
    require(other.returncode == VIOLATED and "the case still fails, but not exactly as recorded" in other.stderr,
            "a case that fails in another way is a failure", other)


@functools.cache
def trace(mneme, case, *flags):
    done = run(mneme, "replay", case, *flags)
    *lines, result = done.stdout.splitlines()
    require(done.returncode == 0 and result == plain_replay(mneme, case).stdout.strip(), f"{flags}: same run", done)
    require(lines and all(map(LINE.fullmatch, lines)), f"{flags}: every line has all columns", done)
    return [LINE.fullmatch(line).groups() for line in lines], done


def traces_have_levels_and_filters(mneme, case):
    story, done = trace(mneme, case, "--trace")
    areas = {area for _, _, _, area, _ in story}
    require(len(story) < 100 and {"fault", "raft"} <= areas and not areas & {"disk", "net"}, "a short story", done)
    require(any("became leader of group 2" in text for *_, text in story), "leaders are shown", done)
    info, _ = trace(mneme, case, "-v")
    everything, _ = trace(mneme, case, "-vv")
    require(len(story) < len(info) < len(everything), "-v and -vv show more", done)

    for flags, wanted in (
            (["--node", "2"], lambda at, node, area, text: node == "n2" or node == "world" and "n2" in text),
            (["--node", "n2", "--node", "c1"], lambda at, node, area, text: node in ("n2", "c1", "world")),
            (["--client", "--key", "k1"], lambda at, node, area, text: area == "client" and re.search(r"\bk1\b", text)),
            (["--group", "2"], lambda at, node, area, text: re.search(r"\bgroup[ -]2\b", text)),
            (["-vv", "--from", "1s"], lambda at, node, area, text: float(at) >= 1)):
        lines, done = trace(mneme, case, *flags)
        require(all(wanted(*line[1:]) for line in lines), f"{flags} chooses lines", done)
    calls = [text for *_, text in trace(mneme, case, "--client")[0]]
    require(any(re.match(r"calls \w+ k\d", text) for text in calls) and any(" from n" in text for text in calls),
            "operations have a start, and an end with the node that answered", done)
    done = run(mneme, "replay", case, "--client", "--set", "sessions=100", "retrying=0", "duration=5s")
    require(re.search(r"sends .* to n\d, session \d+, number \d+", done.stdout), "session numbers are shown", done)
    unknown = run(mneme, "replay", case, "--node", "n99")
    require(unknown.returncode == USAGE and "this run has world, n1" in unknown.stderr, "machines are listed", unknown)


def log_chooses_servers_and_levels(mneme, case):
    everything, _ = trace(mneme, case, "-vv")
    for flags, nodes in ((["--log", "node=2"], ["n2"]), (["--log", "node=2:debug", "--trace"], ["n2"]),
                         (["--log", "node=1", "--log", "node=3"], ["n1", "n3"])):
        lines, done = trace(mneme, case, *flags)
        require(lines == [line for line in everything if line[2] in nodes], f"{flags} has all lines of {nodes}", done)
    lines, done = trace(mneme, case, "--log", "node=2:info")
    require(lines == [line for line in trace(mneme, case, "-v")[0] if line[2] == "n2"], "the level counts", done)
    for wrong in ("2", "node=0", "node=99", "node=2:loud"):
        done = run(mneme, "replay", case, "--log", wrong)
        require(done.returncode == USAGE and "write node=N or node=N:LEVEL" in done.stderr, f"{wrong} is refused", done)


def former_names_are_only_for_case_files(mneme, case):
    for former in ("delusions", "exact_excuses", "exiles", "hunts", "related"):
        done = run(mneme, "replay", case, "--plan", "--set", f"{former}=1")
        require(done.returncode == USAGE and f"unknown option '{former}'" in done.stderr, f"{former} is refused", done)
    older = f"{case}.older"
    with open(case) as new, open(older, "w") as old:
        text = re.sub(r"(?m)^previous_release = .*\n", "", new.read())
        old.write(text.replace("[options]\n", "[options]\nprevious_release = 3\n"))
    done = run(mneme, "replay", older, "--options")
    require(re.search(r"previous_release=1\b", done.stdout), "the oldest release stands for an older one", done)
    with open(older, "w") as old:
        old.write('format = 2\nseed = 1\n[plan]\nfaults = ["  0.5s hunts id=37000 nth=2", "  0.6s kills on=n1 for=1s"]\n'
                  '# end of the case\n')
    done = run(mneme, "replay", older, "--plan")
    require(done.returncode == 0 and "kill" in done.stdout, "a plan opens without its hunts", done)


def branches_can_leave_at_an_event(mneme):
    def events(*flags):
        done = run(mneme, "replay", "1", *SMALL, "-vv", *flags)
        return [line for line in done.stdout.splitlines() if LINE.fullmatch(line)], done

    whole, _ = events()
    first, done = events("--branch", "500.1")
    place = next((at for at, line in enumerate(first) if line.endswith(" branch 500.1")), None)
    require(place and first[place].split()[0] == "500" and first[:place] == whole[:place], "it leaves there", done)
    second, _ = events("--branch", "500.2")
    require(whole[place:] != first[place + 1:] != second[place + 1:], "each branch has its own future", done)
    _, done = events("--branch", "500.1", "--branch", "400.1")
    require(done.returncode == USAGE and "is not later than 500.1" in done.stderr, "branches are in order", done)
    for branch in ("99999999.1", "n1:election_won:900.0s:1"):
        _, done = events("--branch", branch)
        require(done.returncode == USAGE and "never reaches the place" in done.stderr, "no branch, no pass", done)


def stories_have_about_100_lines(mneme):
    lengths = []
    for seed in map(str, range(1, STORIES + 1)):
        done = run(mneme, "replay", seed, "--trace", "--set", "kind=cluster")
        lengths.append(done.stdout.count("\n"))
        require(not re.search(r" c\d+ +process | ambush: | over: ", done.stdout), "routine lines are left out", done)
    require(60 < sum(lengths) / len(lengths) < 130, f"stories have about 100 lines, not {lengths}", done)
    done = run(mneme, "replay", "7", "-v")
    require(re.search(r" c1 +process +starts", done.stdout), "-v has the routine lines", done)


def plans_are_printed(mneme):
    done = run(mneme, "replay", "7", "--plan", "--until", "1s")
    require(done.returncode == 0 and re.match(r" *\d+ +\d+\.\d+ s  \w", done.stdout), "--plan lists faults", done)
    done = run(mneme, "replay", "7", "--options", "--set", "kind=cluster", "--set", "nodes=5", "--until", "1s")
    drawn = dict(re.findall(r"(\w+)=(\S+)", done.stdout))
    require(done.returncode == 0 and drawn["nodes"] == "5" and drawn["strategy"].isalpha(),
            "--options lists the given and the drawn options", done)


def traces_end_with_their_output(mneme, case):
    with subprocess.Popen([mneme, "replay", case, "-vv"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as reader:
        reader.stdout.readline()
        reader.stdout.close()
        said = reader.stderr.read()
    if said or reader.returncode != 0:
        sys.exit(f"replay does not end quietly when its reader does: exit code {reader.returncode}: {said}")
    with open("/dev/full", "w", encoding="utf-8") as full:
        done = subprocess.run([mneme, "replay", case, "-vv"], stdout=full, stderr=subprocess.PIPE, text=True,
                              timeout=120)
    require(done.returncode == IO and done.stderr.count("\n") == 1 and "cannot write" in done.stderr,
            "a full disk is told in one sentence", done)


def histories_can_be_checked(mneme, case):
    history = case + ".jsonl"
    for command in (["replay", case], ["sim", "--seed", "1", "--set", "duration=2000", "--set", "operations=100"]):
        done = run(mneme, *command, "--history", history)
        require(done.returncode == 0, "the history is written", done)
        checked = run(mneme, "check", history)
        require(checked.returncode == 0 and "linearizable: " in checked.stdout, "the history is linearizable", checked)
        os.remove(history)


def fixed_cases_are_told(mneme, case):
    with open(case, "r+", encoding="utf-8") as file:
        text = file.read()
        file.seek(0)
        file.write('property = "linearizable"\ntrace_hash = "0123456789abcdef"\n' + text)
    done = run(mneme, "replay", case)
    require(done.returncode == NOT_REPRODUCED and "no longer fails; at commit abc1234," in done.stderr,
            "a case whose bug is fixed no longer fails", done)
    changed = run(mneme, "replay", case, "--set", "operations=50")
    require(changed.returncode == 0, "a changed case is not compared with the recorded run", changed)


def main():
    with tempfile.TemporaryDirectory() as folder:
        case = os.path.join(folder, "small.case")
        with open(case, "w", encoding="utf-8") as file:
            file.write(CASE)
        settings_override_the_case(sys.argv[1], case)
        until_ends_only_longer_runs(sys.argv[1], case)
        traces_have_levels_and_filters(sys.argv[1], case)
        log_chooses_servers_and_levels(sys.argv[1], case)
        former_names_are_only_for_case_files(sys.argv[1], case)
        branches_can_leave_at_an_event(sys.argv[1])
        stories_have_about_100_lines(sys.argv[1])
        plans_are_printed(sys.argv[1])
        traces_end_with_their_output(sys.argv[1], case)
        histories_can_be_checked(sys.argv[1], case)
        fixed_cases_are_told(sys.argv[1], case)


main()
