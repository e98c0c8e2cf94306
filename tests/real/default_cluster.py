"""Tests that a cluster without flags is one Redis: its shards, its reported mode, its replicas and INFO keyspace."""

import os
import re
import signal

import pytest

import harness
from harness import Node, wait_until

PATIENCE = 60


def status(binary, node):
    return harness.as_json(harness.run([binary, "cluster", "status", "--json", "--node", node.address]).stdout) or {}


def voters(state):
    return [sorted(one["node"] for one in shard["replicas"] if one["role"] == "voter") for shard in state["shards"]]


def mode(node):
    """What HELLO, INFO and CLUSTER say, which must agree."""
    connection = node.connect(PATIENCE)
    is_cluster = b"$7\r\ncluster\r\n" in connection.ask("HELLO", 2)
    assert (b"cluster_enabled:1" in connection.ask("INFO", "cluster")) == is_cluster, "INFO agrees with HELLO"
    assert (b"disabled" not in connection.ask("CLUSTER", "SLOTS")) == is_cluster, "CLUSTER agrees with HELLO"
    return "cluster" if is_cluster else "standalone"


def dump(node, *section):
    """As dump tools do: asks INFO for the databases, and scans each."""
    connection = node.connect(PATIENCE)
    found = {}
    for database, count in re.findall(rb"db(\d+):keys=(\d+)", connection.call("INFO", *section)):
        connection.ask("SELECT", database)
        keys, cursor = set(), None
        while cursor != b"0":
            cursor, page = connection.call("SCAN", cursor or 0, "COUNT", 100)
            keys.update(page)
        assert len(keys) == int(count) == connection.call("DBSIZE"), "INFO, SCAN and DBSIZE agree"
        found[int(database)] = keys
    return found


def dumps_are_whole(nodes):
    expected = {database: {b"k%d" % n for n in range(50 + database)} for database in (0, 1, 9)}
    writer = nodes[0].connect(PATIENCE)
    for database, keys in expected.items():
        replies = writer.ask_all([["SELECT", database], *(["SET", key, "v"] for key in keys)])
        assert set(replies) == {b"+OK\r\n"}, f"the keys are written: {set(replies)}"
    for node in nodes:
        assert dump(node, "keyspace") == expected, f"a dump through node {node.id} has all keys"
        wait_until(lambda: b"db9:keys=59," in node.connect(PATIENCE).ask("INFO"), PATIENCE, "plain INFO counts them")


def joined(binary, first, number, flags=()):
    return Node(binary, os.path.dirname(first.data), number, join=first.address, flags=flags).started(PATIENCE)


def test_three_founders_are_one_standalone_redis(binary, start_cluster):
    cluster = start_cluster(shards=None, balance=True)
    first = cluster.nodes[0]
    assert voters(status(binary, first)) == [[1, 2, 3]] * 2, "three founders have one shard"
    nodes = [*cluster.nodes, joined(binary, first, 4)]
    assert {mode(node) for node in nodes} == {"standalone"}, "all nodes call the cluster standalone"
    dumps_are_whole(nodes)
    wait_until(lambda: "reshard --shards 4" in status(binary, first).get("advice", ""), PATIENCE,
               "status advises a reshard", 0.1)

    first.terminate()
    first.command += ["--appear", "cluster"]
    first.started(PATIENCE)
    wait_until(lambda: b"cluster_enabled:1" in nodes[3].connect(PATIENCE).ask("INFO", "cluster"), PATIENCE,
               "one node's --appear holds for the cluster")

    asked = next(node for node in nodes if harness.FIRST_SHARD in node.groups())
    for node in set(nodes) - {asked}:
        node.process.send_signal(signal.SIGSTOP)
    connection = asked.connect(PATIENCE)
    assert connection.ask("INFO", "keyspace").startswith(b"-CLUSTERDOWN"), "without a quorum, no counts are made up"
    info = connection.ask("INFO")
    assert b"redis_version" in info, "but health checks get their answer"
    assert info.count(b":keys=") == 16, "which calls no database empty"


def test_five_founders_are_a_cluster_of_five_shards(binary, start_cluster):
    cluster = start_cluster(count=5, shards=None, balance=True)
    state = status(binary, cluster.nodes[0])
    assert [len(nodes) for nodes in voters(state)] == [3] * 6, f"five founders have five shards: {state}"
    assert {mode(node) for node in cluster.nodes} == {"cluster"}, "all nodes call that a cluster"
    dumps_are_whole(cluster.nodes)


@pytest.mark.parametrize("flags, replicas", [([], 3), (["--copies", "1"], 1)], ids=["default", "copies=1"])
def test_a_grown_node_stays_standalone_and_gets_its_replicas(binary, start_node, flags, replicas):
    first = start_node(*flags)
    second = joined(binary, first, 2)
    wait_until(lambda: [one["state"] for one in status(binary, first).get("nodes", [])] == ["up", "up"], PATIENCE,
               "the second node is up", 0.1)
    if replicas == 3:
        state = status(binary, first)
        assert voters(state) == [[1], [1]] and not state["plan"], f"nothing moves to the second node: {state}"
    third = joined(binary, first, 3)

    def has_settled():
        state = status(binary, first)
        is_up = [one["state"] for one in state.get("nodes", [])] == ["up"] * 3
        return is_up and state["copies"] == replicas and [len(nodes) for nodes in voters(state)] == [replicas] * 2

    wait_until(has_settled, PATIENCE, f"each shard has {replicas} replicas")
    assert {mode(node) for node in (first, second, third)} == {"standalone"}, "the grown cluster is standalone"
    if replicas == 3:
        assert first.connect(PATIENCE).ask("SET", "kept", 1) == b"+OK\r\n", "the cluster takes a write"
        first.kill()
        wait_until(lambda: third.connect(PATIENCE).ask("GET", "kept") == b"$1\r\n1\r\n", PATIENCE,
                   "the write outlasts the first node")
