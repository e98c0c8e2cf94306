"""Tests that pipelines, listings, large transactions and long values give Valkey's results, with 1 shard and with 16.

With the path of valkey-server (9.1 or later) as --mneme, the tests check their own expectations.
"""
import itertools
import os
import threading

import pytest

import harness
from harness import ErrorReply, request, require
from support.layouts import A, B, KEYS, SHARDS, key_in, mset, one_shard_is_nightly
from support.text_clients import concurrently, text_connection


def nightly(*values, **options):
    return pytest.param(*values, marks=pytest.mark.nightly, **options)


@pytest.fixture(params=[20, nightly(120)], ids="races={}".format)
def races(request):
    return request.param


@pytest.fixture(params=[50, nightly(500)], ids="writes={}".format)
def writes(request):
    return request.param


def send_at_once(clients, pipelines):
    """Returns the replies to each client's pipeline."""
    for client, commands in zip(clients, pipelines):
        client.send(b"".join(request(*words) for words in commands))
    return [[client.receive() for _ in commands] for client, commands in zip(clients, pipelines)]


def fill(client, prefix, count):
    for begin in range(0, count, 10_000):
        client.call(*mset((f"{prefix}{n}" for n in range(begin, min(begin + 10_000, count))), "v"))


def watch_writer(store, writes, write, is_right):
    """write(client, n) runs for n from 1 to `writes`. is_right(client) must hold all the time, on another node."""
    is_over = threading.Event()

    def work(number, client):
        if number > 0:
            return sum(not is_right(client) for _ in iter(is_over.is_set, True))
        try:
            for n in range(1, writes + 1):
                write(client, n)
        finally:
            is_over.set()
        return 0

    assert concurrently(work, store.clients(3)) == [0, 0, 0], "wrong observations"


# --- Pipelines

def test_crossed_pipelines_see_each_other(store, races):
    clients = store.clients(2)
    for _ in range(races):
        clients[0].call("DEL", A, B)
        first, second = send_at_once(clients, [[["SET", A, 1], ["GET", B]], [["SET", B, 1], ["GET", A]]])
        assert first[1] or second[1], "both pipelines have read nothing"


def test_a_pointer_follows_its_page(store, writes):
    def is_right(client):
        page = client.call("GET", "pointer")
        return page is None or client.call("EXISTS", page) == 1

    def write(client, n):
        client.pipeline([["SET", f"page:{n}", n], ["SET", "pointer", f"page:{n}"]])

    watch_writer(store, writes, write, is_right)


def test_a_job_follows_its_hash(store, writes):
    def is_right(client):
        job = client.call("RPOP", "jobs")
        return job is None or client.call("HGET", job, "task") == "send"

    def write(client, n):
        client.pipeline([["HSET", f"job:{n}", "task", "send"], ["LPUSH", "jobs", f"job:{n}"]])

    watch_writer(store, writes, write, is_right)


def test_pipelined_reads_keep_their_order(store, writes):
    def is_right(client):
        later, earlier = (int(value or 0) for value in client.pipeline([["GET", B], ["GET", A]]))
        return earlier >= later

    watch_writer(store, writes, lambda client, n: [client.call("SET", key, n) for key in (A, B)], is_right)


def test_a_cache_entry_is_never_without_its_tag(store, writes):
    """An entry whose tag does not name it would survive the invalidation, and stay stale for ever."""
    def is_right(client):
        entry, tagged = client.multi([["GET", A], ["SMEMBERS", B]])
        return entry is None or tagged == [A]

    def write(client, _):
        client.pipeline([["SET", A, "result"], ["SADD", B, A]])
        client.call("DEL", A, B)

    watch_writer(store, writes, write, is_right)


def test_each_command_of_a_pipeline_has_its_own_outcome(store):
    replies = send_at_once([store.client()], [[["SET", A, "text"], ["INCR", A], ["LPUSH", B, 1], ["GET", B]]])[0]
    assert [type(reply) for reply in replies] == [str, ErrorReply, int, ErrorReply], "the kinds of replies"


# --- Commands about all keys

def test_only_one_script_finds_no_lock(store, races):
    script = "if #redis.call('KEYS', 'lock:*') > 0 then return 0 end redis.call('SET', ARGV[1], 1) return 1"
    clients, locks = store.clients(2), [key_in(shard, "lock") for shard in (2, 9)]
    for _ in range(races):
        clients[0].call("DEL", *locks)
        replies = send_at_once(clients, [[["EVAL", script, 0, lock]] for lock in locks])
        assert sorted(replies) == [[0], [1]], "the winners"


