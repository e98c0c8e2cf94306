#!/usr/bin/env python3
"""Tests how the simulator's commands answer wrong arguments and output that cannot be written.

usage: command_line.py MNEME [--full]

Without --full, the examples of --help run only a part of a range of seeds, and `corpus add` does not shrink.
"""
import json
import os
import pty
import select
import signal
import subprocess
import sys
import tempfile

import small_runs

VIOLATED, USAGE, INCONCLUSIVE, IO, INTERRUPTED = 1, 2, 4, 74, 130
SMALL = ["sim", "calm", "--seed", "1", "--set", "duration=2000", "operations=100", "audit=reads", "--out",
         "/tmp/mneme-test-cases"]
# Seeds that fail. Their report is longer than the buffer of stdout.
LONG = ["sim", "--seeds", "1..16", "--keep-going", *small_runs.SMALL, "latency=1500ms", "heal_timeout=1s", "--out",
        "/tmp/mneme-test-cases"]
FULL = sys.argv[2:] == ["--full"]
# The examples of `shrink` and `explain` have already shrunk the seed that `corpus add` gets.
SHORTER = {"MNEME_CORPUS_NO_SHRINK": "true"}
MISTAKES = [
    (["smi"], "unknown command 'smi'; the nearest is 'sim'"),
    (["frobnicate"], "unknown command 'frobnicate'"),
    (["sim", "--sedes", "1..3"], "unknown option '--sedes'; the nearest is '--seeds'"),
    (["sim", "--jbos=3"], "unknown option '--jbos'; the nearest is '--jobs'"),
    (["sim", "--colour", "never"], "unknown option '--colour'; the nearest is '--color'"),
    (["sim", "calm", "storm"], "unknown argument 'storm'"),
    (["sim", "stomr"], "no file 'stomr'; the nearest is 'storm'"),
    (["sim", "--set", "kilsl=3"], "unknown option 'kilsl'; the nearest is 'kills'"),
    (["sim", "kilsl=3"], "write --set in front of an option"),
    (["sim", "--color=alwys"], "--color: 'alwys' is not one of auto, always, never; the nearest is 'always'"),
    (["check", "x", "--model", "registr"], "the nearest is 'register'"),
    (["sim", "--branch", "x"], "--branch = x is not a valid value; see"),
    (["restore", "place", "--match", "a*", "--match", "b*"], "--match can be given only once; see"),
    (["corpus", "rnu"], "unknown command 'rnu'; the nearest is 'run'"),
    (["corpus"], "a command is missing: list, run, add, prune; see"),
    ([], "a command is missing: test, sim, replay, "),
    (["node", "--heartbeat", "2 weeks"], "--heartbeat: '2 weeks' is not a duration"),
    (["sim", "--for", "0s"], "write a time above zero"),
    (["sim", "--for", "3 weeks"], "'3 weeks' is not a duration"),
    (["sim", "--for", "9999999h"], "'9999999h' is not a duration"),
    (["sim", "--set", "duration=1.0005s"], "duration = '1.0005s' is not valid"),
    (["sim", "--set", "duration=1.5.5s"], "duration = '1.5.5s' is not valid"),
    (["sim", "--set", "nodes=3.5"], "nodes = '3.5' is not valid"),
]


# Files for `sim --config`, and what the sentence must say.
BAD_FILES = [
    ("\nsedes = 3\n", ":2: unknown key 'sedes'; the nearest is 'seeds'"),
    ("jobs = [1, 2]\n", ":1: 'jobs' must be text, a whole number, true or false"),
    ("jobs = 99999\n", "--jobs: "),
]


def run(*command, stdout=subprocess.PIPE, **options):
    return subprocess.run(command, stdout=stdout, stderr=subprocess.PIPE, text=True, timeout=120, **options)


def settings_have_an_order(mneme):
    """The command line comes before the environment, and that before the file. Returns the mistakes."""
    def seeds(*arguments, **variables):
        done = run(mneme, "sim", "--json", *arguments, env={**os.environ, **variables})
        result = json.loads(done.stdout) if done.returncode == 0 else {"scenario": done.stderr, "seeds": 0}
        return result["scenario"], result["seeds"]

    wrong = []
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "sim.toml")
        with open(path, "w", encoding="utf-8") as file:
            file.write('scenario = "calm"\nseeds = "1..4"\nset = ["duration=1s", "operations=40"]\ncolor = "never"\n')
        for expected, found in (
                (4, seeds("--config", path)),
                (4, seeds(MNEME_SIM_CONFIG=path)),
                (3, seeds("--config", path, MNEME_SIM_SEEDS="1..3")),
                (2, seeds("--config", path, "--seeds", "1..2", MNEME_SIM_SEEDS="1..3")),
                (1, seeds("--config", path, "--seed", "7")),
                (2, seeds("calm", "--set", "duration=1s", "operations=40", "--seeds", "1..2")),
                (1, seeds("--seed", "7", MNEME_SIM_SCENARIO="calm", MNEME_SIM_SET="duration=1s,operations=40"))):
            if found != ("calm", expected):
                wrong.append(f"{expected} seeds of calm are expected, not {found}")
        for text, sentence in BAD_FILES:
            with open(path, "w", encoding="utf-8") as file:
                file.write(text)
            done = run(mneme, "sim", "--config", path)
            if done.returncode != USAGE or sentence not in done.stderr or done.stderr.count("\n") != 1:
                wrong.append(f"{text!r}: exit code {done.returncode}: {done.stderr}")
    return wrong


