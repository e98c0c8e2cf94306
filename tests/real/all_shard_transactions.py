"""Tests that transactions which lock all shards starve nobody, keep within the memory, and end with their node."""
import signal
import threading
import time

from harness import ErrorReply, eventually, request
from support.layouts import A, B, KEYS, SHARDS, mset
from support.text_clients import concurrently, text_connection

FLAGS = ["--request-timeout", "30000", "--election-timeout", "3000"]
SLOW_LISTING = "redis.call('KEYS', 'none') for i = 1, ARGV[1] do end return redis.call('INCR', 'listings')"


def test_a_queue_and_escalations_take_turns(start_cluster):
    """Three clients lock all shards without a pause, beside six that move jobs between two shards."""
    cluster = start_cluster(*FLAGS, shards=SHARDS)
    end = time.monotonic() + 6

    def work(number, client):
        rounds = 0
        while time.monotonic() < end:
            if number < 3:
                client.call("EVAL", SLOW_LISTING, 0, 1_000_000)
            else:
                for command in (["LPUSH", A, number], ["BLMOVE", A, B, "RIGHT", "LEFT", 0], ["RPOP", B]):
                    assert client.call(*command) is not None, f"{command[0]} finds a job"
            rounds += 1
        return rounds

    rounds = concurrently(work, [text_connection(cluster.ports[number % 3]) for number in range(9)])
    print(f"  rounds of the listing clients {rounds[:3]}, and of the workers {rounds[3:]}")
    assert min(rounds) > 1, "each client gets further turns while the others go on"
    assert text_connection(cluster.ports[0]).call("GET", "listings") == str(sum(rounds[:3])), "the number of listings"


def test_an_escalation_keeps_within_the_memory(start_cluster):
    """A script touches more keys than its node can hold, and then as many as it can."""
    cluster = start_cluster(*FLAGS, "--max-memory", "256mb", shards=SHARDS)
    client = text_connection(cluster.ports[0])
    script = """redis.call('DBSIZE')
        for begin = 0, ARGV[1] - 1, 1000 do
          local words = {}
          for n = 1, 1000 do words[2 * n - 1], words[2 * n] = 'key:' .. (begin + n), 'value' end
          redis.call('MSET', unpack(words))
        end"""
    refusal = client.attempt("EVAL", script, 0, 3_000_000)
    assert isinstance(refusal, ErrorReply) and "exceed" in refusal.text, f"the large script is refused: {refusal}"
    assert client.call("DBSIZE") == 0, "the keys of the refused script"
    client.call("EVAL", script, 0, 80_000)
    assert client.call("DBSIZE") == 80_000, "the keys of the smaller one"
    peaks = [node.resident_kib(peak=True) // 1024 for node in cluster.nodes]
    print(f"  the nodes have had {peaks} MiB")
    assert max(peaks) <= 256, "each node stays within --max-memory"


def test_a_commit_may_exceed_a_log_entry(start_cluster):
    """The meta group keeps the changes of an escalated transaction, however it has come to lock all shards."""
    cluster = start_cluster(*FLAGS, "--max-memory", "2gb", shards=SHARDS)
    client = text_connection(cluster.ports[0])
    keys, value = [f"many:{number}" for number in range(140_000)], "v" * 120
    for node, megabytes in zip(cluster.nodes, (14, 20, 40)):  # more than an entry, and more than a frame
        script = "redis.call('FLUSHALL') return redis.call('SET', KEYS[1], ARGV[1])"
        assert text_connection(node.port).call("EVAL", script, 1, A, "x" * megabytes * 2**20) == "OK", "the long script"
        assert client.call("STRLEN", A) == megabytes * 2**20, "the length of its value"
    assert client.call(*mset(keys, value)) == "OK", "the long MSET"
    cluster.kill()
    cluster.start(seconds=60)
    client = text_connection(cluster.ports[1])
    eventually(lambda: client.attempt("DBSIZE"), lambda size: size == len(keys) + 1, "all keys after a restart")
    assert set(client.call("MGET", *keys[::100])) == {value}, "their values"
    assert client.call("DEL", *keys, *keys[:10], "absent") == len(keys), "the deleted keys"


def test_the_locks_end_with_their_node(start_cluster):
    cluster = start_cluster(shards=SHARDS)
    script = "redis.call('DBSIZE') for _, key in ipairs(KEYS) do redis.call('INCR', key) end for i = 1, 1e7 do end"
    for victim in cluster.nodes:
        observer = text_connection(cluster.nodes[victim.id % 3].port)
        eventually(lambda: observer.attempt(*mset(KEYS, 0)), lambda reply: reply == "OK", "the reset")
        text_connection(victim.port).send(request("EVAL", script, SHARDS, *KEYS) * 100)
        eventually(lambda: observer.attempt("GET", A), lambda value: value != "0", "the first script")
        victim.kill()
        # Two nodes have a majority for every shard, so each is free again soon.
        eventually(lambda: observer.attempt("MGET", *KEYS), lambda values: isinstance(values, list), "the keys")
        assert len(set(observer.call("MGET", *KEYS))) == 1, "different counts"
        assert observer.call("DBSIZE") == SHARDS, "the keys without that node"
        victim.started(60)


def test_a_silent_shard_holds_up_only_its_own_keys(start_cluster):
    """Each shard has one replica, so a stopped node silences its shards."""
    cluster = start_cluster("--copies", "1", "--request-timeout", "2s", shards=3)
    stopped = cluster.nodes[2]
    client = text_connection(cluster.ports[0])
    client.call(*mset(KEYS, "before"))
    stopped.process.send_signal(signal.SIGSTOP)
    flusher = threading.Thread(target=lambda: text_connection(cluster.ports[1]).attempt("FLUSHALL"))
    try:
        flusher.start()
        client.send(b"".join(request("SET", key, "after") for key in KEYS))
        is_written = [client.receive() == "OK" for _ in KEYS]
        assert 0 < sum(is_written) < SHARDS, f"some commands of the pipeline succeed: {is_written}"
        flusher.join()
        served = [key for key, done in zip(KEYS, is_written) if done]
        assert set(client.call("MGET", *served)) == {"after"}, "the values on the other shards"
    finally:
        stopped.process.send_signal(signal.SIGCONT)
    assert sum(is_written) >= SHARDS // 2, f"only the commands for one shard of three fail: {is_written}"
