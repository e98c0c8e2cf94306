"""Tests that loads which grow with clients, values or shards keep a node within its memory.

A request may succeed, or be refused without effect. No node may end, and its peak of resident memory may be "a little
more than twice its budget" (docs/internals/STORAGE.md, Limits).
"""
import collections
import contextlib
import random
import socket
import time

import pytest

import harness
from harness import ErrorReply, eventually
from support.admin import metric
from support.capped_nodes import CappedNodes
from support.peak_memory import CAPPED_BUDGET_MIB, CODE_AND_BUFFERS_MIB, within_bound
from support.text_clients import concurrently, text_connection

pytestmark = pytest.mark.usefixtures("memory_can_be_capped")

SMALL_BUDGET_MIB = 100
CONSUMERS = ["cache", "logs", "requests", "replies", "transactions", "tracking", "scripts"]
NOISE = random.Random(1).randbytes(60_000)  # cannot be compressed


def executed(replies):
    """Returns for each reply whether its request was executed, and prints a summary. UNCERTAIN is no refusal."""
    errors = collections.Counter(reply.text for reply in replies if isinstance(reply, ErrorReply))
    print(f"  {len(replies) - errors.total()} of {len(replies)} executed; errors: {errors.most_common(3)}", flush=True)
    assert not any(text.startswith("UNCERTAIN") for text in errors), "a request has an unknown outcome"
    return [not isinstance(reply, ErrorReply) for reply in replies]


def test_info_and_metrics_report_the_account(binary):
    cluster = CappedNodes(binary, count=3, shards=16)
    with within_bound(cluster) as client:
        client.pipeline([["SET", n, NOISE] for n in range(100)])
        for node in cluster.nodes:
            def from_info():
                info = node.info("memory")
                return {name: int(info[line]) for name in CONSUMERS if (line := f"mem_account_{name}") in info}

            def from_metrics():
                values = {name: metric(node.admin, f'mneme_memory_account_bytes{{consumer="{name}"}}')
                          for name in CONSUMERS}
                return {name: value for name, value in values.items() if value is not None}

            def is_plausible(account):
                return (account["cache"] > 0 and min(account.values()) >= 0
                        and sum(account.values()) <= CAPPED_BUDGET_MIB << 20)

            for source, read in (("INFO memory", from_info), ("/metrics", from_metrics)):
                assert list(read()) == CONSUMERS, f"the consumers in {source} of node {node.id}"
                eventually(read, is_plausible, f"the account in {source} of node {node.id}")


@pytest.mark.parametrize("clients, nodes", [(24, 1), (60, 3)], ids=["24-clients", "60-clients"])
def test_long_scripts_of_many_clients_keep_the_bound(binary, clients, nodes):
    """Each client's script pushes 50 KB to 200 lists of its own. The clients use the first `nodes` nodes."""
    cluster, lists = CappedNodes(binary, count=3, shards=16), 200
    script = "for _, key in ipairs(KEYS) do redis.call('RPUSH', key, ARGV[1]) end"
    keys = [[f"list:{number}:{n}" for n in range(lists)] for number in range(clients)]
    with within_bound(cluster) as reader:
        replies = concurrently(lambda n, client: client.attempt("EVAL", script, lists, *keys[n], NOISE[:50_000]),
                               [text_connection(cluster.ports[n % nodes]) for n in range(clients)])
        for own, reply, is_executed in zip(keys, replies, executed(replies)):
            lengths = set(reader.pipeline([["LLEN", key] for key in own]))
            assert lengths == {int(is_executed)}, f"the lengths of the lists after the reply {reply}"


