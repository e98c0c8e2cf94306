#!/usr/bin/env python3
"""Tests configuration, scenario and case files as people save them, values as they type them, and the limits of files.

usage: saved_input.py MNEME
"""
import json
import os
import resource
import subprocess
import sys
import tempfile

from small_runs import LIGHT

USAGE = 2
MNEME = os.path.abspath(sys.argv[1])
SMALL = ["--set", "duration=500ms", "operations=10", "audit=reads"]
CONFIG = '# a short run\nscenario = "calm"\nseed = 3\nset = ["duration=500ms", "operations=10", "audit=reads"]\n'
SCENARIO = ('# a short run\nextends = "calm"\n\n[workload]\nduration = "500ms"\noperations = 10\n'
            '[properties]\naudit = "reads"\n')
OPTIONS = "\n".join(["[options]", *LIGHT, "duration=500", "operations=10\n"]).replace("=", " = ")
CASE = f"# mneme case\nformat = 2\nseed = 3\n\n{OPTIONS}# end of the case\n"
OLD_CASE = f"# mneme case\nformat = 1\nseed = 3\n\n{OPTIONS}"
READERS = {"config": ["sim", "--json", "--config"], "scenario": ["sim", "--json", "--seed", "3"], "case": ["replay"],
           "node's config": ["node", "--listen", "nowhere", "--config"]}
FORMS = {
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "BOM": lambda text: text.encode("utf-8-sig"),
    "no last line break": lambda text: text.rstrip().encode(),
    "blank lines": lambda text: text.replace("\n", "\n \n").encode(),
    "Latin-1 comment": lambda text: ("# Größe\n" + text).encode("latin-1"),
}
PARTS = ".".join("a" * 50_000)
BEYOND_LIMITS = {
    "dotted key": f"{PARTS} = 1\n",
    "header": f"[{PARTS}]\n",
    "list of tables": f"[[{PARTS}]]\n",
    "key in an inline table": f"a = {{ {PARTS} = 1 }}\n",
    "lists": "a = " + "[" * 100_000,
    "inline tables": "a = " + "{a = " * 100_000,
    "dotted keys in inline tables": "a = " + ("{" + ".".join("a" * 60) + " = ") * 200 + "1" + "}" * 200,
    "tables": "".join(f"[t{n}.a]\n" for n in range(60_000)),
    "long key": "a" * 900_000 + " = 1\n",
    "values": "a = [" + "1," * 7_000_000 + "]\n",
}
HOSTILE = "x\n::error::y\x1b[2J\u009b\r##[error]z"
wrong = []


def limit_memory():
    resource.setrlimit(resource.RLIMIT_AS, (1_000_000 * 1024,) * 2)


with open(MNEME, "rb") as binary:
    LIMIT = None if b"__asan_report_error" in binary.read() else limit_memory  # AddressSanitizer reserves terabytes


def run(*arguments, **options):
    return subprocess.run([MNEME, *arguments], capture_output=True, encoding="utf-8", timeout=120, **options)


def saved(content, name="file"):
    with open(name, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())
    return name


def result(*arguments, **options):
    """Returns what identifies the run."""
    done = run(*arguments, **options)
    if done.returncode == 0 and "--json" in arguments:
        return 0, json.loads(done.stdout)["trace_hash"]
    return done.returncode, done.stdout or done.stderr


def alike(what, found, expected):
    if found != expected or expected[0] != 0:
        wrong.append(f"{what}: {found} instead of {expected}")


def refused(what, arguments, sentence):
    done = run(*arguments, preexec_fn=LIMIT)
    if (done.returncode != USAGE or sentence not in done.stderr or not done.stderr[:-1].isprintable()
            or "##[" in done.stderr or len(done.stderr) > 30_000):
        wrong.append(f"{what}: exit code {done.returncode} and not '{sentence}' in one line: {done.stderr[:300]!r}")


def files_are_read_as_saved():
    for kind, text in (("config", CONFIG), ("scenario", SCENARIO), ("case", CASE), ("case", OLD_CASE)):
        expected = result(*READERS[kind], saved(text))
        for form, save in FORMS.items():
            alike(f"{kind} with {form}", result(*READERS[kind], saved(save(text))), expected)
        if kind != "scenario":
            alike(f"{kind} in a pipe", result(*READERS[kind], "/dev/stdin", input=text), expected)
    if "may be cut off" not in run("replay", saved(OLD_CASE[:-2])).stderr:
        wrong.append("a case of format 1 that ends within a number causes no warning")


def other_things_are_no_files():
    os.mkfifo("pipe")
    refused("a scenario in a pipe", ["sim", "pipe"], "is a pipe")
    refused("a log in a pipe", ["inspect", "wal", "pipe"], "is a pipe")
    for kind, command in READERS.items():
        refused(f"a directory as {kind}", [*command, "."], "it is a directory")
        refused(f"/dev/zero as {kind}", [*command, "/dev/zero"], "is larger than")
        refused(f"a long name as {kind}", [*command, "x" * 300], "File name too long")
        for encoding in "utf-16", "utf-16-be", "utf-32":
            refused(f"{encoding} as {kind}", [*command, saved(CONFIG.encode(encoding))], "save it as UTF-8")
        refused(f"a binary file as {kind}", [*command, saved(b"\x7fELF\x02\x01\x01\0\0\0")], "binary")


