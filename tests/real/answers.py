"""Tests replies on which Redis clients rely and which the simulator cannot judge, because they depend on real sockets,
disks and time.

One node:
  - the default pipeline of redis-py
  - a client that sends a long pipeline before it reads the first reply
  - reads during large writes

Four nodes, of which three have a replica of the shard:
  - commands that were forwarded to a leader that hangs
  - CLUSTER INFO without a majority
"""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import harness
from harness import Connection, bulk, request, require

PIPELINED_GETS = 300_000
LARGE_VALUE_BYTES = 200_000
LARGE_VALUES = 1500  # 300 MB


@pytest.fixture
def node(start_node):
    node = start_node()
    yield node
    require(node.terminate() == 0, "SIGTERM ends the node")


@pytest.fixture
def cluster(start_cluster):
    return start_cluster("--appear", "cluster", count=4)


def test_the_default_pipeline_spans_slots(node):
    """redis-py by default wraps a pipeline in MULTI and EXEC; Django's cache and Keyv do the same."""
    redis = pytest.importorskip("redis", reason="python3-redis not found (apt install python3-redis)")

    r = redis.Redis(host="127.0.0.1", port=node.port, decode_responses=True)
    with r.pipeline() as pipe:
        for i in range(200):
            pipe.set(f"key{i}", i, ex=100)
        pipe.incr("key7").mget("key1", "key2", "nothing").delete("key3", "key4").dbsize()
        answers = pipe.execute()
    require(answers == [True] * 200 + [8, ["1", "2", None], 2, 198],
            f"replies to a pipeline over many slots: {answers[200:]}")


def test_a_long_pipeline_takes_little_memory(node):
    """The node must accept all commands of a client that reads no replies yet, without using much memory for them."""
    connection = Connection(node.port, 60)
    values = [b"%d" % i * 20 for i in range(1000)]
    key = "pipelined:" + "k" * 50 + "{}"  # so long that the pipeline does not fit in the kernel's buffers
    connection.send(b"".join(request("SET", key.format(i), value) for i, value in enumerate(values)))
    for _ in values:
        require(connection.reply()[0] == b"+OK\r\n", "SET succeeds")
    before = node.resident_kib()
    batch = b"".join(request("GET", key.format(i)) for i in range(len(values)))
    begun = time.monotonic()
    for _ in range(PIPELINED_GETS // len(values)):
        connection.send(batch)
    sent = time.monotonic() - begun
    time.sleep(1)  # without reading replies
    grown = (node.resident_kib() - before) / 1024
    for _ in range(PIPELINED_GETS // len(values)):
        for value in values:
            require(bulk(connection.reply()[0]) == value, "every GET returns its value, in order")
    print(f"  {PIPELINED_GETS} GETs sent in {sent:.1f} s before the first reply was read: {grown:+.0f} MiB", flush=True)
    require(grown < 128, f"unread replies take {grown:.0f} MiB of the node's memory")


def test_reads_are_answered_during_large_writes(node):
    """`script/bench storage` judges how long such reads take."""
    reader, writer = Connection(node.port, 60), Connection(node.port, 60)
    reader.ask("SET", "small", "x")
    value = os.urandom(LARGE_VALUE_BYTES)
    with ThreadPoolExecutor(1) as pool:
        writes = pool.submit(lambda: {writer.ask("SET", f"large{i}", value) for i in range(LARGE_VALUES)})
        while not writes.done():
            require(bulk(reader.ask("GET", "small")) == b"x", "a GET is answered during large writes")
            time.sleep(0.0005)
    require(writes.result() == {b"+OK\r\n"}, "large SETs succeed")
    require(bulk(reader.ask("GET", "large0")) == value, "a large value is read back")


def test_commands_for_a_frozen_leader_get_replies(cluster):
    """The leader hangs, and other nodes forward commands to it. They must reply soon after the next election. A
    follower repeats its commands at the next leader; a node without a replica cannot know the outcome of a write."""
    leader = cluster.leader()
    follower = next(n for n in cluster.nodes if n is not leader and harness.FIRST_SHARD in n.groups())
    outsider = next(n for n in cluster.nodes if harness.FIRST_SHARD not in n.groups())
    write, read, outside = (Connection(n.port, 30) for n in (follower, follower, outsider))
    for connection in write, outside:
        require(connection.ask("SET", "k", "1") == b"+OK\r\n", "a node forwards a write")
    leader.process.send_signal(signal.SIGSTOP)
    try:
        os.waitpid(leader.process.pid, os.WUNTRACED)
        begun = time.monotonic()
        write.send(request("INCR", "counter"))
        outside.send(request("SET", "other", "2"))
        read.send(request("GET", "k"))
        counted, written = write.reply()[0], outside.reply()[0]
        value = bulk(read.reply()[0])
        waited = time.monotonic() - begun
    finally:
        leader.process.send_signal(signal.SIGCONT)
    print(f"  replies to commands that were forwarded to a frozen leader after {waited:.1f} s", flush=True)
    require(counted == b":1\r\n", f"the next leader executes the follower's INCR, but the reply is {counted!r}")
    require(written.startswith(b"-UNCERTAIN "), f"the outcome of the write is unknown, but the reply is {written!r}")
    require(value == b"1", f"the next leader answers the GET, but the value is {value!r}")
    require(waited < 3.5, f"commands that were forwarded to a frozen leader wait {waited:.1f} s for a reply")


def test_cluster_info_reports_a_lost_majority(cluster):
    """Clients use `cluster_state` of CLUSTER INFO to decide whether the cluster can serve them."""

    def state(node):
        lines = bulk(connection.ask("CLUSTER", "INFO")).decode().split()
        return dict(line.split(":") for line in lines)["cluster_state"]

    alone = cluster.nodes[0]
    connection = Connection(alone.port)
    harness.wait_until(lambda: state(alone) == "ok", 20, "CLUSTER INFO reports ok")
    for node in cluster.nodes[1:]:
        node.kill()
    harness.wait_until(lambda: state(alone) == "fail", 10, "CLUSTER INFO reports fail without a majority")
