"""Tests script/torture: a minute of it finds nothing; it finds a planted loss; it leaves nothing behind after Ctrl-C.

usage: torture.py MNEME minute|planted|interrupted...
"""

import atexit
import os
import signal
import subprocess
import sys
from pathlib import Path

import harness
from harness import require
from support import namespace
from support.workloads import program_beside

HERE = Path(__file__).resolve().parent


def start(binary, directory, *flags, **options):
    command = [sys.executable, "-B", HERE.parent / "torture" / "torture.py", "--binary", binary,
               "--clients", program_beside(binary), "--seed", "1", *flags]
    environment = harness.surroundings({"PYTHONPATH": str(HERE), "TMPDIR": directory, namespace.INSIDE: None})
    process = subprocess.Popen(command, env=environment, text=True, start_new_session=True, **options)
    atexit.register(signal_group, process, signal.SIGKILL)
    return process


def signal_group(process, number):
    """Returns whether the process or any of its children was left to get the signal."""
    try:
        os.killpg(process.pid, number)
        return True
    except ProcessLookupError:
        return False


def minute(binary):
    require(start(binary, os.environ.get("TMPDIR"), "--for", "1m", "--tls").wait() == 0, "the torture finds nothing")


def planted(binary):
    directory = harness.temporary_directory()
    torture = start(binary, directory, "--for", "1ms", "--plant-loss", "--without", "backup", "remove", "replace",
                    stdout=subprocess.PIPE)
    report = torture.communicate()[0]
    print(report)
    require(torture.returncode == 1, f"the exit code is {torture.returncode}")
    require("linearizable: " in report, "the checker finds the loss")
    require("the cluster has lost" in report, "the ledger finds the loss")
    for name in "report.txt", "history.jsonl", "faults.log", "m1.log", "m1/identity":
        require(list(Path(directory).glob(f"*/{name}")), f"the evidence has {name}")


def interrupted(binary):
    directory = harness.temporary_directory()
    torture = start(binary, directory, "--without", "kill", "kill-all", "partition", "one-way", "packet-loss",
                    "full-disk", stderr=subprocess.PIPE)
    require(any("SIGSTOP" in line for line in torture.stderr), "a node is stopped")
    signal_group(torture, signal.SIGINT)
    require(torture.wait() == 130, f"the exit code is {torture.returncode}")
    require(not os.listdir(directory), f"files are left: {os.listdir(directory)}")
    require(not signal_group(torture, 0), "processes are left")


def test(binary, arguments):
    if why := namespace.enter():
        return why
    for name in arguments:
        {"minute": minute, "planted": planted, "interrupted": interrupted}[name](binary)


harness.main(test, 590)
