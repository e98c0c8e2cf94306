#!/usr/bin/env python3
"""Tests `mneme replay --at`: it shows the state of a run at any moment, and going to and fro does not change the run.

usage: time_travel.py MNEME
"""
import functools
import os
import re
import shutil
import signal
import subprocess
import sys
import time

UNAVAILABLE, USAGE = 69, 2
RUN = ("7", "--scenario", "calm", *(f"--set={it}" for it in ("nodes=3", "copies=3", "applications=0", "transfers=4")))
MOST_PROCESSES = 22  # 20 snapshots, the first process and the last one
MNEME = sys.argv[1]


def require(condition, what, output):
    if not condition:
        sys.exit(f"this does not hold: {what}\n{output}")


def replay(*flags, **more):
    return subprocess.run([MNEME, "replay", *RUN, *flags], capture_output=True, text=True, timeout=120, **more)


@functools.cache
def usual_result():
    return replay().stdout


def travel(at, *commands):
    """Returns what the session prints."""
    done = replay("--at", at, input="\n".join(commands))
    require(done.returncode == 0 and not done.stderr, f"{commands} succeed", f"{done.returncode} {done}")
    return done.stdout


def events(output):
    """The events before which the run has stopped."""
    return [int(number) for number in re.findall(r"^\d+\.\d{6} s, before event (\d+) of ", output, re.M)]


def moments_are_found():
    at = travel("3.5s", "go 500", "step 20", "", "back 5")
    require(events(at)[1:] == [500, 520, 540, 535], "steps have their length, and an empty line repeats one", at)
    at = travel("3.5s", "back")
    times = [float(text) for text in re.findall(r"^(\d+\.\d+) s, before", at, re.M)]
    require(times[1] < 3.5 <= times[0], "a time is the first event from then on", at)
    for nth in (3, 1):
        at = travel("20s", f"go election_won:{nth}", "nodes", "probes", "back", "probes")
        counts = [int(count) for count in re.findall(r"^ +(\d+)  election_won$", at, re.M)]
        before = counts[1] if counts[1:] else 0  # one event may win several elections
        require(before < nth <= counts[0] and "leads " in at, "a probe is found, also backwards", at)


