"""Tests that clients which write a whole request before they read get an error that names the limit, and that
connections do not keep the memory of large requests and replies.
"""

import os
import struct

import pytest

import harness
from harness import Closed, Connection, request, require

redis = pytest.importorskip("redis", reason="python3-redis not found (apt install python3-redis)")

MIB = 1 << 20


@pytest.fixture
def node(start_node):
    """So small a node takes no request beyond one log entry."""
    node = start_node("--max-memory", "128mb")
    yield node
    assert node.terminate() == 0, "SIGTERM ends the node"


def refused(call, text):
    try:
        said = call()
    except redis.RedisError as error:
        said = error
    assert isinstance(said, redis.ResponseError) and text in str(said), f"{text!r} is expected, not {said!r:.200}"


def test_an_oversized_request_is_refused_and_its_connection_stays(node):
    r = redis.Redis(host="127.0.0.1", port=node.port, socket_timeout=30)
    connection = r.client_id()
    before = node.resident_kib()
    refused(lambda: r.set("k", b"v" * (20 * MIB)), "8388608 bytes")
    refused(lambda: r.set("k", b"v" * (200 * MIB)), "8388608 bytes")
    assert node.resident_kib() - before < 8 * 1024, "the node does not buffer an oversized value"
    refused(lambda: r.set("k", b"v" * (9 * MIB)), "8388608 bytes")
    refused(lambda: r.delete(*(f"key{i}" for i in range(100_000))), "65536 arguments")
    refused(lambda: r.mset({f"k{i}": b"v" * MIB for i in range(30)}), "12582912 bytes")
    refused(r.pipeline().set("k", "v").set("large", b"v" * (20 * MIB)).execute, "8388608 bytes")
    transaction = r.pipeline()
    value = b"v" * MIB
    for _ in range(300):  # more than all connections together may buffer
        transaction.set("k", value)
    refused(transaction.execute, "16384 commands or 12582912 bytes")
    assert r.dbsize() == 0, "nothing was executed"
    r.set("k", b"v" * (8 * MIB))
    transaction = r.pipeline()
    for _ in range(10):
        transaction.get("k")
    refused(transaction.execute, "reply exceeds maximum allowed size")
    assert r.delete("k") == 1, "the node serves the connection after replies of more than 64 MiB"
    assert r.client_id() == connection, "the connection was never closed"


def test_requests_beyond_one_log_entry_succeed(start_cluster):
    """Through a follower, so each request is forwarded in parts, and then staged in the log."""
    cluster = start_cluster("--max-memory", "1gb", "--request-timeout", "60000")
    follower = cluster.nodes[cluster.leader().id % 3]
    r = redis.Redis(host="127.0.0.1", port=follower.port, socket_timeout=90)
    value = os.urandom(MIB - 1) * 20
    assert r.set("k", value) and r.sadd("s", *range(70_000)) == 70_000, "a long string and many members are taken"
    replies = follower.connect(90).ask_all([["MULTI"], *[["INCR", "n"]] * 17_000, ["EXEC"]])
    assert replies[-1].endswith(b":17000\r\n"), f"a long transaction ends with {replies[-1][-200:]}"
    refused(lambda: r.set("k", bytes(65 * MIB)), "67108864 bytes")
    assert r.rpush("l", value) == 1, "an element may be as long as a string"
    require(r.get("k") == value, "the long string is whole")
    harness.wait_until(lambda: harness.replicas_agree(cluster.nodes), 60, "the replicas agree")


def test_idle_connections_keep_no_large_buffers(node):
    connections = [Connection(node.port) for _ in range(200)]
    assert connections[0].ask("SET", "k", b"v" * (MIB // 2)) == b"+OK\r\n", "SET succeeds"
    before = node.resident_kib()
    for connection in connections:
        assert len(connection.ask("GET", "k")) > MIB // 2, "GET returns the value"
    grown = (node.resident_kib() - before) // 1024
    assert grown < 20, f"200 idle connections keep {grown} MiB after a reply of 512 KiB each"
    assert Connection(node.port).ask("FLUSHALL") == b"+OK\r\n", "FLUSHALL succeeds"


def last_words(node, data, text):
    connection = Connection(node.port)
    try:
        connection.send(data)
    except Closed:
        raise harness.Failed(f"the node closes the connection while the client writes {data[:20]!r}")
    said = connection.rest()
    assert text in said, f"{text!r} is expected, not {said[:200]!r}"


def test_a_client_gets_the_error_before_its_connection_is_closed(node):
    rest = b"v" * (20 * MIB)
    last_words(node, b"SET k " + rest + b"\r\n", b"too big inline request")
    last_words(node, b"*1\r\n:1\r\n" + rest, b"expected '$'")
    last_words(node, struct.pack(">I", len(rest)) + rest, b"below 16 MiB")
    last_words(node, b"\0\0\0\2()" + struct.pack(">I", len(rest)) + rest, b"below 16 MiB")
    assert Connection(node.port).ask("CONFIG", "SET", "requirepass", "secret") == b"+OK\r\n", "a password is set"
    last_words(node, request("SET", "k", rest), b"unauthenticated bulk length")
    last_words(node, struct.pack(">I", 15 * MIB) + rest[:15 * MIB], b"16384 bytes")