def test_renaming_a_large_set_across_shards_keeps_the_bound(binary):
    members, batch = 1_500_000, 10_000
    with within_bound(CappedNodes(binary, count=3, shards=16)) as client:
        for first in range(0, members, batch):
            client.call("SADD", "a", *range(first, first + batch))
        [is_executed] = executed([client.attempt("RENAME", "a", "b")])  # from slot 15495 to slot 3300
        present, absent = "ba" if is_executed else "ab"
        reads = [["SCARD", present], ["SMISMEMBER", present, 0, members - 1], ["EXISTS", absent]]
        assert client.pipeline(reads) == [members, [1, 1], 0], "the sets"


def test_bcast_clients_that_do_not_read_keep_the_bound(binary):
    """A single node applies all parts of the MSET at once, so all invalidations are pending together."""
    cluster = CappedNodes(binary, shards=16)
    keys = [f"{n:0450}" for n in range(2000)]
    with within_bound(cluster) as client, contextlib.ExitStack() as stack:
        for _ in range(800):
            idle = stack.enter_context(contextlib.closing(text_connection(cluster.ports[0])))
            idle.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            idle.pipeline([["HELLO", 3], ["CLIENT", "TRACKING", "ON", "BCAST"]])
        [is_executed] = executed([client.attempt("MSET", *(word for key in keys for word in (key, 1)))])
        time.sleep(2)  # invalidations are due within a second
        assert client.call("DBSIZE") == len(keys) * is_executed, "DBSIZE"


def test_libraries_on_64_shards_keep_the_bound(binary):
    def library(n):
        text = random.Random(n).randbytes(250_000).hex()
        return f"#!lua name=library{n}\nredis.register_function('length{n}', function() return #'{text}' end)"

    with within_bound(CappedNodes(binary, count=3, shards=64)) as client:
        slots = client.pipeline([["CLUSTER", "KEYSLOT", key] for key in range(2000)])
        key_by_shard = {slot * 64 // 16384: key for key, slot in enumerate(slots)}
        replies = [client.attempt("FUNCTION", "LOAD", library(n)) for n in range(16)]
        for n, is_executed in enumerate(executed(replies)):
            results = {client.attempt("FCALL", f"length{n}", 1, key) for key in key_by_shard.values()}
            assert results == {500_000 if is_executed else ErrorReply("ERR Function not found")}, (
                f"FCALL in all shards after the reply {replies[n]}")


def many_shards(binary, *flags):
    return harness.Cluster(binary, shards=128, flags=["--request-timeout", "60000", *flags])


def fill_logs(client):
    keys, replies, batch = [f"key:{n}" for n in range(5400)], [], 20
    for first in range(0, len(keys), batch):
        client.send(b"".join(harness.request("SET", key, NOISE) for key in keys[first:first + batch]))
        replies += [client.receive() for _ in range(batch)]
    stored = {key for key, is_executed in zip(keys, executed(replies)) if is_executed}
    assert set(client.call("KEYS", "*")) ^ stored == set(), "keys that contradict their replies"


def require_shrinks_to(cluster, mib):
    eventually(lambda: [node.resident_kib() // 1024 for node in cluster.nodes], lambda sizes: max(sizes) <= mib,
               f"idle nodes should have at most {mib} MiB; resident MiB")


def test_the_logs_of_128_shards_keep_the_bound(binary):
    cluster = many_shards(binary, "--max-memory", f"{SMALL_BUDGET_MIB}mb")
    with within_bound(cluster, SMALL_BUDGET_MIB) as client:
        fill_logs(client)
        require_shrinks_to(cluster, SMALL_BUDGET_MIB + CODE_AND_BUFFERS_MIB)


def test_nodes_with_128_shards_shrink_after_flushall(binary):
    """The default budget depends on the machine. An empty node needs no more than a full one with a small budget."""
    cluster = many_shards(binary)
    with within_bound(cluster, budget_mib=None) as client:
        fill_logs(client)
        assert client.pipeline([["FLUSHALL"], ["DBSIZE"]]) == ["OK", 0], "FLUSHALL and DBSIZE"
        require_shrinks_to(cluster, SMALL_BUDGET_MIB + CODE_AND_BUFFERS_MIB)
