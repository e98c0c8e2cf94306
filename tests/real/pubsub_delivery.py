#!/usr/bin/python3
"""Tests that a subscriber whose connection stays open gets every message and keyspace event, once and in order.

    tests/real/pubsub_delivery.py build/release/mneme
"""

import contextlib
import itertools
import signal
import threading
import time

import harness
from harness import Closed, Connection, require
from support import generators

PUBLISH_LUA = "redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'news', ARGV[1])"
EVENTS = "__keyevent@0__:set"


def subscribed(node, channel):
    connection = Connection(node.port, seconds=60)
    connection.ask("SUBSCRIBE", channel)
    return connection


def next_message(subscriber):
    return generators.strings_of(subscriber.reply()[0])[1][2].decode()


def expect(subscriber, messages, what):
    for at, message in enumerate(messages):
        try:
            got = next_message(subscriber)
        except Closed:
            raise harness.Failed(f"{what}: the subscriber is disconnected after {at} of {len(messages)} messages")
        require(got == message, f"{what}: message {at} is {got[:20]}, not {message[:20]}")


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
    require(not reply.startswith(b"-"), f"publishing {message[:20]} gets {reply}")
    return message


def roles(cluster):
    leader = cluster.leader()
    return [leader, *(node for node in cluster.nodes if node is not leader)]


def pause(cluster):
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


def rolling_restart(cluster):
    listening, *others = cluster.nodes
    subscriber = subscribed(listening, "news")
    sent = []
    for node in others:
        sent.append(publish(Connection(node.port), 2, f"before n{node.id}"))
        require(node.terminate() == 0, "a node stops in order")
        sent.append(publish(Connection(listening.port), 0, f"without n{node.id}"))
        node.started()
        sent.append(publish(Connection(node.port), 2, f"after n{node.id}"))
    expect(subscriber, sent, "in a rolling restart")


def too_many_messages(cluster):
    """Nodes keep 32 MiB of messages, so the paused node cannot get all, and must say so."""
    leader, _, listening = roles(cluster)
    subscriber, cache = subscribed(listening, "news"), subscribed(listening, "__redis__:invalidate")
    client = Connection(leader.port)
    with paused(listening):
        first = publish(client, 0, "first")  # returns when the node counts as silent
        publish(client, 0, "missed")
        for _ in range(40):
            client.ask("PUBLISH", "other", "x" * 2**20)
        publish(client, 0, "after the gap")
    rest = subscriber.rest()
    require(b"after the gap" not in rest, f"a subscriber gets a message that follows a gap, after {first}")
    require(b"pong" in cache.ask("PING"), "a subscriber of invalidations stays connected")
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


def events_in_failover(cluster, round):
    """The leader cannot reach the subscriber's node while it commits, and then dies."""
    leader, other, listening = roles(cluster)
    subscribers = [subscribed(listening, EVENTS), subscribed(other, EVENTS)]
    acknowledged, stopped = [], threading.Event()
    writer = threading.Thread(target=write_until_stopped, args=(other, f"k{round}", acknowledged, stopped))

    def more_writes():
        wanted = len(acknowledged) + 200
        harness.wait_until(lambda: len(acknowledged) >= wanted, 60, "writes are acknowledged")

    writer.start()
    try:
        more_writes()
        with paused(listening) if round == 0 else contextlib.nullcontext():
            time.sleep(1.5 if round == 0 else 0)
            more_writes()
            leader.kill()
        more_writes()
    finally:
        stopped.set()
        writer.join()
    client = Connection(other.port)
    require(client.ask("SET", "end", 1) == b"+OK\r\n", "the last write is acknowledged")
    known = set(acknowledged)
    stored = {key.decode() for key in generators.strings_of(client.ask("KEYS", f"k{round}:*"))[1]}
    for subscriber in subscribers:
        keys = list(iter(lambda: next_message(subscriber), "end"))
        require(sorted(keys) == sorted(stored), f"{len(stored)} keys are set, and {len(keys)} events arrive")
        require([key for key in keys if key in known] == acknowledged, "events arrive in the order of their writes")
    leader.started()


def without_quorum(binary):
    """A lone node can neither promise that its messages arrive, nor know what its subscribers miss."""
    cluster = harness.Cluster(binary, flags=["--election-timeout", "400", "--heartbeat", "50",
                                             "--request-timeout", "1000"]).start()
    lone, *others = cluster.nodes
    subscriber, client = subscribed(lone, "news"), Connection(lone.port)
    for node in others:
        node.kill()
    reply = client.ask("PUBLISH", "news", "alone")
    require(reply.startswith(b"-UNCERTAIN"), f"PUBLISH on a lone node gets {reply}")
    subscriber.rest()


def test(binary, arguments):
    cluster = harness.Cluster(binary, flags=["--notify-keyspace-events", "E$"]).start()
    pause(cluster)
    rolling_restart(cluster)
    too_many_messages(cluster)
    for round in range(2):
        events_in_failover(cluster, round)
    cluster.kill()
    without_quorum(binary)


if __name__ == "__main__":
    harness.main(test, 240)
