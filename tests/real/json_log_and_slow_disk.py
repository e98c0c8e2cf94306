#!/usr/bin/env python3
"""Tests that `--log-format json` makes every line JSON, and that the log and `cluster status` report a slow disk.

usage: json_log_and_slow_disk.py MNEME
"""

import json
import os

import harness
from harness import Connection, Node, require

JSON_LOG = ["--log-format", "json"]
AWKWARD = os.fsdecode(b'"\\\n\x1b\xff\xed\xa0\x80\xc3\xa9')
AWKWARD_SHOWN = '"\\\\n\\x1b\\xff\\xed\\xa0\\x80\u00e9'


def records(text):
    lines = [harness.as_json(line) for line in text.splitlines()]
    require(all(list(line or {}) == ["time", "level", "area", "message"] for line in lines), f"all is JSON: {text}")
    return lines


def has_logged(node, level, words):
    with open(node.log, encoding="utf-8") as log:
        complete = log.read().rpartition("\n")[0]
    return any(line["level"] == level and words in line["message"] for line in records(complete))


def last_error(command):
    done = harness.run(command, encoding="utf-8")
    last = records(done.stderr)[-1]
    require(done.returncode != 0 and last["level"] == "error", f"the node ends with an error: {done.stderr}")
    return last["message"]


def slow_disk(binary, node):
    """Delays the system calls that sync. Returns the reason if this machine does not allow that."""
    calls = "fsync,fdatasync,pwritev2"
    tracer = harness.start(["strace", "-f", "-p", str(node.process.pid), "-e", f"trace={calls}", "-e",
                            f"inject={calls}:delay_enter=600000"], node.log + ".strace")
    connection = Connection(node.port)
    while not has_logged(node, "warn", "slow disk"):
        if tracer.poll() is not None:
            return "strace cannot attach to the node"
        connection.ask("INCR", "n")
    status = json.loads(harness.run([binary, "cluster", "status", "--json", "--node", f"127.0.0.1:{node.port}"]).stdout)
    require(status["nodes"][0]["disk_slow"] and "the disk of n1 is slow" in str(status["warnings"]),
            f"status shows the slow disk: {status}")
    tracer.terminate()
    tracer.wait(20)


def test(binary, arguments):
    directory = os.path.join(harness.temporary_directory(), AWKWARD)
    os.mkdir(directory)
    flags = [*JSON_LOG, "--io", "thread", "--max-memory", "900000G", "--log-probes", "election_won"]
    node = Node(binary, directory, flags=flags).started()
    require(has_logged(node, "notice", AWKWARD_SHOWN), f"the first line names the directory: {node.output()}")
    require(has_logged(node, "warn", "--max-memory"), "a warning about the flags is JSON")
    last_error(node.command)  # the directory is in use
    require("--colour" in last_error([*node.command, "--colour"]), "an unknown flag is named")
    for shift in range(4):
        message = last_error([*node.command, "--join", "x" * shift + '"\u00e9' * 3000])
        require(message.endswith("..."), f"a long line is cut between characters: {message[-80:]}")
    return slow_disk(binary, node)


if __name__ == "__main__":
    harness.main(test, 90)