def state_is_the_same_again():
    """The same moment has the same state, whichever way leads there."""
    look = ["nodes", "node n1", "node n2", "table n1 k1", "table n2 k1", "table n3 k1", "flight", "disk n2", "log 50"]
    # Data arrives at n1 right after a successful write, so some node leads then.
    trace = replay("-vv").stdout
    writes = list(re.finditer(r" client +SET .* -> OK", trace))
    arrival = re.compile(r"^ *(\d+) .* net +n\d -> n1 connection \d+: \d+ bytes", re.M)
    event = arrival.search(trace, writes[len(writes) // 2].end())[1]
    # Neither way may leave the run, because a step stops at its ends.
    earlier, later = int(event) // 2, (int(re.search(r"(\d+) events, trace hash", trace)[1]) - int(event)) // 2
    once = travel(event, *look)
    there = once.index(f"before event {event} of n1: data arrives")
    for way in ([f"back {earlier}", f"step {earlier}"], [f"step {later}", f"back {later}"], ["step", "back"],
                ["go end", f"go {event}"]):
        again = travel(event, *way, *look)
        require(again.endswith(once[there:]), f"{way} leads to the same state", f"{once}\n--- and then\n{again}")
    for wanted in (r"^n\d +runs .*leads \d \(term \d+, commit \d+\)", r"^  log: last entry \d+ of term \d+; durable",
                   r"^  table: \d+ keys", r", in group \d", r"^arrives +\d+\.\d+ s +n\d -> n1", r"\d  wal/wal-0"):
        require(re.search(wanted, once, re.M), f"the state has: {wanted}", once)
    state = once[there:once.index(" not synced ")]
    require(all(len(line) <= 100 for line in state.splitlines()), "lines have at most 100 columns", state)


def logs_and_tables_are_listed():
    logs = travel("6s", "log n2 3").split("before event")[1]
    entries = re.findall(r"^ +\d+  term \d+ +(?:durable|unsynced) ", logs, re.M)
    require(0 < len(entries) <= 3 * logs.count("\ngroup "), "each replica shows its last entries", logs)
    shown = travel("6s", "log n1 50", "log n2 50", "table n1", "table n2").split("before event")[1]
    for wanted in (r"durable +committed +\w+ k\d", r"^group \d: \d+ keys", r'^  k\d+ +"'):
        require(re.search(wanted, shown, re.M), f"the lists have: {wanted}", shown)
    require(all(len(line) <= 100 for line in shown.splitlines()), "lines have at most 100 columns", shown)
    told = travel("100", "log c1", "log n1 x")
    require("c1 has no log" in told and "'x' is not a number" in told, "mistakes are told", told)


def unsynced_bytes_are_shown():
    trace = replay("-vv", "--node", "n1", "--from", "5s").stdout
    write = re.search(r"^ *(\d+) .* disk +(wal/\S+): (\d+) bytes written at \d+, sync begins", trace, re.M)
    event, path, size = write.groups()
    disk = travel(str(int(event) + 1), "disk n1")
    require(re.search(rf"^ +\d+ +{size}  {path}$", disk, re.M), "bytes are not synced while the sync runs", disk)


def run_stays_the_same():
    usual = usual_result()
    gone = travel("3s", "back 700", "step", "go 28.5s", "nodes", "go 4s", "flight", "go end", "back 2000", "go end")
    require(gone.count(usual) == 2 and usual.startswith("pass "), "the result and the trace hash stay", usual + gone)


def mistakes_are_told():
    for at, said in (("electon_won", "no moment; the nearest is 'election_won'"), ("5 weeks", "is not a duration")):
        done = replay("--at", at)
        require(done.returncode == USAGE and said in done.stderr, f"--at {at} is refused", done)
    for flags in (["--gdb"], ["--at", "3s", "--until", "4s"]):
        require(replay(*flags).returncode == USAGE, f"{flags} is refused", flags)
    told = travel("100", "nods", "go nowhere", "step -1", "node n99", "disk", "table c1 k1", "back 5000")
    for said in ("unknown command 'nods'; the nearest is 'nodes'", "'nowhere' is no moment", "'-1' is not a number",
                 "no machine 'n99'; this run has n1, ", "c1 has no table", "before event 1 of "):
        require(said in told, f"the answer has: {said}", told)


def chain(pid):
    """The process and those that it waits for, directly or not."""
    pids = [pid]
    while True:
        try:
            with open(f"/proc/{pids[-1]}/task/{pids[-1]}/children", encoding="utf-8") as children:
                child = children.read().split()
        except FileNotFoundError:
            return pids
        if not child:
            return pids
        pids.append(int(child[0]))


class Session:
    def __init__(self, at):
        self.process = subprocess.Popen([MNEME, "replay", *RUN, "--at", at], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.event = self.stop()

    def stop(self):
        """Reads until the run has stopped, and returns the number of the event."""
        said = ""
        while not events(said):
            line = self.process.stdout.readline()
            require(line, "the run stops", said)
            said += line
        self.said = said
        return events(said)[0]

    def send(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()
        return self.stop()


def ended(pids):
    for _ in range(100):
        if not any(os.path.exists(f"/proc/{pid}") for pid in pids):
            return True
        time.sleep(0.1)
    return False


def processes_are_few_and_end():
    session = Session("20000")
    for _ in range(30):
        session.send("step 1100")
        pids = chain(session.process.pid)
        require(2 < len(pids) <= MOST_PROCESSES, "few snapshots are alive", pids)
    # The last process dies, as in a crash of the run.
    here = session.send("step 10")
    os.kill(chain(session.process.pid)[-1], signal.SIGSEGV)
    require(session.stop() == here and f"the run crashed in event {here}: Seg" in session.said,
            "a crashed run goes back to the event in which it has crashed", session.said)
    require(session.said.count("the run crashed") == 1, "no snapshot crashes while it reports the crash", session.said)
    pids = chain(session.process.pid)
    session.process.kill()
    session.process.wait(60)
    require(ended(pids), "all processes end if the first one is killed", pids)
    session = Session("20000")
    pids = chain(session.process.pid)
    session.process.stdin.close()
    require(session.process.wait(60) == 0 and ended(pids), "all processes end with the input", pids)


def debugger_shows_the_code():
    done = replay("--at", "3s", "--gdb", env={"PATH": "/nowhere"})
    require(done.returncode == UNAVAILABLE and "install the package gdb" in done.stderr, "a missing gdb is told", done)
    if not shutil.which("gdb"):
        return
    done = replay("--at", "election_won:2", "--gdb", input="backtrace\ncontinue\n")
    if "ptrace: Operation not permitted" in done.stdout + done.stderr:
        return  # a container without the right to debug
    require("start_leading" in done.stdout, "gdb stops in the code that reaches the probe", done)
    require(usual_result() in done.stdout, "the run under gdb is the same", done)


def main():
    moments_are_found()
    state_is_the_same_again()
    logs_and_tables_are_listed()
    unsynced_bytes_are_shown()
    run_stays_the_same()
    mistakes_are_told()
    processes_are_few_and_end()
    debugger_shows_the_code()


main()
