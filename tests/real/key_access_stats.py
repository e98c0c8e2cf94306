"""Tests CLIENT NO-TOUCH, OBJECT IDLETIME and OBJECT FREQ through all nodes of a cluster."""
import os
import time

import pytest

import harness
from harness import Connection, wait_until

HOUR = 3600

pytestmark = pytest.mark.usefixtures("small_segments")


@pytest.fixture(scope="module", params=[1, 3], ids="shards={}".format)
def cluster(request, start_cluster):
    return start_cluster(shards=request.param)


@pytest.fixture
def clients(cluster):
    """A connection to each node. Afterwards the cluster is empty again, and has neither a bound nor a policy."""
    yield [node.connect(60) for node in cluster.nodes]
    cleaners = [node.connect(60) for node in cluster.nodes]
    cleaners[0].pipeline([["CONFIG", "SET", "max-data", 0], ["FLUSHALL"]])
    set_policy(cleaners, "noeviction")


def untouching(port, *setup):
    client = Connection(port, 60)
    client.pipeline([["CLIENT", "NO-TOUCH", "ON"], *setup])
    return client


def set_policy(clients, policy):
    clients[0].call("CONFIG", "SET", "maxmemory-policy", policy)
    for client in clients:
        wait_until(lambda: client.call("CONFIG", "GET", "maxmemory-policy")[1] == policy.encode(), 30, policy)


def ways_to_use(key):
    """Pipelines that use the key. With several shards, some go through a coordinator."""
    others = [f"other:{n}" for n in range(6)]
    return ([["GET", key]], [["STRLEN", key]], [["SET", key, "new"]], [["APPEND", key, "x"]], [["EXPIRE", key, 9999]],
            [["MGET", key, *others]], [["MSET", key, "x", *(word for other in others for word in (other, "x"))]],
            [["MULTI"], ["GET", key], ["EXEC"]],
            [["MULTI"], ["GET", key], *(["SET", other, "x"] for other in others), ["EXEC"]],
            [["EVAL", "return redis.call('GET', KEYS[1])", 1, key]],
            [["EVAL", "return redis.call('APPEND', KEYS[1], 'x')", 1, key]])


def test_only_a_use_resets_the_idle_time(cluster, clients):
    first = clients[0]
    began = time.monotonic()
    first.call("SET", "key", "value")
    payload = first.call("DUMP", "key")
    time.sleep(1.1)
    for client in clients:
        assert 1 <= client.call("OBJECT", "IDLETIME", "key") <= time.monotonic() - began + 1, (
            "the idle time grows, also without a policy")
        assert client.call("OBJECT", "IDLETIME", "absent") is None, "a missing key has none"
        assert b"LFU maxmemory policy is not selected" in client.ask("OBJECT", "FREQ", "key"), "FREQ needs LFU"

    def is_used_by(client, pipeline):
        first.call("RESTORE", "key", 0, payload, "REPLACE", "IDLETIME", HOUR)
        wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "all replicas have applied RESTORE")
        client.pipeline(pipeline)
        wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "all replicas have applied the pipeline")
        answers = {asked.call("OBJECT", "IDLETIME", "key") < HOUR for asked in clients}
        assert len(answers) == 1, f"all nodes agree after {pipeline}"
        return answers.pop()

    for port, client in zip(cluster.ports, clients):
        quiet = untouching(port)
        assert b" flags=T " in quiet.call("CLIENT", "INFO"), "CLIENT INFO shows NO-TOUCH"
        for pipeline in ways_to_use("key"):
            assert not is_used_by(quiet, pipeline), f"with NO-TOUCH, {pipeline} leaves the idle time"
            assert is_used_by(client, pipeline), f"{pipeline} uses the key"
        assert not is_used_by(untouching(port, ["READONLY"]), [["GET", "key"]]), "so does a read from a follower"
        looks = [[name, "key"] for name in ("EXISTS", "TYPE", "TTL", "PEXPIRETIME", "WATCH")]
        looks += [["UNWATCH"], ["OBJECT", "ENCODING", "key"], ["MEMORY", "USAGE", "key"], ["SCAN", 0, "TYPE", "string"],
                  ["SELECT", 1], ["SET", "key", "another"], ["SELECT", 0]]
        assert not is_used_by(client, looks), "a look at a key is no use of it"
        asking = ["OBJECT", "IDLETIME", "key"]
        before, _, after = client.pipeline([asking, ["GET", "key"], asking])
        assert before >= HOUR > after, f"a pipeline sees its own uses in order: {before}, {after}"
        assert is_used_by(quiet, [["TOUCH", "key"]]), "TOUCH counts also with NO-TOUCH"
        assert is_used_by(quiet, [["DEL", "key"], ["SET", "key", "new"]]), "so does a creation"
        assert is_used_by(quiet, [["RESET"], ["GET", "key"]]), "RESET ends NO-TOUCH"
        assert b"not allowed from script" in client.ask("EVAL", "return redis.call('OBJECT', 'IDLETIME', 'key')", 0), (
            "a script gets an error instead of a wrong time")


def test_uses_on_all_nodes_add_up_to_the_frequency(cluster, clients):
    set_policy(clients, "allkeys-lfu")

    def seen(key):
        return {client.call("OBJECT", "FREQ", key) for client in clients}

    clients[0].pipeline([["SET", key, 0] for key in ("new", "read", "written", "swept")])
    for port, client in zip(cluster.ports, clients):
        client.pipeline([["READONLY"], *[["GET", "read"]] * 350, *[["INCR", "written"]] * 35])
        untouching(port).pipeline([["GET", "swept"], ["INCR", "swept"]] * 50)
        assert b"idle time not tracked" in client.ask("OBJECT", "IDLETIME", "new"), "IDLETIME is refused under LFU"
    assert seen("new") == seen("swept") == {5}, "a new key has 5, and NO-TOUCH leaves that"
    # The counts may have halved meanwhile. Valkey has about 10 after 100 uses, and about 19 after 1,000.
    assert seen("written") <= {8, 9, 10, 11} and seen("read") <= set(range(15, 20)), (
        f"uses on all nodes add up: {seen('written')}, {seen('read')}")
    clients[1].call("RESTORE", "restored", 0, clients[1].call("DUMP", "new"), "FREQ", 100)
    # The leader notes the count, and a follower may reply before the leader has applied the command.
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "all replicas have the key")
    assert 70 < min(seen("restored")), f"RESTORE sets the frequency: {seen('restored')}"


def test_a_sweep_with_no_touch_spares_hot_keys(cluster, clients):
    writer = clients[0]
    set_policy(clients, "allkeys-lru")
    hot, cold = [f"hot:{n}" for n in range(400)], [f"cold:{n}" for n in range(2000)]
    writer.pipeline([["SET", key, os.urandom(500)] for key in hot + cold])
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "all replicas have the keys")
    time.sleep(0.05)
    clients[1].pipeline([["GET", key] for key in hot])
    time.sleep(0.05)
    for port in cluster.ports:
        untouching(port).pipeline([["GET", key] for key in cold])
    writer.call("CONFIG", "SET", "max-data", 1000 * 640)
    wait_until(lambda: writer.call("DBSIZE") <= 1100, 60, "the keys fit the bound")
    left = writer.call("EXISTS", *hot)
    assert left >= 380, f"{left} of 400 hot keys are left"
