#!/usr/bin/python3
"""Tests python3-redis as a client of Sentinel, with a cache, and on a Unix socket, while the leader is killed.

    tests/real/client_failover.py build/release/mneme
"""

import os
import time

import harness
from harness import Cluster, Node, require

try:
    import redis.sentinel
except ImportError:
    redis = None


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


def failover(binary):
    cluster = Cluster(binary, flags=["--appear", "standalone", "--master-name", "main"]).start()
    leader = cluster.leader()
    survivor = next(node for node in cluster.nodes if node is not leader)
    # The client asks the node that will die first.
    sentinel = redis.sentinel.Sentinel([("127.0.0.1", node.port) for node in (leader, survivor)], socket_timeout=5)
    master = sentinel.master_for("main", socket_timeout=5)
    require(sentinel.discover_master("main")[1] == leader.port, "the master is not the leader")
    require(len(sentinel.discover_slaves("main")) == 2, "the other nodes are no replicas")
    switches = redis.Redis("127.0.0.1", survivor.port).pubsub()
    switches.subscribe("+switch-master")
    keys = [f"key{number}" for number in range(40)]
    for key in keys[:20]:
        write_until_it_works(master, key)
    require(master.wait(2, 20000) == 2, "WAIT does not count both followers")

    reader, invalidations = cache_at(survivor, keys[20])
    leader.kill()
    killed_at = time.monotonic()
    write_until_it_works(master, keys[20])
    print(f"writes went on after {time.monotonic() - killed_at:.2f} s")
    messages_until(invalidations, lambda data: data in (None, [keys[20].encode()]), "the cached key is invalidated")
    messages_until(switches, lambda data: data.startswith(b"main 127.0.0.1 %d " % leader.port), "the switch is told")
    for key in keys[21:]:
        write_until_it_works(master, key)
    require(reader.mget(keys) == [key.encode() for key in keys], "an acknowledged write is lost")
    require(master.wait(2, 200) == 1, "WAIT counts a dead node")


def unix_socket(binary):
    directory = harness.temporary_directory()
    path = os.path.join(directory, "mneme.sock")
    node = Node(binary, directory, flags=["--unixsocket", path, "--unixsocketperm", "770"]).started()
    require(redis.Redis(unix_socket_path=path).set("a", 1), "the Unix socket does not serve")
    require(os.stat(path).st_mode & 0o777 == 0o770, "the Unix socket has other permissions")
    node.kill()  # which leaves the file behind
    node.started()
    require(redis.Redis(unix_socket_path=path).get("a") == b"1", "the Unix socket does not serve after a crash")


def test(binary, _arguments):
    if redis is None:
        return "python3-redis not found (apt install python3-redis)"
    failover(binary)
    unix_socket(binary)
    return None


if __name__ == "__main__":
    harness.main(test, 120)
