"""Tests that transactions which lock all shards starve nobody, keep within the memory, and end with their node.

usage: all_shard_transactions.py MNEME [CASE...]
"""
import signal
import threading
import time

import harness
from harness import request, require
from named_cases import Client, ErrorReply, concurrently, eventually, passes, require_equal, select
from same_results_as_valkey import KEYS, SHARDS, A, B, mset

FLAGS = ["--request-timeout", "30000", "--election-timeout", "3000"]
SLOW_LISTING = "redis.call('KEYS', 'none') for i = 1, ARGV[1] do end return redis.call('INCR', 'listings')"


def a_queue_and_escalations_take_turns(binary):
    """Three clients lock all shards without a pause, beside six that move jobs between two shards."""
    cluster = harness.Cluster(binary, shards=SHARDS, flags=FLAGS).start()
    end = time.monotonic() + 6

    def work(number, client):
        rounds = 0
        while time.monotonic() < end:
            if number < 3:
                client.call("EVAL", SLOW_LISTING, 0, 1_000_000)
            else:
                for command in (["LPUSH", A, number], ["BLMOVE", A, B, "RIGHT", "LEFT", 0], ["RPOP", B]):
                    require(client.call(*command) is not None, f"{command[0]} finds a job")
            rounds += 1
        return rounds

    rounds = concurrently(work, [Client(cluster.ports[number % 3]) for number in range(9)])
    print(f"  rounds of the listing clients {rounds[:3]}, and of the workers {rounds[3:]}")
    require(min(rounds) > 1, "each client gets further turns while the others go on")
    require_equal(Client(cluster.ports[0]).call("GET", "listings"), str(sum(rounds[:3])), "the number of listings")


def an_escalation_keeps_within_the_memory(binary):
    """A script touches more keys than its node can hold, and then as many as it can."""
    cluster = harness.Cluster(binary, shards=SHARDS, flags=[*FLAGS, "--max-memory", "256mb"]).start()
    client = Client(cluster.ports[0])
    script = """redis.call('DBSIZE')
        for begin = 0, ARGV[1] - 1, 1000 do
          local words = {}
          for n = 1, 1000 do words[2 * n - 1], words[2 * n] = 'key:' .. (begin + n), 'value' end
          redis.call('MSET', unpack(words))
        end"""
    refusal = client.attempt("EVAL", script, 0, 3_000_000)
    require(isinstance(refusal, ErrorReply) and "exceed" in refusal.text, f"the large script is refused: {refusal}")
    require_equal(client.call("DBSIZE"), 0, "the keys of the refused script")
    client.call("EVAL", script, 0, 80_000)
    require_equal(client.call("DBSIZE"), 80_000, "the keys of the smaller one")
    peaks = [node.resident_kib(peak=True) // 1024 for node in cluster.nodes]
    print(f"  the nodes have had {peaks} MiB")
    require(max(peaks) <= 256, "each node stays within --max-memory")


def a_commit_may_exceed_a_log_entry(binary):
    """The meta group keeps the changes of an escalated transaction, however it has come to lock all shards."""
    cluster = harness.Cluster(binary, shards=SHARDS, flags=[*FLAGS, "--max-memory", "2gb"]).start()
    client = Client(cluster.ports[0])
    keys, value = [f"many:{number}" for number in range(140_000)], "v" * 120
    for node, megabytes in zip(cluster.nodes, (14, 20, 40)):  # more than an entry, and more than a frame
        script = "redis.call('FLUSHALL') return redis.call('SET', KEYS[1], ARGV[1])"
        require_equal(Client(node.port).call("EVAL", script, 1, A, "x" * megabytes * 2**20), "OK", "the long script")
        require_equal(client.call("STRLEN", A), megabytes * 2**20, "the length of its value")
    require_equal(client.call(*mset(keys, value)), "OK", "the long MSET")
    cluster.kill()
    cluster.start(seconds=60)
    client = Client(cluster.ports[1])
    eventually(lambda: client.attempt("DBSIZE"), lambda size: size == len(keys) + 1, "all keys after a restart")
    require_equal(set(client.call("MGET", *keys[::100])), {value}, "their values")
    require_equal(client.call("DEL", *keys, *keys[:10], "absent"), len(keys), "the deleted keys")


def the_locks_end_with_their_node(binary):
    cluster = harness.Cluster(binary, shards=SHARDS).start()
    script = "redis.call('DBSIZE') for _, key in ipairs(KEYS) do redis.call('INCR', key) end for i = 1, 1e7 do end"
    for victim in cluster.nodes:
        observer = Client(cluster.nodes[victim.id % 3].port)
        eventually(lambda: observer.attempt(*mset(KEYS, 0)), lambda reply: reply == "OK", "the reset")
        Client(victim.port).send(request("EVAL", script, SHARDS, *KEYS) * 100)
        eventually(lambda: observer.attempt("GET", A), lambda value: value != "0", "the first script")
        victim.kill()
        # Two nodes have a majority for every shard, so each is free again soon.
        eventually(lambda: observer.attempt("MGET", *KEYS), lambda values: isinstance(values, list), "the keys")
        require_equal(len(set(observer.call("MGET", *KEYS))), 1, "different counts")
        require_equal(observer.call("DBSIZE"), SHARDS, "the keys without that node")
        victim.started(60)


def a_silent_shard_holds_up_only_its_own_keys(binary):
    """Each shard has one replica, so a stopped node silences its shards."""
    cluster = harness.Cluster(binary, shards=3, flags=["--copies", "1", "--request-timeout", "2s"]).start()
    stopped = cluster.nodes[2]
    client = Client(cluster.ports[0])
    client.call(*mset(KEYS, "before"))
    stopped.process.send_signal(signal.SIGSTOP)
    flusher = threading.Thread(target=lambda: Client(cluster.ports[1]).attempt("FLUSHALL"))
    try:
        flusher.start()
        client.send(b"".join(request("SET", key, "after") for key in KEYS))
        is_written = [client.receive() == "OK" for _ in KEYS]
        require(0 < sum(is_written) < SHARDS, f"some commands of the pipeline succeed: {is_written}")
        flusher.join()
        served = [key for key, done in zip(KEYS, is_written) if done]
        require_equal(set(client.call("MGET", *served)), {"after"}, "the values on the other shards")
    finally:
        stopped.process.send_signal(signal.SIGCONT)
    require(sum(is_written) >= SHARDS // 2, f"only the commands for one shard of three fail: {is_written}")


CASES = [a_queue_and_escalations_take_turns, an_escalation_keeps_within_the_memory, a_commit_may_exceed_a_log_entry,
         the_locks_end_with_their_node, a_silent_shard_holds_up_only_its_own_keys]


def test(binary, names):
    failed = []
    for function in select(CASES, names):
        mark = harness.mark()
        if not passes(function.__name__, lambda: function(binary)):
            failed.append(function.__name__)
        harness.clean_up(mark)
    require(not failed, " ".join(failed))


if __name__ == "__main__":
    harness.main(test, 300)
