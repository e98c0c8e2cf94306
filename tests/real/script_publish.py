"""Tests the number that PUBLISH returns in a script: it counts the subscribers of all nodes, is equal on all replicas
and in a replay, and falls to 0 when the subscribers leave or their node dies.
"""

import pytest

import harness
from harness import Connection, request, wait_until

NAMED = "local n = redis.call(ARGV[1], ARGV[2], 'm') redis.call('rpush', 'numbers', n) return n"
COMPUTED = "return redis.call('publish', 'user:' .. ARGV[1], 'm')"
UNTIL_UNHEARD = "for i = 1, 50 do if redis.call('publish', 'news', i) == 0 then return i - 1 end end return 50"

pytestmark = pytest.mark.usefixtures("small_segments")


def subscriber(node, command, *names):
    connection = Connection(node.port)
    connection.send(request(command, *names))
    for _ in names:
        connection.reply()
    return connection


def test_publish_in_a_script_counts_the_living_subscribers_of_all_nodes(start_cluster):
    cluster = start_cluster()
    leader = cluster.leader()
    near, far = (node for node in cluster.nodes if node is not leader)
    client = Connection(near.port)

    def number(script, *words):
        return client.call("EVAL", script, 0, *words)

    assert number(UNTIL_UNHEARD) == 0, "nobody listens at first"
    listener = subscriber(far, "SUBSCRIBE", "news")
    assert number(UNTIL_UNHEARD) == 50, "a script goes on while somebody listens"
    for i in range(1, 51):
        assert listener.receive()[2] == b"%d" % i, "each message arrives"
    others = [subscriber(leader, "PSUBSCRIBE", "n*"), subscriber(near, "SSUBSCRIBE", "news")]
    assert number(NAMED, "publish", "news") == 2, "channels and patterns count"
    assert number(NAMED, "spublish", "news") == 1, "shard channels count by themselves"
    assert number(NAMED, "publish", "other") == 0, "other channels do not count"
    for other in others:
        other.close()
    wait_until(lambda: number(NAMED, "publish", "news") == 1, 20, "closed connections do not count")

    crowd = subscriber(far, "SUBSCRIBE", *(f"user:{i}" for i in range(1000)))
    assert [number(COMPUTED, i) for i in (7, 1000, 1001)] == [1, 0, 0], "computed channels are exact among 1,000"
    more = subscriber(far, "SUBSCRIBE", *(f"user:{i}" for i in range(5000)))
    assert [number(NAMED, "publish", f"user:{i}") for i in (8, 4000, 9000)] == [2, 1, 0], "named ones among 5,000"
    assert [number(COMPUTED, 9) for _ in range(2)] == [1, 2], "a computed channel is exact from its second use on"
    assert [number(COMPUTED, 9001) for _ in range(2)] == [1, 0], "also one without subscribers"

    far.kill()
    wait_until(lambda: number(NAMED, "publish", "news") == 0, 20, "the subscribers of a dead node do not count")
    for connection in (listener, crowd, more):
        connection.close()
    far.started()
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "the replay has stored the same numbers")
