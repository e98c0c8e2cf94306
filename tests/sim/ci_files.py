#!/usr/bin/env python3
"""Runs the commands of the files in docs/ci as the machines of each system would, but with fewer and shorter runs.

usage: ci_files.py MNEME

The files get an archive whose program is a link to MNEME, once by its path and once by a URL. tests/real/release.py
tests the real archive. Kubernetes has the program in its image.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "ci")
MACHINES = 8
SEEDS = 16
# What each system tells the machine with an index from 0.
ENVIRONMENTS = {
    "github.yml": lambda index: {"PART": index},
    "gitlab.yml": lambda index: {"CI_NODE_INDEX": index + 1, "CI_NODE_TOTAL": MACHINES},
    "kubernetes.yaml": lambda index: {"JOB_COMPLETION_INDEX": index},
    "slurm.sh": lambda index: {"SLURM_ARRAY_TASK_ID": index, "SLURM_ARRAY_TASK_MIN": 0,
                               "SLURM_ARRAY_TASK_MAX": MACHINES - 1, "SLURM_ARRAY_TASK_STEP": 1,
                               "SLURM_ARRAY_TASK_COUNT": MACHINES, "SLURM_CPUS_PER_TASK": 2},
}
SHORT = {"MNEME_SIM_SET": "duration=1s,operations=40,audit=reads"}
SCENARIO = {"MNEME_SIM_SCENARIO": "kv"}
FOREIGN = ("JOB_COMPLETION", "SLURM_", "CI_NODE_", "BUILDKITE_")


def run(command, folder, programs, variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(FOREIGN)}
    environment.update({name: str(value) for name, value in variables.items()})
    environment["PATH"] = programs + ":" + environment["PATH"]
    done = subprocess.run(["bash", "-ec", command], cwd=folder, env=environment, capture_output=True, text=True,
                          timeout=300)
    if done.returncode != 0:
        sys.exit(f"{command}\nexit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def install(text: str, folder: str) -> str:
    """Runs the lines that fetch and unpack the archive. Returns the folder that has the program."""
    archive, programs = os.path.join(folder, "release.tar.gz"), os.path.join(folder, "mneme/bin")
    with tarfile.open(archive, "w:gz") as content:
        link = tarfile.TarInfo("mneme-0.0.0/bin/mneme")
        link.type, link.linkname = tarfile.SYMTYPE, os.path.abspath(sys.argv[1])
        content.addfile(link)
    lines = re.search(r"case \$\{MNEME_ARCHIVE.*?tar -x[^\n]*", text, re.DOTALL)[0]
    for source in "release.tar.gz", f"file://{archive}":
        shutil.rmtree(os.path.dirname(programs), ignore_errors=True)
        os.mkdir(os.path.dirname(programs))
        run(re.sub("/tmp|/usr/local", "mneme", lines), folder, programs, {"MNEME_ARCHIVE": source})
        run("mneme/bin/mneme corpus run", folder, programs, {})
    return programs


def main():
    for name, environment in ENVIRONMENTS.items():
        with open(os.path.join(FOLDER, name), encoding="utf-8") as file:
            text = file.read()
        simulate = re.search(r"^ *(mneme sim --seeds (?:.*\\\n)*.*)$", text, re.MULTILINE)[1]
        join = re.search(r"mneme sim --merge [\w.]+", text)[0]
        with tempfile.TemporaryDirectory() as folder:
            os.mkdir(os.path.join(folder, "results"))
            has_image = name == "kubernetes.yaml"
            programs = os.path.dirname(os.path.abspath(sys.argv[1])) if has_image else install(text, folder)
            for index in range(MACHINES):
                run(simulate.replace("1..20000", f"1..{SEEDS}"), folder, programs,
                    environment(index) | SHORT | SCENARIO)
            result = json.loads(run(join + " --json", folder, programs, SCENARIO))
        if result["seeds"] != SEEDS or result["passed"] != SEEDS:
            sys.exit(f"{name}: not all {SEEDS} seeds were simulated once: {result}")
        print(f"{name}: {MACHINES} machines simulate {SEEDS} seeds")


main()
