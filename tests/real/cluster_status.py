"""Tests that `mneme cluster status` tells a transfer of leadership from a shard without a leader, and that it
works through a single node.

A real transfer takes milliseconds, so a proxy in front of a node hides the leaders in some replies.
"""

import itertools
import json
import re
import socket
import socketserver
import threading

import pytest

import harness
from harness import Connection, Node
from support.admin import add_admin_ports, overview

pytestmark = pytest.mark.usefixtures("small_segments")


def read_words(file):
    return [file.readline().strip() for _ in range(2 * int(file.readline()[1:]))][1::2]


def as_bulk(text):
    return b"$%d\r\n%s\r\n" % (len(text), text)


def status_through(binary, handler, *flags):
    with socketserver.TCPServer(("127.0.0.1", 0), handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        done = harness.run([binary, "cluster", "status", "--node", f"127.0.0.1:{proxy.server_address[1]}", *flags])
        proxy.shutdown()
    return done


def status_with_hidden_leaders(binary, node, times):
    asked = itertools.count()

    class Proxy(socketserver.StreamRequestHandler):
        def handle(self):
            words = read_words(self.rfile)
            reply = Connection(node.port).ask(*words)
            if words == [b"MNEME.STATUS"] and next(asked) < times:
                status = json.loads(harness.bulk(reply))
                for group in status["groups"]:
                    group["role"] = "follower"
                reply = as_bulk(json.dumps(status).encode())
            self.wfile.write(reply)

    return status_through(binary, Proxy)


def test_one_reachable_node_tells_about_the_others(binary, start_cluster):
    """The tool's copy of the shard map has a closed port for each node, as if it ran behind a port-forward."""
    cluster = start_cluster(shards=3)
    first, _, third = cluster.nodes

    class Forward(socketserver.StreamRequestHandler):
        def handle(self):
            words = read_words(self.rfile)
            reply = Connection(first.port).ask(*words)
            if words == [b"MNEME.MAP"]:
                address = b"127.0.0.1:%d" % closed.getsockname()[1]
                reply = as_bulk(re.sub(rb"127.0.0.1:\d+", address, harness.bulk(reply)))
            self.wfile.write(reply)

    def status():
        done = status_through(binary, Forward, "--json")
        return done.returncode, json.loads(done.stdout)

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        harness.wait_until(lambda: (now := status())[0] == 0 and not now[1]["wrong"], 30,
                           "a healthy cluster has no problem", 0.1)
        shown = status()[1]
        assert ([node.get("relayed") for node in shown["nodes"]] == [None, True, True]
                and "n2 is shown as n1 sees it" in str(shown["warnings"])), f"status says where it has looked: {shown}"
        third.kill()
        harness.wait_until(lambda: [node["answers"] for node in status()[1]["nodes"]] == [True, True, False], 30,
                           "a dead node is still reported", 0.1)


def test_a_grown_node_is_advised_to_raise_its_replication_factor(binary, directory):
    first = Node(binary, directory, flags=["--copies", "1"])
    address = f"127.0.0.1:{first.port}"
    add_admin_ports([first])
    nodes = [first.started()]

    def cluster(*words):
        return " ".join(harness.run([binary, "cluster", *words, "--node", address]).stdout.split())

    assert "copies" not in cluster("status"), "a single node gets no advice"
    for advice in "data; add a node, and run `mneme cluster copies 3`", "data; run `mneme cluster copies 3`":
        nodes.append(Node(binary, directory, len(nodes) + 1, join=address).started())
        harness.wait_until(lambda: advice in cluster("status"), 60, f"status says: {advice}", 0.1)
    harness.wait_until(lambda: advice in str(overview(first)["warnings"]), 60, "the status page says the same")
    cluster("copies", "3")
    harness.wait_until(lambda: "3 replicas of each" in (text := cluster("status")) and "copies" not in text, 60,
                       "the advice ends", 0.1)


@pytest.fixture(scope="module")
def node(binary, start_node):
    node = start_node()
    assert harness.run([binary, "cluster", "init", "--node", node.address]).returncode == 0, "the node serves"
    return node


def test_a_transfer_of_leadership_is_no_problem(binary, node):
    done = status_with_hidden_leaders(binary, node, 1)
    assert done.returncode == 0 and "no leader" not in done.stdout, str(done)


def test_a_missing_leader_is_reported(binary, node):
    done = status_with_hidden_leaders(binary, node, 1000)
    assert done.returncode == 69 and "no leader" in done.stdout, str(done)
