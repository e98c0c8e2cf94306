"""Tests SCAN, DBSIZE, KEYS and INFO keyspace with redis-py and redis-cli, on three nodes of which one leads nothing.

With --old, the binary of a release whose nodes keep SCAN cursors in a table, it also tests a rolling upgrade.
"""

import itertools
import shutil

import pytest

import harness
from harness import Cluster

redis = pytest.importorskip("redis", reason="python3-redis not found (apt install python3-redis)")

KEYS = sorted([f"k{i}" for i in range(1000)] + [f"{{tag}}{'p' * 200}{i}" for i in range(1000)])


def client(node):
    return redis.Redis(host="127.0.0.1", port=node.port, decode_responses=True, socket_timeout=20)


def filled(cluster, version=harness.CLUSTER_VERSION):
    cluster.start(version)
    first = client(cluster.nodes[0])

    def write():
        try:
            return first.mset({key: "v" for key in KEYS})
        except redis.RedisError:
            return False

    harness.wait_until(write, 30, "all shards accept writes")
    return cluster


def scan(nodes, between=lambda call: None, number=lambda cursor: int(float(cursor))):
    """Sends the calls to the nodes in turn, and keeps the cursor in a double. Returns all keys that were returned."""
    keys, cursor = [], 0
    for call, node in zip(range(500), itertools.cycle(nodes)):
        between(call)
        cursor, page = client(node).scan(number(cursor), count=50)
        keys += page
        if cursor == 0:
            return sorted(keys)
    raise harness.Failed("a scan of 2,000 keys with COUNT 50 does not end within 500 calls")


def stop(cluster):
    for node in cluster.nodes:
        assert node.terminate() == 0, "SIGTERM ends the node"


def test_a_scan_returns_all_keys_across_nodes_splits_and_restarts(binary):
    cluster = filled(Cluster(binary, shards=2))
    assert scan(cluster.nodes[:1]) == KEYS, "a scan on one node returns each key once"
    assert scan(cluster.nodes) == KEYS, "a scan over the nodes in turn returns each key once"

    def disturb(call):
        if call == 3:
            client(cluster.nodes[0]).execute_command("MNEME.SPLIT", harness.FIRST_SHARD)
        if call in (10, 11, 12):
            cluster.nodes[call - 10].kill()
            cluster.nodes[call - 10].started()

    assert sorted(set(scan(cluster.nodes, disturb))) == KEYS, "a scan returns every key across a split and restarts"
    for node in cluster.nodes:
        assert client(node).dbsize() == len(KEYS), "by default each node counts all keys"
    stop(cluster)


@pytest.mark.skipif(not shutil.which("redis-cli"), reason="redis-cli not found (apt install redis-tools)")
def test_with_keyspace_led_the_nodes_add_up_to_all_keys(binary):
    cluster = filled(Cluster(binary, shards=2, flags=["--keyspace", "led"]))
    port = cluster.nodes[0].port
    for key in KEYS[::100]:
        client(cluster.nodes[0]).expire(key, 1000)

    def settled():
        connections = [harness.Connection(node.port) for node in cluster.nodes]
        return (all(b"cluster_state:ok" in one.ask("CLUSTER", "INFO") for one in connections)
                and len({one.ask("CLUSTER", "SLOTS") for one in connections}) == 1)

    harness.wait_until(settled, 20, "all nodes know the leaders of all shards")
    assert sum(client(node).dbsize() for node in cluster.nodes) == len(KEYS), "DBSIZE adds up to the number of keys"
    assert any(client(node).dbsize() == 0 for node in cluster.nodes), "a node leads no shard"
    for node in cluster.nodes:
        plain = client(node)
        assert plain.info()["role"] == "master", "every node is a master"
        assert plain.info("keyspace").get("db0", {"keys": 0})["keys"] == plain.dbsize(), "INFO agrees with DBSIZE"
    harness.wait_until(lambda: [client(node).role()[0] for node in cluster.nodes].count("master") == 1, 20,
                       "ROLE says master on the one node that Sentinel names")
    expires = sum(client(node).info("keyspace").get("db0", {"expires": 0})["expires"] for node in cluster.nodes)
    assert expires == len(KEYS[::100]), f"INFO counts the keys with a time to live, not {expires}"

    masters = redis.RedisCluster(host="127.0.0.1", port=port, decode_responses=True)
    assert masters.dbsize(target_nodes=masters.PRIMARIES) == len(KEYS), "redis-py adds up DBSIZE"
    assert sorted(masters.keys(target_nodes=masters.PRIMARIES)) == KEYS, "redis-py joins KEYS"
    assert sorted(masters.scan_iter(count=50)) == KEYS, "redis-py joins SCAN"
    said = harness.run(["redis-cli", "--cluster", "info", f"127.0.0.1:{port}"]).stdout
    assert f"{len(KEYS)} keys in 3 masters" in said, f"redis-cli --cluster adds up DBSIZE: {said}"
    stop(cluster)


def test_a_scan_in_a_rolling_upgrade_is_whole_or_names_the_cause(binary, option):
    if not option("old"):
        pytest.skip("needs --old, a release whose nodes keep SCAN cursors in a table")
    cluster = filled(Cluster(option("old"), shards=4), version=1)
    for upgraded, node in enumerate(cluster.nodes, 1):
        node.terminate()
        node.command[0] = binary
        node.started()
        for nodes in [[one] for one in cluster.nodes] + [cluster.nodes]:
            try:
                assert scan(nodes, number=int) == KEYS, "a scan returns each key once"
            except redis.ResponseError as error:
                assert "earlier release" in str(error) and upgraded < 3 and nodes[0].id <= upgraded, str(error)
                print(f"  {upgraded} upgraded, nodes {[one.id for one in nodes]}: {error}")
    stop(cluster)
