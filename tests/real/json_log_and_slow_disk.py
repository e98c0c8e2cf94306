"""Tests that `--log-format json` makes every line JSON, and that the log and `cluster status` report a slow disk."""

import json
import os

import pytest

import harness
from harness import Connection, Node

JSON_LOG = ["--log-format", "json"]
AWKWARD = os.fsdecode(b'"\\\n\x1b\xff\xed\xa0\x80\xc3\xa9')
AWKWARD_SHOWN = '"\\\\n\\x1b\\xff\\xed\\xa0\\x80\u00e9'


def records(text):
    lines = [harness.as_json(line) for line in text.splitlines()]
    assert all(list(line or {}) == ["time", "level", "area", "message"] for line in lines), f"all is JSON: {text}"
    return lines


def has_logged(node, level, words):
    with open(node.log, encoding="utf-8") as log:
        complete = log.read().rpartition("\n")[0]
    return any(line["level"] == level and words in line["message"] for line in records(complete))


def last_error(command):
    done = harness.run(command, encoding="utf-8")
    last = records(done.stderr)[-1]
    assert done.returncode != 0 and last["level"] == "error", f"the node ends with an error: {done.stderr}"
    return last["message"]


@pytest.fixture(scope="module")
def node(binary):
    directory = os.path.join(harness.temporary_directory(), AWKWARD)
    os.mkdir(directory)
    flags = [*JSON_LOG, "--io", "thread", "--max-memory", "900000G", "--log-probes", "election_won"]
    return Node(binary, directory, flags=flags).started()


def test_the_log_is_json_despite_an_awkward_directory_name(node):
    assert has_logged(node, "notice", AWKWARD_SHOWN), "the first line names the directory"


def test_a_warning_about_the_flags_is_json(node):
    assert has_logged(node, "warn", "--max-memory")


def test_the_errors_of_a_start_are_json(node):
    last_error(node.command)  # the directory is in use
    assert "--colour" in last_error([*node.command, "--colour"]), "an unknown flag is named"


@pytest.mark.parametrize("shift", range(4))
def test_a_long_line_is_cut_between_characters(node, shift):
    assert last_error([*node.command, "--join", "x" * shift + '"\u00e9' * 3000]).endswith("...")


def test_the_log_and_the_status_report_slow_syncs(binary, node):
    calls = "fsync,fdatasync,pwritev2"
    tracer = harness.start(["strace", "-f", "-p", str(node.process.pid), "-e", f"trace={calls}", "-e",
                            f"inject={calls}:delay_enter=600000"], node.log + ".strace")
    connection = Connection(node.port)
    while not has_logged(node, "warn", "slow disk"):
        if tracer.poll() is not None:
            pytest.skip("strace cannot attach to the node")
        connection.ask("INCR", "n")
    status = json.loads(harness.run([binary, "cluster", "status", "--json", "--node", f"127.0.0.1:{node.port}"]).stdout)
    assert status["nodes"][0]["disk_slow"] and "the disk of n1 is slow" in str(status["warnings"]), (
        f"status shows the slow disk: {status}")
    tracer.terminate()
    tracer.wait(20)