def clients_have_settings(mneme):
    """No node listens on these ports, so the error shows which setting was used. Returns the mistakes."""
    wrong = []
    for command, config, variables, said in (
            ("cluster status --node 127.0.0.1:1", "", {"MNEME_NODE": "127.0.0.1:2"}, "127.0.0.1:1"),
            ("cluster status", "", {"MNEME_NODE": "127.0.0.1:2", "MNEME_SIM_JOBS": "x"}, "127.0.0.1:2"),
            ("cluster status", 'node = "127.0.0.1:3"\npassword = "x"', {}, "127.0.0.1:3"),
            ("cluster drain n2", "", {"MNEME_CLUSTER_WAIT": "long"}, "--wait: 'long' is not a duration"),
            ("cluster remove", "", {"MNEME_CLUSTER_NODE": "2"}, "NODE is required"),
            ("client ()", "port = 1", {}, "127.0.0.1:1"),
            ("client ()", "port = 1", {"MNEME_CLIENT_PORT": "2"}, "127.0.0.1:2"),
    ):
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(config)
            file.flush()
            done = run(mneme, *command.split(), *(["--config", file.name] if config else []),
                       env={**os.environ, **variables})
        if said not in done.stderr:
            wrong.append(f"{command} with {config!r} and {variables} does not say '{said}': {done.stderr}")
    return wrong


