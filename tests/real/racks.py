"""Founds a cluster of six nodes in three racks, and takes one rack away when `cluster status` allows it."""
import pytest

import harness
from harness import Cluster, Connection, wait_until

pytestmark = pytest.mark.usefixtures("small_segments")


def test_a_rebalanced_cluster_survives_the_loss_of_a_rack(binary):
    cluster = Cluster(binary, count=6, shards=2)
    for node, rack in zip(cluster.nodes, "aabbcc"):
        node.command += ["--rack", rack]
    cluster.start()
    last = cluster.nodes[-1]

    def operate(*words):
        return harness.run([binary, "cluster", *words, "--node", f"127.0.0.1:{last.port}"], 120).stdout

    wait_until(lambda: [rack["nodes"] for rack in harness.as_json(operate("status", "--json"))["racks"]]
               == [[1, 2], [3, 4], [5, 6]], 60, "all founders have their racks")
    assert "the loss of rack a would stop" in operate("status")
    wait_until(lambda: "survives the loss of any one of its 3 racks" in operate("rebalance") + operate("status"), 120,
               "the replicas are spread")
    for node in cluster.nodes[:2]:
        node.kill()
    wait_until(lambda: Connection(last.port).ask("MSET", "a", 1, "b", 2) == b"+OK\r\n", 60, "both shards take writes")
    wait_until(lambda: "the loss of rack b would stop" in operate("status"), 60, "dead nodes count as lost")
