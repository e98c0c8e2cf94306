"""Tests that replicas return while clients write, also on small disks, and that the operator sees it.

The small disks are file systems in memory, in a mount namespace of the test.
"""
import contextlib
import json
import os
import random
import re
import subprocess
import threading
import time

import pytest

import harness
from harness import ErrorReply, eventually
from support.admin import add_admin_ports, metric
from support.text_clients import text_connection

MB = 1 << 20
VALUE_BYTES = 10_000
# A snapshot of 30 MB takes six seconds, in which writes of 2 MB a second cause six checkpoints.
SLOW = ["--snapshot-rate", "5mb", "--checkpoint", "2mb", "--segment", "1mb"]
# The same on a smaller scale: 10 MB take five seconds, in which writes of 1 MB a second cause five checkpoints.
SMALL = ["--snapshot-rate", "2mb", "--checkpoint", "1mb", "--segment", "1mb"]


def write(client, megabytes, keys, first=0):
    """Writes values that do not compress."""
    count = megabytes * MB // VALUE_BYTES
    for begin in range(first, first + count, 50):
        client.pipeline([["SET", f"key:{n % keys}", random.randbytes(VALUE_BYTES)] for n in range(begin, begin + 50)])


def fill(client, megabytes):
    keys = megabytes * MB // VALUE_BYTES
    write(client, megabytes, keys)
    return keys


@contextlib.contextmanager
def repeatedly(step, pause):
    """Calls step(number) in a thread. Its failure fails the test."""
    stops, failures = threading.Event(), []

    def run():
        number, begun = 0, time.monotonic()
        try:
            while not stops.wait(max(0, begun + number * pause - time.monotonic())):
                step(number)
                number += 1
        except Exception as failure:
            failures.append(failure)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stops.set()
        thread.join()
    assert not failures, f"the load fails: {failures}"


def steady_writes(node, megabytes_per_second, keys):
    client = text_connection(node.port)

    def step(_):
        client.pipeline([["SET", f"key:{random.randrange(keys)}", random.randbytes(VALUE_BYTES)] for _ in range(10)])

    return repeatedly(step, 10 * VALUE_BYTES / (megabytes_per_second * MB))


def tool(cluster, node, *words, seconds=300):
    return harness.run([cluster.binary, "cluster", *words, "--node", node.address], seconds)


def start(binary, flags=(), directory=None, **options):
    """Returns the cluster, the leader of its shard, and a follower."""
    cluster = harness.Cluster(binary, directory, flags=flags, **options)
    add_admin_ports(cluster.nodes)
    leader = cluster.start().leader()
    return cluster, leader, next(node for node in cluster.nodes if node is not leader)


def require_healthy(cluster, node, seconds=120):
    eventually(lambda: tool(cluster, node, "status"), lambda done: done.returncode == 0, "the status", seconds, 0.2)


def require_same_data(nodes):
    harness.wait_until(lambda: harness.replicas_agree(nodes), 60, "the replicas have the same data", 0.1)


def eventually_shown(cluster, node, pattern):
    end = time.monotonic() + 60
    while not re.search(pattern, " ".join((done := tool(cluster, node, "status")).stdout.split())):
        assert time.monotonic() < end, f"status shows {pattern}: {done.stdout}"
    return done


@pytest.mark.parametrize("flags, stored_mb, missed_mb, megabytes_per_second", [
    pytest.param(SMALL, 10, 25, 1, id="small"),
    pytest.param(SLOW, 30, 70, 2, id="slower-than-snapshots", marks=pytest.mark.nightly),
    pytest.param(SLOW, 30, 70, 10, id="faster-than-snapshots", marks=pytest.mark.nightly),
])
def test_a_follower_returns_with_one_snapshot_beside_writes(binary, flags, stored_mb, missed_mb, megabytes_per_second):
    cluster, leader, follower = start(binary, flags)
    keys = fill(text_connection(leader.port), stored_mb)
    follower.kill()
    write(text_connection(leader.port), missed_mb, keys)
    assert tool(cluster, leader, "status").returncode == 1, "the exit code of status without a node"
    with steady_writes(leader, megabytes_per_second, keys):
        follower.start()
        seen = eventually_shown(cluster, leader, r"is catching up with shard 2: .* sent, .* to go")
        assert seen.returncode == 1, "the exit code of status during the transfer"
        require_healthy(cluster, leader)
    assert metric(follower.admin, "mneme_raft_snapshots_installed_total") == 1, "the snapshots of the follower"
    assert metric(leader.admin, "mneme_shards_underreplicated") == 0, "underreplicated shards in the end"
    eventually(lambda: metric(leader.admin, "mneme_retained_log_bytes"), lambda size: size == 0, "the retained log")
    require_same_data(cluster.nodes)


