"""Tests that long replies and patterns give a reply or an error that names the limit, and never end a node. The nodes
have --max-memory 230mb, and may allocate 512 MiB.
"""

import math
import socket
import time

import pytest

from harness import Connection, request
from support.capped_nodes import CAPPED, MEMORY

MIB = 1 << 20
LIMITS = (b"-ERR reply exceeds", b"-ERR replies exceed", b"-ERR patterns exceed")
SCRIPT = "redis.call('incr', 'n') local s, t = string.rep('x', 1e6), {} for i = 1, 30 do t[i] = s end return t"
END = b"+PONG\r\n"
STALLED_CLIENT_SECONDS = 10  # A node closes a connection whose client has read nothing for so long.


@pytest.fixture(scope="module")
def cluster(start_cluster):
    return start_cluster("--max-memory", MEMORY, wrapper=lambda _: CAPPED)


@pytest.fixture
def node(request, cluster):
    """A follower, or the leader if the test's parameter says so. All nodes must outlive the test."""
    leader = cluster.leader()
    is_leader = getattr(request, "param", "follower") == "leader"
    yield leader if is_leader else next(node for node in cluster.nodes if node is not leader)
    cluster.require_alive()
    print(f"  peaks in MiB: {[node.resident_kib(peak=True) // 1024 for node in cluster.nodes]}")


def send(node, commands):
    connection = Connection(node.port, 120)
    connection.send(b"".join(request(*words) for words in [*commands, ["PING"]]))
    return connection


def receive(connection, unread_since=math.inf):
    """Reads the replies of send() without keeping them. Returns their bytes, and the number of errors in them."""
    size, errors, rest = 0, 0, b"\r\n"
    has_stalled = False
    while not rest.endswith(END):
        got = connection.socket.recv(MIB)
        if size < 16 * MIB:  # Up to here, the bytes may come from the kernel's buffers, which the node does not notice.
            has_stalled = time.monotonic() - unread_since >= STALLED_CLIENT_SECONDS
        if not got and has_stalled:
            break
        assert got, "the node keeps the connection"
        size += len(got)
        rest += got
        while (begin := rest.find(b"\r\n-E")) >= 0 and (end := rest.find(b"\r\n", begin + 2)) >= 0:
            assert rest.startswith(LIMITS, begin + 2), f"an error names the limit: {rest[begin:end][:200]!r}"
            errors += 1
            rest = rest[end:]
        rest = rest[-300:]
    connection.close()
    return size, errors


def ask(node, commands):
    return receive(send(node, commands))


def transaction(commands):
    return [["MULTI"], *commands, ["EXEC"]]


def test_commands_about_the_node_answer_up_to_the_limit(node):
    size, errors = ask(node, transaction([["COMMAND"]] * 5000))
    assert size > 60 * MIB and 0 < errors < 5000, f"MULTI answers COMMAND up to the limit: {size}, {errors}"
    assert ask(node, [["COMMAND", "INFO"] + ["client"] * 60_000])[1] == 1, "COMMAND INFO is refused"
    assert ask(node, [["COMMAND", "INFO"] + ["get"] * 60_000])[1] == 0, "a shorter COMMAND INFO is answered"
    assert ask(node, [["COMMAND", "DOCS"] + ["client"] * 60_000])[1] == 1, "COMMAND DOCS is refused"
    named = Connection(node.port)
    named.ask("CLIENT", "SETNAME", b"n" * (4 * MIB))
    assert ask(node, transaction([["CLIENT", "LIST"]] * 5000))[1] > 0, "MULTI answers CLIENT LIST up to the limit"
    size, errors = ask(node, [["CLIENT", "LIST"]] * 150)
    assert size > 600 * MIB and errors == 0, f"a pipeline gets all its replies: {size}, {errors}"
    named.close()


def test_slow_patterns_are_refused(node):
    slow = b"*[" + b"-" * (4 * MIB) + b"]"
    assert ask(node, [["COMMAND", "LIST", "FILTERBY", "PATTERN", slow]])[1] == 1, "COMMAND LIST is refused"
    assert ask(node, transaction([["CONFIG", "GET", slow[:10_000]]] * 1000))[1] > 0, "CONFIG GET is refused"
    subscriber = Connection(node.port)
    subscriber.send(request("SUBSCRIBE", *(b"%d" % i + b"c" * 1000 for i in range(2000))))
    for _ in range(2000):
        subscriber.reply()
    assert ask(node, [["PUBSUB", "CHANNELS", slow[:1000]]])[1] == 1, "PUBSUB CHANNELS is refused"
    assert ask(node, [["PUBSUB", "CHANNELS", "*c"]])[0] > 2_000_000, "a plain pattern is answered"
    subscriber.close()


@pytest.mark.parametrize("node", ["leader", "follower"], indirect=True)
def test_scripts_with_long_replies_are_executed_once(node):
    control = Connection(node.port)
    control.ask("DEL", "n")
    size, errors = ask(node, [["EVAL", SCRIPT, 0]] * 20)
    assert errors < 20 and size // 30_000_000 == 20 - errors, f"each script has a reply or an error: {size}, {errors}"
    assert control.ask("GET", "n") == b"$2\r\n20\r\n", "each script was executed once"


@pytest.mark.parametrize("node", ["leader", "follower"], indirect=True)
def test_clients_that_do_not_read_long_replies_hold_up_no_others(node):
    control = Connection(node.port)
    control.ask("SET", "v", b"v" * (8 * MIB))
    longest = ["MGET"] + ["v"] * 7
    size, errors = ask(node, [longest])
    assert size > 56 * MIB and errors == 0, "a reply of 56 MiB is delivered"
    idle = []
    for _ in range(12):
        sent_at = time.monotonic()
        connection = send(node, [longest])
        connection.socket.recv(1, socket.MSG_PEEK)
        idle.append((connection, sent_at))
    assert control.ask("ECHO", b"e" * 10_000).startswith(b"$"), "others are served while clients do not read"
    errors = sum(receive(connection, sent_at)[1] for connection, sent_at in reversed(idle))
    assert 0 < errors < 12, "some get replies, others errors"
    assert ask(node, [longest])[1] == 0, "the memory is free again"
    size, errors = ask(node, [["DEL", "b"], ["SETRANGE", "b", 4 * MIB, "b"]] + [["GETEX", "b"]] * 200)
    assert size // (4 * MIB) == 200 - errors, f"each write has a reply or an error: {size}, {errors}"
