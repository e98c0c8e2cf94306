#!/usr/bin/env python3
"""Tests that `mneme cluster status` tells a transfer of leadership from a shard without a leader, and that it
works through a single node.

usage: cluster_status.py MNEME

A real transfer takes milliseconds, so a proxy in front of a node hides the leaders in some replies.
"""

import itertools
import json
import re
import socket
import socketserver
import threading

import harness
from harness import Connection, Node, require
from support.admin import add_admin_ports, overview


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


def only_one_node_is_reachable(binary):
    """The tool's copy of the shard map has a closed port for each node, as if it ran behind a port-forward."""
    cluster = harness.Cluster(binary, shards=3).start()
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
                           "a healthy cluster has no problem")
        shown = status()[1]
        require([node.get("relayed") for node in shown["nodes"]] == [None, True, True]
                and "n2 is shown as n1 sees it" in str(shown["warnings"]), f"status says where it has looked: {shown}")
        third.kill()
        harness.wait_until(lambda: [node["answers"] for node in status()[1]["nodes"]] == [True, True, False], 30,
                           "a dead node is still reported")


def a_grown_node_still_has_one_replica(binary):
    directory = harness.temporary_directory()
    first = Node(binary, directory, flags=["--copies", "1"])
    address = f"127.0.0.1:{first.port}"
    add_admin_ports([first])
    nodes = [first.started()]

    def cluster(*words):
        return " ".join(harness.run([binary, "cluster", *words, "--node", address]).stdout.split())

    require("copies" not in cluster("status"), "a single node gets no advice")
    for advice in "data; add a node, and run `mneme cluster copies 3`", "data; run `mneme cluster copies 3`":
        nodes.append(Node(binary, directory, len(nodes) + 1, join=address).started())
        harness.wait_until(lambda: advice in cluster("status"), 60, f"status says: {advice}")
    harness.wait_until(lambda: advice in str(overview(first)["warnings"]), 60, "the status page says the same")
    cluster("copies", "3")
    harness.wait_until(lambda: "3 replicas of each" in (text := cluster("status")) and "copies" not in text, 60,
                       "the advice ends")
    for node in nodes:
        node.kill()


def test(binary, arguments):
    a_grown_node_still_has_one_replica(binary)
    only_one_node_is_reachable(binary)
    node = Node(binary, harness.temporary_directory()).started()
    require(harness.run([binary, "cluster", "init", "--node", f"127.0.0.1:{node.port}"]).returncode == 0, "it serves")
    done = status_with_hidden_leaders(binary, node, 1)
    require(done.returncode == 0 and "no leader" not in done.stdout, f"a transfer is no problem: {done}")
    done = status_with_hidden_leaders(binary, node, 1000)
    require(done.returncode == 69 and "no leader" in done.stdout, f"a missing leader is reported: {done}")


if __name__ == "__main__":
    harness.main(test, 150)
