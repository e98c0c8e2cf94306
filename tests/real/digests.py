#!/usr/bin/env python3
"""Changes a value in the memory of one node, as faulty hardware would, and tests that operators learn which node it is.

usage: digests.py MNEME
"""
import contextlib
import json
import re
from pathlib import Path

import harness
from admin_port import add_admin_ports, metric, overview
from harness import Cluster, Connection, require, wait_until

VALUE, CHANGED = b"what all replicas have stored", b"what one replica has mistaken"
SECONDS = 60  # of each wait


def change_memory(node):
    """Replaces VALUE in the anonymous memory of the node's process."""
    mappings = Path(f"/proc/{node.process.pid}/maps").read_text()
    with open(f"/proc/{node.process.pid}/mem", "r+b", buffering=0) as memory:
        for begin, end in re.findall(r"(?m)^(\w+)-(\w+) rw-p \w+ \S+ 0 *(?:\[heap\])?$", mappings):
            begin, end = int(begin, 16), int(end, 16)
            with contextlib.suppress(OSError):  # the mapping has gone meanwhile, or begins with a guard page
                memory.seek(begin)
                for found in re.finditer(VALUE, memory.read(end - begin) if end - begin < 1 << 28 else b""):
                    memory.seek(begin + found.start())
                    memory.write(CHANGED)


def make_odd(writer, odd):
    """Leaves the node `odd` with another value than the others."""
    client, reader = Connection(writer.port), Connection(odd.port)
    wait_until(lambda: client.ask("SET", "key", VALUE) == b"+OK\r\n", SECONDS, "the value is written")
    wait_until(lambda: VALUE in reader.ask_all([["READONLY"], ["GET", "key"]])[1], SECONDS, "the node has the value")
    change_memory(odd)
    wait_until(lambda: client.ask("APPEND", "key", "!").startswith(b":"), SECONDS, "the value is used")


def test(binary, _arguments):
    cluster = Cluster(binary, flags=["--election-timeout", "300", "--heartbeat", "50"])
    first, _, odd = cluster.nodes
    add_admin_ports(cluster.nodes)
    cluster.start()
    client = Connection(first.port)
    wait_until(lambda: client.ask("INCR", "load") and metric(first.admin, "mneme_digest_comparisons_total") >= 2,
               SECONDS, "replicas are compared under load")
    require(not any("differ" in node.whole_output() for node in cluster.nodes), "equal replicas raise no alarm")
    try:
        make_odd(first, odd)
    except PermissionError:
        return "this machine does not let a process write to the memory of its child"

    for node in cluster.nodes:
        wait_until(lambda: metric(node.admin, 'mneme_digest_mismatches{peer="3"}') == 1 and "the data on n3 is" in
                   node.output(), SECONDS, f"the metrics and the log of node {node.id} name the odd replica")
    command = [binary, "cluster", "status", "--json", "--node", f"127.0.0.1:{first.port}"]
    wait_until(lambda: harness.run(command).returncode == 1, SECONDS, "status ends with 1")
    for status in json.loads(harness.run(command).stdout), overview(first):
        require([one for one in status["sick"] if "group" in one] == [{"state": "data_differs", "node": 3, "group": 2}]
                and "the data of shard 2 on n3 differs" in str(status["wrong"]), f"status names the replica: {status}")


if __name__ == "__main__":
    harness.main(test, 200)
