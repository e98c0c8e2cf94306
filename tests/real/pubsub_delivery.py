"""Tests that a subscriber whose connection stays open gets every message and keyspace event, once and in order."""

import contextlib
import itertools
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import harness
from harness import Closed, Connection

PUBLISH_LUA = "redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'news', ARGV[1])"
EVENTS = "__keyevent@0__:set"


@pytest.fixture(scope="module")
def cluster(start_cluster):
    """Each test restarts the nodes that it has ended."""
    return start_cluster("--notify-keyspace-events", "E$")


def subscribed(node, channel):
    connection = Connection(node.port, seconds=60)
    connection.ask("SUBSCRIBE", channel)
    return connection


def next_message(subscriber):
    return subscriber.receive()[2].decode()


def expect(subscriber, messages, what):
    for at, message in enumerate(messages):
        try:
            got = next_message(subscriber)
        except Closed:
            raise harness.Failed(f"{what}: the subscriber is disconnected after {at} of {len(messages)} messages")
        assert got == message, f"{what}: message {at} is {got[:20]}, not {message[:20]}"


@contextlib.contextmanager
def paused(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def publish(client, way, message):
    """Publishes by a command, a transaction or a script."""
    if way == 0:
        reply = client.ask("PUBLISH", "news", message)
    elif way == 1:
        reply = client.ask_all([["MULTI"], ["INCR", "count"], ["PUBLISH", "news", message], ["EXEC"]])[-1]
    else:
        reply = client.ask("EVAL", PUBLISH_LUA, 1, "count", message)
    assert not reply.startswith(b"-"), f"publishing {message[:20]} gets {reply}"
    return message


def roles(cluster):
    leader = cluster.leader()
    return [leader, *(node for node in cluster.nodes if node is not leader)]


def test_a_paused_node_delivers_all_messages_in_order(cluster):
    """The messages of two nodes keep their order, although one of these dies before the subscriber's node resumes."""
    leader, other, listening = roles(cluster)
    subscriber = subscribed(listening, "news")
    clients = [Connection(leader.port), Connection(other.port)]
    numbers = itertools.count()

    def some():
        return [publish(clients[n % 2], n % 3, f"m{n}") for n in itertools.islice(numbers, 48)]

    sent = some()
    with paused(listening):
        resumes_at = time.monotonic() + 2
        sent += some()
        time.sleep(max(0, resumes_at - time.monotonic()))
        sent += some()
        other.kill()
    expect(subscriber, [*sent, publish(clients[0], 0, "last")], "after a pause")
    other.started()


def test_a_rolling_restart_loses_no_message(cluster):
    listening, *others = cluster.nodes
    subscriber = subscribed(listening, "news")
    sent = []
    for node in others:
        sent.append(publish(Connection(node.port), 2, f"before n{node.id}"))
        assert node.terminate() == 0, "a node stops in order"
        sent.append(publish(Connection(listening.port), 0, f"without n{node.id}"))
        node.started()
        sent.append(publish(Connection(node.port), 2, f"after n{node.id}"))
    expect(subscriber, sent, "in a rolling restart")


def test_a_subscriber_is_disconnected_before_a_gap(cluster):
    """Nodes keep 32 MiB of messages, so the paused node cannot get all, and must say so."""
    leader, _, listening = roles(cluster)
    subscriber, cache = subscribed(listening, "news"), subscribed(listening, "__redis__:invalidate")
    client = Connection(leader.port)
    with paused(listening):
        first = publish(client, 0, "first")  # returns when the node counts as silent
        publish(client, 0, "missed")
        for _ in range(40):
            client.call("PUBLISH", "other", "x" * 2**20)
        publish(client, 0, "after the gap")
    try:
        rest = subscriber.rest()
    except TimeoutError:
        pytest.fail(f"the subscriber stays connected, and has received {bytes(subscriber.buffer)!r}")
    assert b"after the gap" not in rest, f"a subscriber gets a message that follows a gap, after {first}"
    assert b"pong" in cache.ask("PING"), "a subscriber of invalidations stays connected"
    again = subscribed(listening, "news")
    expect(again, [publish(client, 0, "anew")], "after a disconnection")


def write_until_stopped(node, prefix, acknowledged, stopped):
    client = Connection(node.port)
    for batch in itertools.count():
        if stopped.is_set():
            return
        keys = [f"{prefix}:{batch}:{n}" for n in range(20)]
        replies = client.ask_all([["SET", key, 1] for key in keys])
        acknowledged.extend(key for key, reply in zip(keys, replies) if reply == b"+OK\r\n")


@pytest.mark.parametrize("is_paused", [True, False], ids=["paused", "running"])
def test_a_failover_delivers_each_event_once_and_in_order(cluster, is_paused):
    """The leader dies while it commits. If the subscriber's node is paused, the leader could not reach it before."""
    leader, other, listening = roles(cluster)
    subscribers = [subscribed(listening, EVENTS), subscribed(other, EVENTS)]
    acknowledged, stopped = [], threading.Event()
    prefix = "paused" if is_paused else "running"

    def more_writes():
        wanted = len(acknowledged) + 200
        harness.wait_until(lambda: len(acknowledged) >= wanted, 60, "writes are acknowledged")

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write_until_stopped, other, prefix, acknowledged, stopped)
        try:
            more_writes()
            with paused(listening) if is_paused else contextlib.nullcontext():
                time.sleep(1.5 if is_paused else 0)
                more_writes()
                leader.kill()
            more_writes()
        finally:
            stopped.set()
            writer.result()
    client = Connection(other.port)
    assert client.ask("SET", "end", 1) == b"+OK\r\n", "the last write is acknowledged"
    known = set(acknowledged)
    stored = {key.decode() for key in client.call("KEYS", f"{prefix}:*")}
    for subscriber in subscribers:
        keys = list(iter(lambda: next_message(subscriber), "end"))
        assert sorted(keys) == sorted(stored), f"{len(stored)} keys are set, and {len(keys)} events arrive"
        assert [key for key in keys if key in known] == acknowledged, "events arrive in the order of their writes"
    leader.started()


def test_a_node_without_a_quorum_disconnects_its_subscribers(start_cluster):
    """A lone node can neither promise that its messages arrive, nor know what its subscribers miss."""
    cluster = start_cluster("--election-timeout", "400", "--heartbeat", "50", "--request-timeout", "1000")
    lone, *others = cluster.nodes
    subscriber, client = subscribed(lone, "news"), Connection(lone.port)
    for node in others:
        node.kill()
    reply = client.ask("PUBLISH", "news", "alone")
    assert reply.startswith(b"-UNCERTAIN"), f"PUBLISH on a lone node gets {reply}"
    subscriber.rest()