def test_listings_are_of_one_moment(store, writes):
    store.client().call("SET", KEYS[0], "moving")
    watch_writer(store, writes, lambda client, n: client.call("RENAME", KEYS[(n - 1) % SHARDS], KEYS[n % SHARDS]),
                 lambda client: (client.call("DBSIZE"), len(client.call("KEYS", "*"))) == (1, 1))


def test_scripts_count_flush_and_swap(store):
    client = store.client()
    client.call(*mset(KEYS, "old"))
    script = """local seen = {redis.call('DBSIZE')}
        redis.call('DEL', ARGV[1]); seen[2] = redis.call('DBSIZE')
        redis.call('SWAPDB', 0, 3); seen[3] = redis.call('DBSIZE')
        redis.call('SET', ARGV[1], 'gone'); redis.call('FLUSHDB')
        redis.call('SET', ARGV[2], 'new'); seen[4] = redis.call('RANDOMKEY')
        redis.call('SELECT', 3); seen[5] = redis.call('APPEND', ARGV[2], 'er')
        return seen"""
    assert client.call("EVAL", script, 0, A, B) == [SHARDS, SHARDS - 1, 0, B, 5], "what the script has seen"
    assert (client.pipeline([["KEYS", "*"], ["GET", B], ["SELECT", 3], ["DBSIZE"], ["GET", B]])
            == [[B], "new", "OK", SHARDS - 1, "older"]), "the databases afterwards"


def test_a_transaction_lists_beside_its_keys(store):
    client = store.client()
    client.call("SET", B, 1)
    _, listed, _, counted = client.multi([["SET", A, 1], ["KEYS", "*"], ["DEL", B], ["DBSIZE"]])
    assert (sorted(listed), counted) == (sorted([A, B]), 1), "the listings"
    client.call("WATCH", A)
    store.client(1).call("SET", A, 2)
    assert client.multi([["FLUSHALL"]]) is None, "a flush after a change of the watched key"
    assert client.multi([["FLUSHALL"], ["SET", B, 3], ["DBSIZE"]]) == ["OK", "OK", 1], "a write after a flush"


def test_a_numbered_mset_is_atomic(store, writes):
    if not store.cluster:
        pytest.skip("Valkey has no sessions")
    sessions = {}

    def write(client, n):
        if client not in sessions:
            sessions[client] = client.call("SESSION", "RESUME", client.call("SESSION", "OPEN"))
        client.pipeline([["SESSION", "SEQ", n, "ACK", n - 1], mset(KEYS, n)])

    watch_writer(store, writes, write, lambda client: len(set(client.call("MGET", *KEYS))) == 1)


@pytest.mark.parametrize("count", [70_000, nightly(140_000)])
@one_shard_is_nightly
def test_long_msets_do_not_mix(store, count):
    clients = store.clients(2)
    keys = [f"k{n}" for n in range(count)]
    assert send_at_once(clients, [[mset(keys, "one")], [mset(keys[::-1], "two")]]) == [["OK"]] * 2, "replies"
    assert len(set(clients[0].call("MGET", *keys))) == 1, f"different values of {count} keys"


DELETE_BY_TAG = "for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('DEL', key) end"
DELETE_BY_SCAN = """local cursor = '0'
    repeat
      local page = redis.call('SCAN', cursor, 'MATCH', 'cache:*', 'COUNT', 1000)
      if #page[2] > 0 then redis.call('DEL', unpack(page[2])) end
      cursor = page[1]
    until cursor == '0'"""


@pytest.mark.parametrize("script, count", [pytest.param(DELETE_BY_TAG, 140_000, id="by-tag-140000"),
                                           pytest.param(DELETE_BY_SCAN, 5000, id="by-scan-5000"),
                                           nightly(DELETE_BY_SCAN, 140_000, id="by-scan-140000")])
@one_shard_is_nightly
def test_a_script_deletes_many_keys(store, script, count):
    client = store.client()
    fill(client, "cache:", count)
    client.call("SADD", "tag", *(f"cache:{n}" for n in range(count)))
    client.call("EVAL", script + " redis.call('DEL', KEYS[1])", 1, "tag")
    assert client.call("DBSIZE") == 0, "the keys that are left"


# --- Limits

