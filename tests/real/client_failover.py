"""Tests python3-redis as a client of Sentinel, with a cache, and on a Unix socket, while the leader is killed."""

import os
import time

import pytest

import harness

redis = pytest.importorskip("redis", reason="python3-redis not found (apt install python3-redis)")

pytestmark = pytest.mark.usefixtures("small_segments")


def write_until_it_works(master, key):
    def write():
        try:
            return master.set(key, key)
        except redis.RedisError:
            return False

    harness.wait_until(write, 30, f"{key} is written")


def messages_until(subscriber, is_wanted, what):
    def wanted():
        message = subscriber.get_message(ignore_subscribe_messages=True, timeout=0.1)
        return message and is_wanted(message["data"])

    harness.wait_until(wanted, 30, what)


def cache_at(node, key):
    """Reads the key with tracking. Returns the connection, and the subscriber that gets its invalidations."""
    subscriber = redis.Redis("127.0.0.1", node.port).pubsub()
    subscriber.execute_command("CLIENT", "ID")
    target = subscriber.parse_response()
    subscriber.subscribe("__redis__:invalidate")
    subscriber.get_message(timeout=10)
    reader = redis.Redis("127.0.0.1", node.port, single_connection_client=True)
    reader.client_tracking_on(clientid=target)
    reader.get(key)
    return reader, subscriber


def test_sentinel_clients_and_caches_follow_a_failover(start_cluster):
    cluster = start_cluster("--appear", "standalone", "--master-name", "main")
    leader = cluster.leader()
    survivor = next(node for node in cluster.nodes if node is not leader)
    # The client asks the node that will die first.
    sentinel = redis.Sentinel([("127.0.0.1", node.port) for node in (leader, survivor)], socket_timeout=5)
    master = sentinel.master_for("main", socket_timeout=5)
    assert sentinel.discover_master("main")[1] == leader.port, "the master is not the leader"
    assert len(sentinel.discover_slaves("main")) == 2, "the other nodes are no replicas"
    switches = redis.Redis("127.0.0.1", survivor.port).pubsub()
    switches.subscribe("+switch-master")
    keys = [f"key{number}" for number in range(40)]
    for key in keys[:20]:
        write_until_it_works(master, key)
    assert master.wait(2, 20000) == 2, "WAIT does not count both followers"

    reader, invalidations = cache_at(survivor, keys[20])
    leader.kill()
    killed_at = time.monotonic()
    write_until_it_works(master, keys[20])
    print(f"writes went on after {time.monotonic() - killed_at:.2f} s")
    messages_until(invalidations, lambda data: data in (None, [keys[20].encode()]), "the cached key is invalidated")
    messages_until(switches, lambda data: data.startswith(b"main 127.0.0.1 %d " % leader.port), "the switch is told")
    for key in keys[21:]:
        write_until_it_works(master, key)
    assert reader.mget(keys) == [key.encode() for key in keys], "an acknowledged write is lost"
    assert master.wait(2, 200) == 1, "WAIT counts a dead node"


def test_the_unix_socket_serves_again_after_a_crash(start_node, directory):
    path = os.path.join(directory, "mneme.sock")
    node = start_node("--unixsocket", path, "--unixsocketperm", "770")
    assert redis.Redis(unix_socket_path=path).set("a", 1), "the Unix socket does not serve"
    assert os.stat(path).st_mode & 0o777 == 0o770, "the Unix socket has other permissions"
    node.kill()  # which leaves the file behind
    node.started()
    assert redis.Redis(unix_socket_path=path).get("a") == b"1", "the Unix socket does not serve after a crash"