def durations_are_alike(mneme):
    """Returns the mistakes."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.write('extends = "calm"\n[cluster]\nheartbeat = "0.05 s"\n')
        file.flush()
        runs = [run(mneme, "sim", "--seed", "1", "--json", "--for", "60000000us", scenario, "--set", *settings)
                for scenario, *settings in (("calm", "duration=1500", "heartbeat=50"),
                                            ("calm", "duration=1.5s..0.025m", "heartbeat=50.0ms"),
                                            (file.name, "duration=1.5s"))]
    if any(done.returncode for done in runs) or len({json.loads(done.stdout)["trace_hash"] for done in runs}) != 1:
        return [f"equal durations give different runs: {runs}"]
    return []


def progress_needs_a_terminal(mneme):
    """Returns the mistakes."""
    wrong = []
    for terminal, shown in (("xterm", True), ("dumb", False)):
        ours, theirs = pty.openpty()
        subprocess.run([mneme, *SMALL], stdout=subprocess.DEVNULL, stderr=theirs, timeout=120,
                       env={**os.environ, "TERM": terminal})
        os.close(theirs)
        os.set_blocking(ours, False)
        try:
            text = os.read(ours, 10000)
        except OSError:
            text = b""
        os.close(ours)
        if (b" of 1 seeds" in text) != shown or (shown and not text.endswith(b"\r\x1b[K")):
            wrong.append(f"progress with TERM={terminal}: {text}")
    if (done := run(mneme, *SMALL)).stderr:
        wrong.append(f"progress without a terminal: {done.stderr}")
    return wrong


def colours_need_a_terminal(mneme):
    """Returns the mistakes."""
    wrong = []
    for flags, variables, coloured in (([], {}, True), ([], {"NO_COLOR": "1"}, False), ([], {"TERM": "dumb"}, False),
                                       (["--color=never"], {}, False), (["--color=always"], {"NO_COLOR": "1"}, True)):
        ours, theirs = pty.openpty()
        usual = {name: value for name, value in os.environ.items() if name != "NO_COLOR"}
        run(mneme, *SMALL, *flags, stdout=theirs, env={**usual, "TERM": "xterm", **variables})
        os.close(theirs)
        text = os.read(ours, 10000)
        os.close(ours)
        if b"1 passed" not in text or (b"\x1b[" in text) != coloured:
            wrong.append(f"colours on a terminal with {flags} {variables}: {text}")
    for flags in ([], ["--color=always"]):
        if ("\x1b[" in (text := run(mneme, *SMALL, *flags).stdout)) != bool(flags):
            wrong.append(f"colours in a pipe with {flags}: {text!r}")
    return wrong


def endless_runs_end(mneme):
    """By --for, and by Ctrl-C. Returns the mistakes."""
    wrong = []
    endless = [mneme, "sim", "calm", "--set", "duration=1s", "-j1", "--json", "--for"]
    for seconds in (1, 4, 16, 64):  # how long the first seed takes depends on the machine
        done = run(*endless, f"{seconds}s")
        if "too short for a single seed" not in done.stderr:
            break
    if done.returncode != 0 or not seconds <= json.loads(done.stdout)["wall_s"] < seconds + 30:
        wrong.append(f"--for {seconds}s: {done}")
    ours, theirs = pty.openpty()
    with subprocess.Popen([*endless, "60s"], stdout=subprocess.PIPE, stderr=theirs,
                          env={**os.environ, "TERM": "xterm"}) as process:
        select.select([ours], [], [], 60)  # the progress line shows that the seeds run
        process.send_signal(signal.SIGINT)
        text, _ = process.communicate(timeout=120)
    os.close(theirs)
    os.close(ours)
    if process.returncode != INTERRUPTED or json.loads(text)["exit_code"] != INTERRUPTED:
        wrong.append(f"SIGINT: exit code {process.returncode}: {text}")
    return wrong


def a_spent_budget_is_inconclusive(mneme):
    """Returns the mistakes."""
    operations = [*({"op": "append", "value": value} for value in "abcabc"), {"op": "get", "result": "cbacba"}]
    with tempfile.NamedTemporaryFile("w") as file:
        for n, operation in enumerate(operations, 1):
            print(json.dumps({"client": n, "key": "k", "call": n, "return": 10 + n, **operation}), file=file)
        file.flush()
        codes = [run(mneme, "check", file.name, *flags).returncode for flags in ([], ["--steps", "1"])]
    return [] if codes == [0, INCONCLUSIVE] else [f"check without and with --steps 1: exit codes {codes}"]


def help_explains(mneme):
    """Returns the mistakes."""
    wanted = (("sim", "Slurm"), ("node", "elected"), ("check", "EDN map"), ("client", "variable: MNEME_PASSWORD"))
    return [f"{command} --help lacks '{words}'" for command, words in wanted
            if words not in run(mneme, command, "--help").stdout]


def examples_work(mneme):
    """Runs the examples of --help one after the other, except for the long run of `sim`. Returns the mistakes."""
    wrong = []
    mneme = os.path.abspath(mneme)
    with tempfile.TemporaryDirectory() as folder:
        os.mkdir(os.path.join(folder, "corpus"))
        for command in ("sim", "replay", "shrink", "explain", "corpus add", "corpus list", "corpus run", "corpus prune",
                        "corpus", "check", "scenarios"):
            shown = run(mneme, *command.split(), "--help").stdout
            examples = shown[shown.index("Examples:\n"):].splitlines()[1:]
            if len(examples) < 2:
                wrong.append(f"{command} --help has {len(examples)} examples")
            for example in examples:
                if example.split()[1:] == ["sim"]:
                    continue
                variables = {} if FULL else SHORTER | ({"MNEME_SIM_SHARD": "0/20"} if "--seeds" in example else {})
                done = run(*example.split(), cwd=folder, env={**os.environ, **variables})
                if done.returncode not in (0, VIOLATED):
                    wrong.append(f"{example}: exit code {done.returncode}: {done.stderr}")
    return wrong


def processes_on_one_core(mneme):
    """Returns how many processes `mneme sim` starts if it may use only one core."""
    core = min(os.sched_getaffinity(0))
    ours, theirs = pty.openpty()
    process = subprocess.Popen([mneme, "sim", "--seeds", "1..100000", "--keep-going", "--out", "/tmp/mneme-test-cases"],
                               stdout=subprocess.DEVNULL, stderr=theirs, env={**os.environ, "TERM": "xterm"},
                               preexec_fn=lambda: os.sched_setaffinity(0, {core}))
    try:
        select.select([ours], [], [], 60)  # the progress line shows that the processes have started
        with open(f"/proc/{process.pid}/task/{process.pid}/children", encoding="utf-8") as children:
            return len(children.read().split())
    finally:
        process.kill()
        process.wait(60)
        os.close(theirs)
        os.close(ours)


def main():
    mneme = sys.argv[1]
    wrong = []
    for arguments, sentence in MISTAKES:
        done = run(mneme, *arguments)
        if done.returncode != USAGE or done.stdout or sentence not in done.stderr:
            wrong.append(f"{arguments}: exit code {done.returncode}: {done.stdout}{done.stderr}")
    for arguments in (SMALL, [*SMALL, "--json"], LONG, ["scenarios"], ["scenarios", "--options"]):
        with open("/dev/full", "w", encoding="utf-8") as full:
            done = run(mneme, *arguments, stdout=full)
        if done.returncode != IO or "cannot write" not in done.stderr:
            wrong.append(f"{arguments} to a full disk: exit code {done.returncode}: {done.stderr}")
    done = run(mneme, *SMALL, "--for", "1 min", "--set", "heartbeat=50ms")
    if done.returncode != 0:
        wrong.append(f"durations with and without a space: exit code {done.returncode}: {done.stderr}")
    wrong += examples_work(mneme) + settings_have_an_order(mneme) + progress_needs_a_terminal(mneme)
    wrong += durations_are_alike(mneme)
    wrong += clients_have_settings(mneme)
    wrong += help_explains(mneme)
    wrong += colours_need_a_terminal(mneme) + endless_runs_end(mneme) + a_spent_budget_is_inconclusive(mneme)
    if (processes := processes_on_one_core(mneme)) != 1:
        wrong.append(f"with one core, sim starts {processes} processes")
    print("\n".join(wrong) or f"{len(MISTAKES)} mistakes get the right answers")
    return 1 if wrong else 0


sys.exit(main())
