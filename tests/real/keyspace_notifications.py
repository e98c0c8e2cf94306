"""Tests keyspace notifications: against redis-server 7.0, and in a cluster whose leader is killed."""

import pytest

import harness
from harness import Connection
from support import generators
from support.random_commands import Generator, shown

SETTING = "notify-keyspace-events"
MARK = ["MSET", "mark", "1"]
# With a time in the past, their event is `del` in Redis 7.0, and `expired` in Valkey.
SETS_EXPIRY = {b"EXPIRE", b"PEXPIRE", b"EXPIREAT", b"PEXPIREAT", b"GETEX"}

pytestmark = pytest.mark.usefixtures("small_segments")


def subscribed(port):
    connection = Connection(port)
    connection.ask("PSUBSCRIBE", "__keyevent@*")
    return connection


def next_event(subscriber):
    """Returns for example b"0:set key"."""
    _, _, channel, key = subscriber.receive()
    return channel.removeprefix(b"__keyevent@").replace(b"__", b"") + b" " + key


def events_until_mark(subscriber):
    events = []
    while not (event := next_event(subscriber)).endswith(b":set mark"):
        events.append(event)
    return events


def sets_expired_key(words):
    """Redis 7.0 stores such a key and lets it expire; Mneme deletes it."""
    return words[0] == b"SET" and any(
        a.lower() in (b"exat", b"pxat") and b.isdigit() and int(b) <= 10**9 for a, b in zip(words, words[1:]))


def test_drawn_commands_have_the_events_of_redis(start_node, redis_7_0, option):
    node, seed = start_node(f"--{SETTING}", "AEn"), option("seed", 1)
    redis_7_0.call("CONFIG", "SET", SETTING, "AEn")
    g = Generator(seed, list(generators.load(None, redis_is_newer=False)))
    drawn = (g.command(may_spoil=False) for _ in range(option("commands", 4000)))
    commands = [words for words in drawn if g.is_comparable(words) and not sets_expired_key(words)]

    def events_of(port):
        client, subscriber = Connection(port), subscribed(port)
        for at in range(0, len(commands), 50):
            some = commands[at:at + 50]
            client.ask_all([each for words in some for each in (words, MARK)])
            yield from (events_until_mark(subscriber) for _ in some)

    names, differences = set(), []
    for words, ours, theirs in zip(commands, events_of(node.port), events_of(redis_7_0.port)):
        names.update(event.split()[0].split(b":")[1] for event in ours)
        if words[0].upper() in SETS_EXPIRY:
            theirs = [event.replace(b":del ", b":expired ", 1) for event in theirs]
        if ours != theirs:
            differences.append(f"{shown(words[:12])}\n  ours   {shown(ours)}\n  theirs {shown(theirs)}")
    assert not differences, f"seed {seed}: other events than Redis's\n" + "\n".join(differences[:12])
    assert {b"set", b"hset", b"lpush", b"sadd", b"zadd"} <= names, "all data types are compared"
    print(f"{len(commands)} commands, {len(names)} kinds of events; seed {seed}")


def test_a_follower_reports_each_event_once_across_a_failover(start_cluster):
    cluster = start_cluster()
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    client, subscriber = Connection(follower.port), subscribed(follower.port)
    assert b"keymiss" in client.ask("CONFIG", "SET", SETTING, "Em"), "keymiss is refused by name"
    assert client.ask("CONFIG", "SET", SETTING, "EA") == b"+OK\r\n", "the filter is accepted"

    def expect(events, *words):
        client.ask_all([words, MARK])
        found = events_until_mark(subscriber)
        assert found == events, f"{words}: expected {events}, got {found}"

    client.ask("PSETEX", "a", 1, "x")
    assert [next_event(subscriber) for _ in range(3)] == [b"0:set a", b"0:expire a", b"0:expired a"], "a key expires"
    expect([b"3:incrby b"], "EVAL", "redis.call('select', 3) redis.call('incr', 'b')", 0)
    expect([], "EVAL", "redis.call('incr', 'b') while true do redis.call('keys', 'x') end", 0)  # undone
    leader.kill()
    cluster.leader()
    expect([b"0:sadd c"], "SADD", "c", "x")
    restarted = Connection(leader.started().port)
    harness.wait_until(lambda: b"AE" in restarted.ask("CONFIG", "GET", SETTING), 20, "the node learns the filter")
    expect([b"0:del c"], "DEL", "c")  # and nothing from the replay
