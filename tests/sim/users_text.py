#!/usr/bin/env python3
"""Tests that users' text stays text in all that the simulation commands print: it starts no command of a CI system, and
has no control characters.

usage: users_text.py MNEME ODD_SYSTEMS

ODD_SYSTEMS is the program of odd_systems.cc, whose system `unruly` has such text in keys, values, log lines, verdicts
and states.
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree

MNEME, ODD = map(os.path.abspath, sys.argv[1:3])
NAME = "::error::a\n::error::b\x1b[2J"  # of files and folders
COLOURS = re.compile("\x1b\\[(0|1|31|32|33)m")
CONTROLS = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")
CI_COMMAND = re.compile(r"^\s*::|##\w*\[")
CASE = 'format = 2\nsystem = "{}"\nseed = 1\nproperty = "\\n::error::p\\u001b[2J"\n# end of the case\n'


def printed(*command, exit_code, annotations=0, commands=b"", shows="error::"):
    """Runs the command, checks all that it prints, and returns its stdout."""
    done = subprocess.run(command, input=commands, capture_output=True, timeout=120)
    text = (done.stdout + done.stderr).decode("utf-8", "surrogateescape")
    if "--color=always" in command:
        text = COLOURS.sub("", text)
    # A JSON object is read by a program, and must have the text as it is.
    obeyed = [line for line in text.split("\n") if CI_COMMAND.search(line) and not line.startswith("{")]
    for holds, what in ((done.returncode == exit_code, f"the exit code is {exit_code}, not {done.returncode}"),
                        (not CONTROLS.search(text), "there is no control character"),
                        (not re.search("[\udc80-\udcff]", text), "the output is UTF-8"),
                        (len(obeyed) == annotations, f"there are {annotations} commands for CI: {obeyed}"),
                        (all(line.startswith("::error title=") for line in obeyed), "only annotations are commands"),
                        (shows in text, f"the output has '{shows}'")):
        if not holds:
            sys.exit(f"this does not hold: {what}\n{command}\n{text!a}")
    return done.stdout


def write(path, text):
    pathlib.Path(path).parent.mkdir(exist_ok=True)
    pathlib.Path(path).write_text(text, encoding="utf-8")


def junit_has_the_text():
    suite = xml.etree.ElementTree.parse("junit.xml").getroot()
    assert "\\x1b[2J" in suite[0][0].get("message") and "Städte" in suite[0][0].get("message"), suite[0][0].attrib


def reports_of_sim():
    write(f"{NAME}.toml", 'system = "unruly"\n')
    reports = ["--github", "--junit", "junit.xml"]
    for scenario, exit_code in (("unruly", 1), (f"{NAME}.toml", 1), ("undecided", 4)):
        sim = [ODD, "sim", scenario, "--seed", "1", "--out", NAME]
        printed(*sim, *reports, exit_code=exit_code, annotations=1, shows="Städte")
        junit_has_the_text()
        printed(*sim, "--color=always", exit_code=exit_code)
    result = printed(ODD, "sim", f"{NAME}.toml", "--seed", "1", "--json", *reports, exit_code=1, annotations=1)
    assert json.loads(result)["failures"][0]["summary"].startswith("::error::first\n::error::second\r"), result
    write(f"{NAME}/1.json", result.decode())
    write(f"{NAME}/{NAME}.json", "")
    printed(ODD, "sim", "--merge", NAME, *reports, exit_code=1, annotations=2)
    junit_has_the_text()


def reports_of_one_run():
    seed = ["1", "--scenario", f"{NAME}.toml", "--set", "duration=1s"]
    for flags in ([], ["--trace"], ["-vv", "--plan"], ["--color=always"]):
        printed(ODD, "replay", *seed, *flags, exit_code=1)
    printed(ODD, "replay", *seed, "--at", "500ms", exit_code=0,
            commands=b"nodes\nnode s1\ntable s1\nlog s1\nlog 1000\n::error::\x1b[2J\ngo end\n")
    printed(ODD, "shrink", *seed, "--out", NAME, exit_code=1)
    printed(ODD, "explain", *seed, "--out", NAME, "--html", f"{NAME}.html", exit_code=1)
    for command in ("shrink", "explain"):
        printed(ODD, command, *seed, "--json", exit_code=1)
        printed(ODD, command, "1", "--scenario", "undecided", exit_code=4)


def reports_of_a_corpus():
    for system in ("unruly", "undecided", "idle"):
        write(f"corpus/{NAME}{system}.case", CASE.format(system))
    write(f"corpus/{NAME}same.case", CASE.format("idle"))
    printed(ODD, "replay", f"corpus/{NAME}idle.case", exit_code=5)
    printed(ODD, "corpus", "list", exit_code=0)
    printed(ODD, "corpus", "run", "--github", "--junit", "junit.xml", exit_code=1, annotations=2)
    junit_has_the_text()
    printed(ODD, "corpus", "prune", exit_code=0)
    printed(ODD, "corpus", "add", "--no-shrink", f"corpus/{NAME}unruly.case", "--dir", NAME, exit_code=0)


def output_of_guests():
    line = r"printf '::error::a\r::error::b \033[2J \177 \302\2332J \377 ##[error]c\n'; exit 1"
    write("guest.toml", f'duration = "1s"\n[machine.m]\nrun = {json.dumps(line)}\nrestart = "never"\n')
    replay = [MNEME, "replay", "1", "--scenario", "guest.toml", "-v"]
    if re.search(b"stock programs need|only on x86-64", subprocess.run(replay, capture_output=True).stderr):
        return print("not tested: this machine cannot run guests")
    printed(*replay, exit_code=1)
    printed(MNEME, "sim", "guest.toml", "--seed", "1", "--github", exit_code=1, annotations=1)


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    printed(ODD, "scenarios", "--options", exit_code=0)
    reports_of_sim()
    reports_of_one_run()
    reports_of_a_corpus()
    output_of_guests()