@pytest.mark.parametrize("flags, stored_mb, missed_mb", [
    pytest.param(SMALL, 10, 4, id="small"),
    pytest.param(SLOW, 30, 10, id="large", marks=pytest.mark.nightly),
])
def test_a_restarted_follower_needs_no_snapshot(binary, flags, stored_mb, missed_mb):
    """The follower misses more entries than the leader keeps in memory, but fewer bytes than a snapshot has."""
    cluster, leader, follower = start(binary, flags)
    keys = fill(text_connection(leader.port), stored_mb)
    require_same_data(cluster.nodes)
    follower.kill()
    write(text_connection(leader.port), missed_mb, keys)
    follower.started()
    require_same_data(cluster.nodes)
    assert metric(follower.admin, "mneme_raft_snapshots_installed_total") == 0, "the snapshots of the follower"


@pytest.mark.nightly
def test_the_advice_for_a_lost_node_works_beside_writes(binary):
    cluster, leader, lost = start(binary, SLOW)
    keys = fill(text_connection(leader.port), 30)
    lost.kill()
    eventually_shown(cluster, leader, f"start an empty node with `mneme node --join`, .* replace n{lost.id}`")
    with steady_writes(leader, 2, keys):
        new = harness.Node(binary, cluster.directory, 4, join=leader.address, flags=[*SLOW, "--no-balance"]).started()
        eventually_shown(cluster, leader, f"`mneme cluster replace n{lost.id}` recreates")
        done = tool(cluster, leader, "replace", f"n{lost.id}")
        assert done.returncode == 0 and "3 replicas again" in done.stdout, f"the node is replaced: {done}"
    require_healthy(cluster, leader)
    require_same_data([new, *(node for node in cluster.nodes if node is not lost)])


def test_status_and_metrics_show_that_max_data_refuses_writes(binary):
    cluster, leader, _ = start(binary)
    client = text_connection(leader.port)
    fill(client, 2)
    client.call("CONFIG", "SET", "max-data", "1mb")
    eventually(lambda: client.attempt("SET", "more", "x"), lambda reply: isinstance(reply, ErrorReply), "a write")
    assert eventually_shown(cluster, leader, "exceeds max-data").returncode == 1, "the exit code of status"
    assert metric(leader.admin, "mneme_max_data_refusing") == 1, "the metric"
    client.call("FLUSHALL")
    require_healthy(cluster, leader)


def start_on_small_disks(binary, small_disk, megabytes, flags=()):
    directory = harness.temporary_directory()
    for number in 1, 2, 3:
        os.chmod(small_disk(f"{directory}/n{number}", megabytes * MB), 0o700)
    return start(binary, flags, directory)


