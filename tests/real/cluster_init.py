"""Tests that `mneme cluster init` succeeds only when all nodes run and all shards have their replicas."""
import json

import pytest

import harness
from harness import Node, wait_until
from support.exit_codes import UNAVAILABLE

pytestmark = pytest.mark.usefixtures("small_segments")


def test_init_names_each_missing_node_and_replica(binary, start_cluster):
    cluster = start_cluster("--election-timeout", "300", "--heartbeat", "50")
    first, _, third = cluster.nodes

    def tool(*words):
        return harness.run([binary, "cluster", *words, "--node", first.address], 120)

    def is_complete(nodes):
        done = tool("init", "--wait", "90s", "--json")
        assert done.returncode == 0 and json.loads(done.stdout)["nodes"] == nodes, f"the cluster is ready: {done}"

    def lacks(what):
        done = tool("init", "--wait", "300ms")
        assert done.returncode == UNAVAILABLE and what in done.stderr and not done.stdout, f"{what}: {done}"

    def change(*words):
        wait_until(lambda: tool(*words).returncode == 0, 60, f"the cluster accepts {words}", 0.1)

    is_complete(3)
    third.kill()
    wait_until(lambda: tool("status").returncode == 1, 60, "all shards have a leader", 0.1)
    lacks("n3 does not answer")
    third.start()
    is_complete(3)

    # The cluster does not balance itself, so the removed replica stays missing.
    change("copies", "2")
    change("remove", "3", "--shard", "2")
    change("copies", "3")
    wait_until(lambda: json.loads(tool("status", "--json").stdout)["copies"] == 3, 60, "the node knows the factor", 0.1)
    lacks("shard 2 has 2 of 3 replicas")
    change("add", "2", "3")
    is_complete(3)

    spare = Node(binary, cluster.directory, 4, join=first.address, flags=["--no-balance"]).started()
    wait_until(lambda: len(json.loads(tool("status", "--json").stdout)["nodes"]) == 4, 60, "the node is known", 0.1)
    is_complete(4)
    spare.kill()
    lacks("n4 does not answer")  # although it has no replica