@pytest.mark.parametrize("size", [9_000_000, nightly(64 << 20)])
def test_all_arguments_may_be_as_long_as_a_string(store, size):
    client, subscriber = store.clients(2)
    limit = int(client.call("CONFIG", "GET", "proto-max-bulk-len")[1])
    assert limit >= 64 << 20, f"the limit is only {limit}"
    subscriber.call("SUBSCRIBE", "results")
    value = "r" * size
    client.call("PUBLISH", "results", value)
    require(subscriber.receive() == ["message", "results", value], "the subscriber gets the message")
    for write, read in ((["RPUSH", A, value], ["LPOP", A]), (["HSET", A, "f", value], ["HGET", A, "f"]),
                        (["EVAL", "redis.call('SET', KEYS[2], ARGV[1])", 2, B, A, value], ["GET", A])):
        client.call(*write)
        require(client.call(*read) == value, f"{write[0]} keeps its value")
        client.call("DEL", A)
    client.call("XADD", A, "*", "f", value)
    require(client.call("XRANGE", A, "-", "+")[0][1] == ["f", value], "XADD keeps its value")
    client.call("DEL", A)


def test_a_script_lists_often_and_much(store):
    client = store.client()
    fill(client, "worker:", 300)
    often = "local n = 0 for i = 0, 299 do n = n + #redis.call('KEYS', 'worker:' .. i) end return n"
    assert client.call("EVAL", often, 0) == 300, "the sum of 300 listings"
    fill(client, "more:", 20_000)
    once = "local page = redis.call('SCAN', 0, 'COUNT', 1000000) return {page[1], #page[2]}"
    assert client.call("EVAL", once, 0) == ["0", 20_300], "one SCAN with a large COUNT"


def test_a_script_returns_150_megabytes(store):
    client, message = store.client(), "m" * 100_000
    for begin in range(0, 1500, 100):
        client.call("HSET", A, *itertools.chain(*((n, message) for n in range(begin, begin + 100))))
    script = "redis.call('SET', KEYS[2], 1) return redis.call('HVALS', KEYS[1])"
    require(client.call("EVAL", script, 2, A, B) == [message] * 1500, "the script returns all messages")


def test_scripts_ask_their_node(store):
    client, subscriber = store.clients(2)
    subscriber.call("SUBSCRIBE", "news")
    script = ("redis.call('INCR', KEYS[1]) "
              "return {redis.call('PUBSUB', 'NUMSUB', 'news')[2], redis.call('LASTSAVE') > 0}")
    assert [client.call("EVAL", script, 1, A), client.call("GET", A)] == [[1, 1], "1"], "the script and its write"
    if store.cluster:
        assert client.call("EVAL", "return redis.call('CLUSTER', 'KEYSLOT', 'foo')", 0) == 12182, "the slot"


def test_scripts_run_above_max_data(store):
    client = store.client()
    fill(client, "filler:", 1000)
    bound = "max-data" if store.cluster else "maxmemory"
    client.call("CONFIG", "SET", bound, 1)
    try:
        harness.wait_until(lambda: isinstance(client.attempt("SET", B, 1), ErrorReply), 30, "writes are refused")
        allowed = "#!lua flags=allow-oom\nreturn redis.call('SET', KEYS[1], 1)"
        assert client.call("EVAL", allowed, 1, A) == "OK", "a script with allow-oom"
        if store.cluster:
            assert client.multi([["EVAL", "return redis.call('DEL', KEYS[1])", 1, A]]) == [1], "a script in MULTI"
    finally:
        client.call("CONFIG", "SET", bound, 0)


def test_databases_can_be_raised(store, binary, start_node, directory):
    if not store.cluster:
        pytest.skip("Valkey cannot change the number of databases")
    client = store.client()
    client.pipeline([["CONFIG", "SET", "databases", 256], ["SELECT", 255], mset(KEYS, "high"), ["MOVE", A, 17],
                     ["SWAPDB", 255, 100], ["SELECT", 17], ["FLUSHDB"], ["SET", B, "later"]])
    assert isinstance(client.attempt("CONFIG", "SET", "databases", 16), ErrorReply), "the number cannot fall"
    store.cluster.terminate()
    store.cluster.start()
    counts = store.client(1).pipeline([word for n in (17, 100, 255) for word in (["SELECT", n], ["DBSIZE"])])[1::2]
    assert counts == [1, SHARDS - 1, 0], "the keys after a restart"
    backup, target = os.path.join(directory, "backup"), start_node()
    for command, port in ("backup", store.cluster.ports[0]), ("restore", target.port):
        done = harness.run([binary, command, backup, "--node", f"127.0.0.1:{port}"], 60)
        assert done.returncode == 0, f"{command} has failed: {done.stderr}"
    assert text_connection(target.port).pipeline([["SELECT", 100], ["DBSIZE"]])[1] == SHARDS - 1, "the restored keys"
