"""Tests `mneme cluster replace`: an empty node takes the place of a lost one within seconds.

The first new node has the address of the lost one, the second another address. The cluster balances itself meanwhile.
At the end the first lost node starts again, learns that it was removed, and exits.
"""

import threading
import time
from pathlib import Path

import harness
from harness import free_ports, require
from support.cluster_operator import Operator, empty_node, serves_with
from support.exit_codes import CONFIGURATION, UNAVAILABLE
from support.writers import Writer, read_back

SHARDS = 16
WITHIN = 20  # seconds; without this command the cluster replaces a lost node after five minutes


def refused(operator, sentence, *words):
    done = operator.run("replace", *words)
    require(done.returncode == UNAVAILABLE, f"exit code {done.returncode} instead of {UNAVAILABLE}: {done.stderr}")
    require(sentence in done.stderr and done.stdout == "", f"the error must contain {sentence!r}: {done.stderr!r}")
    print(f"  {done.stderr.strip()}", flush=True)


def replace(operator, lost, ids, *words):
    """Replaces the lost node, after which the nodes `ids` hold every shard."""
    plan = operator.run("replace", f"n{lost}", *words, "--dry-run")
    require(f"remove n{lost} permanently" in plan.stdout, f"--dry-run prints the plan: {plan.stdout} {plan.stderr}")
    begun = time.monotonic()
    done = operator.run("replace", f"n{lost}", *words)
    took = time.monotonic() - begun
    require(done.returncode == 0, f"replace: exit code {done.returncode}: {done.stdout} {done.stderr}")
    require(took < WITHIN, f"replace took {took:.1f} s")
    require(serves_with(operator, ids), f"every shard is on {ids}: {operator.status()['shards']}")
    harness.wait_until(lambda: operator.status()["wrong"] == [], 10, "status reports no problem")
    print(f"{done.stdout.strip()}  ({took:.1f} s)", flush=True)


def test_replace_accepts_a_node_that_the_saved_map_lacks(binary):
    """After all nodes were killed, their copies of the map may be older than its log."""
    cluster = harness.Cluster(binary).start()
    first = cluster.nodes[0]
    saved = Path(first.data, "map")
    older = saved.read_bytes()
    fourth = empty_node(binary, harness.temporary_directory(), 4, free_ports(1)[0], first)
    fourth.wait_ready(30)
    for node in (*cluster.nodes, fourth):
        node.kill()
    saved.write_bytes(older)
    first.listening()
    later = threading.Timer(2, lambda: [node.start() for node in cluster.nodes[1:]])
    later.start()
    operator = Operator(binary, first.port)
    done = operator.run("replace", "n4", "--dry-run")
    later.join()
    require(done.returncode in (0, UNAVAILABLE), f"exit code {done.returncode}: {done.stderr}")
    for node in cluster.nodes:
        node.wait_ready(30)
    done = operator.run("replace", "n5")
    require(done.returncode == 2 and "n5 is not in this cluster" in done.stderr, done.stderr)
    cluster.kill()


def test_empty_nodes_replace_lost_ones(binary, directory, request):
    cluster = harness.Cluster(binary, directory, shards=SHARDS, balance=True).start()
    first, second, third = cluster.nodes
    operator = Operator(binary, second.port)
    operator.json("init", "--wait", "30s")
    writers = [Writer(i, [second.port, third.port]) for i in range(3)]
    for writer in writers:
        writer.start()
        request.addfinalizer(writer.stop)

    print("node 1 is lost; the new node has its address", flush=True)
    refused(operator, "n1 is alive", "n1")
    first.kill()
    refused(operator, "start an empty node", "n1")
    fourth = empty_node(binary, directory, 4, first.port, second)  # the command waits until it has joined
    replace(operator, 1, [2, 3, 4])

    print("node 3 is lost; the new node has another address", flush=True)
    third.kill()
    fifth = empty_node(binary, directory, 5, free_ports(1)[0], second)
    fifth.wait_ready(30)
    replace(operator, 3, [2, 4, 5], "n5")

    print("node 1 starts again", flush=True)
    # With a new address, because its old one belongs to another node.
    back = harness.run([binary, "node", "--data", first.data, "--listen", f"127.0.0.1:{free_ports(1)[0]}"], 30)
    require(back.returncode == CONFIGURATION, f"exit code {back.returncode}: {back.stderr}")
    require("belonged to node 1, which was removed from the cluster" in back.stderr, back.stderr)

    for writer in writers:
        writer.ending = True
    for writer in writers:
        writer.join(30)
        require(not writer.is_alive(), "a writer thread ends")
        if writer.crash:
            raise writer.crash
    acknowledged = [a for w in writers for a in w.acknowledged]
    require(len(acknowledged) > 100, f"writes continue throughout: {len(acknowledged)}")
    for node in (second, fourth, fifth):
        read_back(node, acknowledged)
    print(f"{len(acknowledged)} acknowledged writes read back from every node")