def empty_scenarios_are_refused():
    for text in ("", "\n", "\ufeff", "# later\n", "[cluster]\n[faults]\n"):
        refused(f"the scenario {text!r}", ["sim", saved(text)], "is an empty scenario")
    refused("/dev/null as a scenario", ["replay", "1", "--scenario", "/dev/null"], "is an empty scenario")


def limits_hold():
    for what, text in BEYOND_LIMITS.items():
        for kind, command in READERS.items():
            refused(f"{what} in a {kind}", [*command, saved(text)], "the limit")
    os.truncate(saved(""), 100 << 20)
    for kind, command in READERS.items():
        refused(f"100 MiB as {kind}", [*command, "file"], "the limit")
    long = "x" * 10_000_000
    refused("a long name of a scenario", ["sim", saved(f'extends = "{long}"')], "no built-in scenario")
    refused("a long name of a system", ["replay", saved(f'system = "{long}"\n{CASE}')], "no system")
    refused("a long line of a plan", ["replay", saved(f'{CASE}[plan]\nfaults = ["1s {long}"]')], "the limit")
    refused("the most values", ["replay", saved(f'{CASE}x = [{"{}," * 1_499_000}]')], "must be a whole number")
    if os.uname().machine == "x86_64":
        guests = f'[machine.a]\ncount = 60\nrun = "true"\nfiles.f = "{"{ip}" * 2_000_000}"\n'
        refused("a large file on many machines", ["sim", saved(guests)], "the limit")


def values_are_read_as_typed():
    def with_settings(*settings):
        return result("sim", "calm", "--json", "--seed", "3", *SMALL, *settings)

    expected = with_settings("segment=1024", "max_append=2000", "lost_after=90000")
    alike("units", with_settings("segment=1mb", "max_append=2k", "lost_after=1m30s"), expected)
    alike("a list with blanks", with_settings("segment=1Mi, max_append = 02000, lost_after=90 seconds, "), expected)
    alike("a decimal unit", with_settings("segment=1M..1M"), with_settings("segment=977"))
    text = SCENARIO + '[cluster]\nsegment = "1mb"\nmax_append = ["2K", "2000b"]\nlost_after = "1.5 minutes"\n'
    alike("units in a scenario", result(*READERS["scenario"], saved(text)), expected)
    sim = ["sim", "calm", "--json", *SMALL]
    alike("08", result(*sim, "--seed", " 03", "-j", "08"), result(*sim, "--seed", "3"))
    alike("a variable with CR", result(*sim, env={**os.environ, "MNEME_SIM_SEEDS": "3..3\r", "MNEME_SIM_JOBS": "1\r"}),
          result(*sim, "--seed", "3"))
    for arguments, sentence in (
            (["sim", "--jobs", "01025"], "1025 not in range"),
            (["sim", "--jobs", "1,000"], "'1,000' is not a whole number"),
            (["sim", "--branch", "-1"], "-1 is negative"),
            (["sim", "--branch", "9" * 20], "is too large"),
            (["sim", "--set", "segment=1gb"], "out of bounds"),
            (["sim", "--set", "segment=1 pound"], "'1 pound' is not valid"),
            (["sim", "--config", saved("\njobs = 0\n")], "file:2: --jobs: "),
            (["client", "--timeout", "500us", "PING"], "less than a millisecond"),
            (["client", "-h", "127.0.0.010", "PING"], "octal"),
            (["bench", "--size", "9mb"], "9mb is not from 0 bytes to 8 MiB")):
        refused(arguments, arguments, sentence)


def every_written_case_opens():
    if result("replay", saved(OLD_CASE.replace("seed = 3", f"seed = {2 ** 64 - 1}")))[0] != 0:
        wrong.append("a case with the largest seed does not open")
    failing = 'extends = "calm"\n[network]\nlatency = "500ms"\n[properties]\nheal_timeout = "1s"\n'
    scenario = saved(failing, 'a\\d "b".toml')
    run("sim", scenario, "--seeds", "1..10", "-j", "1", *SMALL, "--out", "cases")
    if [run("replay", f"cases/{name}").returncode for name in os.listdir("cases")] != [1]:
        wrong.append("the case of a scenario with quotes in its name does not fail again")


def text_stays_text():
    key = json.dumps(HOSTILE)
    for command in (["sim"], ["replay"], ["sim", "--set"], ["sim", "--config"], ["inspect", "wal"], ["node", "--io"],
                    ["node", "--listen"], ["node", "--password-file"], ["bench", "--mix"], ["client", "PING", "-h"],
                    ["cluster", "status", "--node"], []):
        refused(f"{command} with line breaks", [*command, HOSTILE], "x\\n::error::y\\x1b[2J")
    for kind, command in READERS.items():
        text = f"{key} = 1\n" + (CASE if kind == "case" else "")
        refused(f"a key with line breaks in a {kind}", [*command, saved(text)], "x\\n::error::y\\x1b[2J")


def main():
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        files_are_read_as_saved()
        other_things_are_no_files()
        empty_scenarios_are_refused()
        limits_hold()
        values_are_read_as_typed()
        every_written_case_opens()
        text_stays_text()
    print("\n".join(wrong) or "all input gives the result of its clean form, or a sentence")
    return 1 if wrong else 0


sys.exit(main())
