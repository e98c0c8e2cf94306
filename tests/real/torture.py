"""Tests script/torture: a minute of it finds nothing, it finds a planted loss, and it cleans up after Ctrl-C."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import harness
from support import namespace

HERE = Path(__file__).resolve().parent

pytestmark = pytest.mark.namespace


@pytest.fixture
def start_torture(binary, built_program):
    """start_torture(directory, *flags, **options) returns the process, which leads a process group of its own."""
    processes = []

    def start(directory, *flags, **options):
        command = [sys.executable, "-B", HERE.parent / "torture" / "torture.py", "--binary", binary,
                   "--clients", built_program("torture_clients"), "--seed", "1", *flags]
        environment = harness.surroundings({"PYTHONPATH": str(HERE), "TMPDIR": directory, namespace.INSIDE: None})
        processes.append(subprocess.Popen(command, env=environment, text=True, start_new_session=True, **options))
        return processes[-1]

    yield start
    for process in processes:
        signal_group(process, signal.SIGKILL)


def signal_group(process, number):
    """Returns whether the process or any of its children was left to get the signal."""
    try:
        os.killpg(process.pid, number)
        return True
    except ProcessLookupError:
        return False


def test_a_minute_of_faults_finds_nothing(start_torture):
    """The evidence of a finding outlives the test, so it is not in the test's directory."""
    assert start_torture(os.environ.get("TMPDIR"), "--for", "1m", "--tls").wait() == 0


def test_a_planted_loss_is_found(start_torture, directory):
    torture = start_torture(directory, "--for", "1ms", "--plant-loss", "--without", "backup", "remove", "replace",
                            stdout=subprocess.PIPE)
    report = torture.communicate()[0]
    print(report)
    assert torture.returncode == 1, f"the exit code is {torture.returncode}"
    assert "linearizable: " in report, "the checker finds the loss"
    assert "the cluster has lost" in report, "the ledger finds the loss"
    for name in "report.txt", "history.jsonl", "faults.log", "m1.log", "m1/identity":
        assert list(Path(directory).glob(f"*/{name}")), f"the evidence has {name}"


def test_an_interrupted_run_leaves_nothing_behind(start_torture, directory):
    torture = start_torture(directory, "--without", "kill", "kill-all", "partition", "one-way", "packet-loss",
                            "full-disk", stderr=subprocess.PIPE)
    assert any("SIGSTOP" in line for line in torture.stderr), "a node is stopped"
    signal_group(torture, signal.SIGINT)
    assert torture.wait() == 130, f"the exit code is {torture.returncode}"
    assert not os.listdir(directory), f"files are left: {os.listdir(directory)}"
    assert not signal_group(torture, 0), "processes are left"