def overwrite_patiently(client, megabytes, keys):
    """A merge takes room for a while."""
    for nth in range(megabytes):
        for _ in range(300):
            with contextlib.suppress(harness.Failed):
                write(client, 1, keys, nth * MB // VALUE_BYTES)
                break
            time.sleep(0.1)
        else:
            pytest.fail("the disk gets room for writes again")


@pytest.mark.nightly
@pytest.mark.namespace
def test_a_follower_returns_on_a_disk_without_room_for_two_states(binary, small_disk):
    """Its vote then elects a leader, although the first one dies during the transfer."""
    cluster, leader, follower = start_on_small_disks(binary, small_disk, 900, ["--snapshot-rate", "50mb"])
    keys = 440 * MB // VALUE_BYTES
    overwrite_patiently(text_connection(leader.port), 440, keys)
    require_same_data(cluster.nodes)
    follower.terminate()
    overwrite_patiently(text_connection(leader.port), 160, keys)
    leader = cluster.leader()  # A leader whose disk was full for a moment has handed its shard over.
    follower.start()
    eventually(follower.output, lambda log: "dropping the stale files" in log, "the follower's log")
    eventually_shown(cluster, leader, r"is catching up with shard 2: .* about \d+ s left")
    assert metric(leader.admin, "mneme_shards_underreplicated") == 1, "underreplicated shards"
    leader.kill()
    follower.kill()
    follower.start()
    other = next(node for node in cluster.nodes if node not in (leader, follower))
    eventually(lambda: text_connection(other.port).attempt("SET", "after", "x"), lambda reply: reply == "OK",
               "a write", 120)
    leader.started(120)
    require_healthy(cluster, other)
    require_same_data(cluster.nodes)


@pytest.mark.nightly
@pytest.mark.namespace
def test_briefly_filled_disks_evict_nothing(binary, small_disk):
    cluster, leader, _ = start_on_small_disks(binary, small_disk, 600)
    client = text_connection(leader.port)
    client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    fill(client, 50)
    keys = client.call("DBSIZE")
    for node in cluster.nodes[:2]:
        subprocess.run(["dd", "if=/dev/zero", f"of={node.data}/ballast", "bs=1M"], capture_output=True)
    for node in cluster.nodes[:2]:
        eventually(lambda: node.info("storage")["disk_full"], lambda full: full == "1", "the full disk")
    time.sleep(5)
    for node in cluster.nodes[:2]:
        os.remove(f"{node.data}/ballast")
    eventually(lambda: client.attempt("SET", "key:0", "x"), lambda reply: reply == "OK", "a write")
    assert client.call("DBSIZE") == keys, "the keys of the cache"


def reshards_beside(cluster, node, step, pause):
    with repeatedly(step, pause):
        done = tool(cluster, node, "reshard", "--shards", "3")
    print(f"  {done.stdout.strip()}")
    assert done.returncode == 0 and "beginning again" not in done.stderr, f"the first attempt succeeds: {done}"


@pytest.mark.nightly
def test_a_reshard_succeeds_beside_a_million_jobs(binary):
    cluster, leader, _ = start(binary)
    client = text_connection(leader.port)
    jobs = [f"{number:0100}" for number in range(1_000_000)]
    for begin in range(0, len(jobs), 10_000):
        client.call("RPUSH", "queue", *jobs[begin:begin + 10_000])

    def move(number):
        assert client.call("LPOP", "queue") == jobs[number], "the next job"
        jobs.append(f"new {number}")
        client.call("RPUSH", "queue", jobs[-1])

    reshards_beside(cluster, leader, move, 0.05)
    for begin in range(0, 1_000_000, 50_000):
        expected = jobs[len(jobs) - 1_000_000 + begin:][:50_000]
        assert client.call("LRANGE", "queue", begin, begin + 49_999) == expected, f"the jobs from {begin} on"


@pytest.mark.nightly
def test_a_reshard_succeeds_beside_busy_values_of_500_mb(binary):
    cluster, leader, _ = start(binary)
    client = text_connection(leader.port)
    count, filler = 500_000, "x" * 990
    for begin in range(0, count, 2_000):
        numbers = range(begin, begin + 2_000)
        client.call("HSET", "hash", *(word for number in numbers for word in (number, f"{filler}0")))
        client.call("ZADD", "ranks", *(word for number in numbers for word in (0, f"{number}{filler}")))
    changes = {}

    def change(round):
        numbers = random.sample(range(count), 10)
        changes.update(dict.fromkeys(numbers, round))
        client.pipeline([command for number in numbers for command in (
            ["HSET", "hash", number, f"{filler}{round}"], ["ZADD", "ranks", round, f"{number}{filler}"])])

    reshards_beside(cluster, leader, change, 0.02)
    assert client.pipeline([["HLEN", "hash"], ["ZCARD", "ranks"]]) == [count, count], "the sizes"
    for number, round in changes.items():
        assert (client.pipeline([["HGET", "hash", number], ["ZSCORE", "ranks", f"{number}{filler}"]])
                == [f"{filler}{round}", str(round)]), f"element {number}"


@pytest.mark.nightly
def test_three_nodes_grow_to_six_under_load(binary):
    """The steps of docs/store/OPERATING.md, with no flags."""
    cluster, leader, _ = start(binary)
    keys = fill(text_connection(leader.port), 300)
    counter, counted = text_connection(leader.port), []
    with steady_writes(leader, 2, keys), repeatedly(lambda _: counted.append(counter.call("INCR", "count")), 0.01):
        nodes = [harness.Node(binary, cluster.directory, id, join=leader.address).started() for id in (4, 5, 6)]
        for node in nodes:
            assert tool(cluster, node, "init").returncode == 0, "the exit code of init"
        for step in ["reshard", "--shards", "6"], ["rebalance"]:
            done = tool(cluster, leader, *step)
            assert done.returncode == 0, f"the step succeeds: {done}"
        require_healthy(cluster, leader)
    assert counted == list(range(1, len(counted) + 1)), "each write has taken effect once"
    assert text_connection(nodes[0].port).call("DBSIZE") == keys + 1, "the keys"
    shards = json.loads(tool(cluster, leader, "status", "--json").stdout)["shards"]
    assert len({shard["leader"] for shard in shards}) == 6, "the nodes that lead a shard"
