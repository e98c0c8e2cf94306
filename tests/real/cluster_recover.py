"""Tests `mneme cluster recover`: one survivor of three becomes a cluster, which then grows to three copies again."""

import json

import pytest

import harness
from harness import Connection, Node, wait_until
from support.cluster_operator import Operator, empty_node, serves_with
from support.exit_codes import CONFIGURATION, UNAVAILABLE, USAGE

KEYS = [f"key {number}".encode() for number in range(500)]

pytestmark = pytest.mark.usefixtures("small_segments")


def recover(binary, *words, code=0):
    done = harness.run([binary, "cluster", "recover", *words])
    print(done.stdout + done.stderr, end="", flush=True)
    assert done.returncode == code, f"recover {words}: exit code {done.returncode} instead of {code}"
    return done.stderr if code else done.stdout


def has_all_keys(node):
    return node.connect().pipeline([("GET", key) for key in KEYS]) == KEYS


def has_learners(operator):
    return any(replica["role"] != "voter" for shard in operator.status()["shards"] for replica in shard["replicas"])


def test_one_survivor_of_three_grows_to_three_replicas_again(binary, directory, start_cluster):
    cluster = start_cluster(directory=directory, shards=2, balance=True)
    survivor, second, third = cluster.nodes
    third.kill()  # so the survivor takes part in every commit
    wait_until(lambda: set(Connection(survivor.port).ask_all([("SET", key, key, "EX", 1000) for key in KEYS]))
               == {b"+OK\r\n"}, 30, "all keys are written")
    # The pipeline is a commit over both shards. One counts its keys only after the UNLOCK, for which reads wait.
    assert has_all_keys(survivor), "all keys can be read"
    second.kill()
    operator = Operator(binary, survivor.port)
    wait_until(lambda: "mneme cluster recover" in str(operator.status()["wrong"]), 30, "status names the command", 0.1)
    for flags in ([], ["--dry-run"]):
        assert "stop the node" in recover(binary, survivor.data, *flags, code=UNAVAILABLE), "the node must be stopped"
    survivor.kill()
    assert "both of node 1" in recover(binary, survivor.data, survivor.data, code=USAGE), "a node counts once"
    assert "no directory" in recover(binary, directory + "/typo", code=USAGE), "the directory must exist"
    preview = json.loads(recover(binary, survivor.data, "--dry-run", "--json"))
    assert [shard["state"] for shard in preview["shards"]] == ["may_lack_writes"] * 2, "writes may be missing"
    assert sum(shard["keys"] for shard in preview["shards"]) == len(KEYS), "the dry run counts all keys"
    assert "add 2 empty nodes" in recover(binary, survivor.data), "the report says how to go on"
    harness.require_intact(binary, survivor.data)

    assert has_all_keys(survivor.started()), "the survivor has all keys"
    assert 700 < survivor.connect().call("TTL", KEYS[0]) <= 1000, "keys keep their time to live"
    assert "each shard has only 1 of 3 replicas" in str(operator.status()["wrong"]), "single replicas are a problem"
    second.start()
    assert second.process.wait(30) == CONFIGURATION and "was removed" in second.output(), second.output()
    new = [empty_node(binary, directory, old.id + 2, old.port, survivor) for old in (second, third)]
    wait_until(lambda: serves_with(operator, [1, 4, 5]) and not has_learners(operator), 60, "each node has every shard")
    assert "since the recovery" not in str(operator.status()["wrong"]), "three replicas are no problem"
    survivor.kill()
    new[0].wait_ready()
    assert has_all_keys(new[0]), "the new nodes have all keys"


def test_a_shard_without_a_survivor_waits_until_its_loss_is_accepted(binary, directory, start_cluster):
    cluster = start_cluster("--copies", "1", directory=directory, count=2, shards=3)
    cluster.kill()
    survivor = Node(binary, directory)  # on another port, and without --cluster
    shards = json.loads(recover(binary, survivor.data, "--json"))["shards"]
    lost = [str(shard["group"]) for shard in shards if shard["state"] == "unavailable"]
    survivor.start()
    operator = Operator(binary, survivor.port)
    wait_until(lambda: f"--accept-loss {lost[0]}" in operator.run("status", "--json").stdout, 30,
               "status names the flag", 0.1)
    print(operator.run("status").stdout, flush=True)
    survivor.kill()
    assert "starts empty" in recover(binary, "--accept-loss", ",".join(lost), survivor.data), "the loss is accepted"
    survivor.started()
    assert "1 node, 3 shards, 1 replica of" in operator.run("init").stdout, "all shards are ready"
