"""Tests that three nodes give Valkey's results, with 1 shard and with 16.

With the path of valkey-server (9.1 or later) as --mneme, the tests check their own expectations.
"""
import contextlib
import hashlib
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import harness
from harness import ErrorReply, eventually, request
from support.layouts import A, B, KEYS, SHARDS, key_in, key_per_shard, mset, one_shard_is_nightly
from support.text_clients import concurrently

TRIES = 20  # of a race
SLOW_LOOP = "for i = 1, 1.5e7 do end "
CLOCK_ROUNDING_MS = 2  # an expiry is converted to the shard's log time and back


# --- Races: the result must be that of one of the two serial orders

def race(store, first, second, observe, allowed, prepare=(), tries=TRIES):
    """Sends two commands through two nodes at once. observe(client, replies) must return a member of `allowed`."""
    clients, wrong = store.clients(3), []
    for number in range(tries):
        one, other, observer = (clients[(number + n) % 3] for n in range(3))
        observer.pipeline(prepare)
        one.send(request(*first))
        if number % 4 == 3:
            time.sleep(0.0005)
        other.send(request(*second))
        if (seen := observe(observer, [one.receive(), other.receive()])) not in allowed:
            wrong.append(seen)
    assert not wrong, f"{len(wrong)} of {tries} tries match no serial order, such as {wrong[:1]}"


def load_library(edition, padding=0):
    return ["FUNCTION", "LOAD", "REPLACE",
            f"#!lua name=library\nredis.register_function('edition', function() return {edition} end)" + " " * padding]


def in_each_shard(client, command, name):
    """Returns the set of the replies of a script or function."""
    client.send(b"".join(request(command, name, 1, key) for key in KEYS))
    return {client.receive() for _ in KEYS}


def editions(client):
    return in_each_shard(client, "FCALL", "edition")


def fill_databases(count):
    """Returns commands that set KEYS in each database to the database's number."""
    return [words for number in reversed(range(count)) for words in (["SELECT", number], mset(KEYS, number))]


def databases(client, count):
    """Returns the set of the values of KEYS for each database."""
    return [set(client.pipeline([["SELECT", number], ["MGET", *KEYS], ["SELECT", 0]])[1]) for number in range(count)]


def test_racing_function_loads_leave_one_edition(store):
    race(store, load_library(1), load_library(2), lambda client, replies: (replies, editions(client)),
         [(["library"] * 2, {edition}) for edition in (1, 2)])


def test_script_flush_and_load_have_a_serial_order(store):
    sha = hashlib.sha1(b"return 1").hexdigest()

    def observe(client, replies):
        exists = client.call("SCRIPT", "EXISTS", sha)
        runs = in_each_shard(client, "EVALSHA", sha)
        results = {run.text.split()[0] if isinstance(run, ErrorReply) else run for run in runs}
        return replies, exists, results

    race(store, ["SCRIPT", "FLUSH"], ["SCRIPT", "LOAD", "return 1"], observe,
         [(["OK", sha], [1], {1}), (["OK", sha], [0], {"NOSCRIPT"})])


@one_shard_is_nightly
def test_swapdb_and_flushdb_have_a_serial_order(store):
    race(store, ["SWAPDB", 0, 1], ["FLUSHDB"], lambda client, replies: replies + databases(client, 2),
         [["OK", "OK", {None}, {"0"}], ["OK", "OK", {"1"}, {None}]], fill_databases(2))


@one_shard_is_nightly
def test_two_swapdbs_have_a_serial_order(store):
    race(store, ["SWAPDB", 0, 1], ["SWAPDB", 1, 2], lambda client, replies: replies + databases(client, 3),
         [["OK", "OK", {"1"}, {"2"}, {"0"}], ["OK", "OK", {"2"}, {"0"}, {"1"}]], fill_databases(3))


@pytest.mark.parametrize("keys", [[A, B], KEYS], ids=["two-keys", "all-shards"])
@one_shard_is_nightly
def test_two_msets_have_a_serial_order(store, keys):
    race(store, mset(keys, 1), mset(keys, 2), lambda client, replies: [*replies, set(client.call("MGET", *keys))],
         [["OK", "OK", {"1"}], ["OK", "OK", {"2"}]])


@pytest.mark.parametrize("tries", [8, pytest.param(TRIES, marks=pytest.mark.nightly)], ids="tries={}".format)
@one_shard_is_nightly
def test_del_and_rename_have_a_serial_order(store, tries):
    """The pairs of keys differ in which nodes lead their shards."""
    for command, a, b in zip(itertools.cycle(["DEL", "UNLINK"]), KEYS[:8], reversed(KEYS)):
        race(store, ["RENAME", a, b], [command, a, b], lambda client, replies: replies + client.call("MGET", a, b),
             [["OK", 1, None, None], [ErrorReply("ERR no such key"), 1, None, None]], [["DEL", b], ["SET", a, 1]],
             tries)


# --- Time. A key in ARGV is locked only when the script reaches it, so later than the declared keys.

def test_time_never_falls(store):
    script = """local time, lag = redis.call('TIME'), 0
        local now = time[1] * 1e6 + time[2]
        for _, key in ipairs(ARGV) do
          lag = math.max(lag, (redis.call('GETSET', key, string.format('%.0f', now)) or 0) - now)
        end
        return lag"""

    def work(number, client):
        declared = [[B], [B], [A, B], [KEYS[2]], [KEYS[3], KEYS[4]]][number]
        return max(client.call("EVAL", script, len(declared), *declared, *declared, B) for _ in range(2 * TRIES))

    lag = max(concurrently(work, store.clients(5)))
    assert lag == 0, f"a script's TIME is {lag / 1000} ms before a time that the script has read"


def require_accurate(measure, subject):
    """measure() returns an error in ms. The best of three tries counts, because a busy machine can delay a node."""
    errors = []
    while not errors or errors[-1] > CLOCK_ROUNDING_MS:
        assert len(errors) < 3, f"{subject} by {errors} ms"
        errors.append(measure())


def test_pxat_is_exact_in_a_slow_script(store):
    client, expiry = store.client(), int(time.time() + 3600) * 1000
    script = SLOW_LOOP + "for _, key in ipairs({KEYS[1], ARGV[1]}) do redis.call('SET', key, 1, 'PXAT', ARGV[2]) end"

    def measure():
        client.call("EVAL", script, 2, A, KEYS[2], B, expiry)
        return max(abs(client.call("PEXPIRETIME", key) - expiry) for key in (A, B))

    require_accurate(measure, "PEXPIRETIME differs from PXAT")


def test_equal_px_in_multi_expire_together(store):
    client = store.client()

    def measure(commands):
        client.multi(commands)
        expiries = [client.call("PEXPIRETIME", key) for key in KEYS]
        return max(expiries) - min(expiries)

    sets = [["SET", key, 1, "PX", 3_600_000] for key in KEYS]
    require_accurate(lambda: measure(sets), "the keys expire apart")
    slow_set = ["EVAL", SLOW_LOOP + "redis.call(unpack(ARGV))", 1, A, *sets[-1]]
    require_accurate(lambda: measure([*sets[:-1], slow_set]), "after a slow script, the keys expire apart")


# --- Keyspace events

class Subscriber:
    def __init__(self, store):
        self.client = store.client(2)
        self.client.pipeline([["HELLO", 3], ["CONFIG", "SET", "notify-keyspace-events", "KA"]])
        self.client.ask("PSUBSCRIBE", "__keyspace@0__:*")

    def events(self):
        """Returns the events so far, as a list for each key."""
        self.client.call("PING")
        events = {}
        for _, _, channel, event in self.client.pushes:
            events.setdefault(channel.split(":", 1)[1], []).append(event)
        return events


def test_the_events_of_a_key_keep_their_order(store):
    subscriber, clients = Subscriber(store), store.clients(3)
    keys = [key_in(1 + number % (SHARDS - 1), f"event{number}") for number in range(5 * TRIES)]
    for number, key in enumerate(keys):
        writer, deleter = clients[number % 3], clients[(number + 1) % 3]
        writer.send(request("MULTI") + request("SET", key, 1) + request("SET", A, 1) + request("EXEC"))
        harness.wait_until(lambda: deleter.call("DEL", key), 60, "DEL finds the key", interval=0)
        assert [writer.receive() for _ in range(4)][-1] == ["OK", "OK"], "EXEC"
    eventually(subscriber.events, lambda events: all(len(events.get(key, [])) >= 2 for key in keys), "the events")
    events = subscriber.events()
    wrong = [events[key] for key in keys if events[key] != ["set", "del"]]
    assert not wrong, f"{len(wrong)} of {len(keys)} keys have events such as {wrong[:1]}"


def test_hexpired_arrives_exactly_once(store):
    """A field expires shortly before, during or after a transaction that uses its hash."""
    subscriber, client, keys = Subscriber(store), store.client(), []
    for words in (["HSET", "new", 1], ["HGET", "brief"], ["HDEL", "other"], ["HLEN"]):
        for milliseconds, fields in itertools.product((1, 4), (0, 1, 300)):
            keys.append(key := key_in(1 + len(keys) % (SHARDS - 1), f"{words[0]}-{milliseconds}ms-{fields}"))
            others = [word for n in range(fields) for word in (n or "other", "x" * 100)]
            client.multi([["HSET", key, "brief", 1, *others], ["HPEXPIRE", key, milliseconds, "FIELDS", 1, "brief"]])
            client.multi([["SET", A, 1], [words[0], key, *words[1:]]])
    for key in key_per_shard("hash"):
        keys.append(key)
        client.call("HSET", key, "brief", 1, *(word for n in range(300) for word in (n, "x" * 100)))
        expire = ["HPEXPIRE", key, 1, "FIELDS", 1, "brief"]
        in_script = ["EVAL", "redis.call(unpack(ARGV))", 1, A, *expire]
        client.multi([["SET", A, 1], ["SET", B, 1], expire if len(keys) % 2 else in_script])

    def wrong():
        events = subscriber.events()
        return {key: events.get(key) for key in keys if events.get(key, []).count("hexpired") != 1}

    eventually(wrong, lambda hashes: not hashes, "hashes without exactly one hexpired", 15)


# --- Client-side caching

def tracking_client(store, *options, node=0, login=()):
    client = store.client(node)
    client.pipeline([["HELLO", 3, *login], ["CLIENT", "TRACKING", "ON", *options]])
    return client


def invalidated(client):
    """Returns the keys that were invalidated so far. None stands for all keys, which a delayed node may report."""
    client.call("PING")
    return {key for _, keys in client.pushes for key in keys or [None]}


def wait_for_invalidation(client, keys):
    eventually(lambda: invalidated(client), lambda seen: None in seen or set(keys) <= seen,
               f"{keys[0]} has changed; the invalidated keys", 10)


def take_invalidations(store, client):
    """Returns and forgets the keys that earlier writes have invalidated. A write to each shard marks their end."""
    markers = key_per_shard(f"marker{time.monotonic_ns()}")
    client.call("MGET", *markers)
    store.client(1).pipeline([["SET", key, 1] for key in markers])
    wait_for_invalidation(client, markers)
    keys = sorted(key for key in invalidated(client) if key and not key.startswith("marker"))
    client.pushes.clear()
    return keys


@pytest.mark.parametrize("mode", [[], ["BCAST"]], ids=["default", "bcast"])
def test_reading_multi_invalidates_nothing(store, mode):
    other = store.client(1)
    other.pipeline([mset(KEYS, 1), ["MGET", *KEYS]])
    client = tracking_client(store, *mode)
    take_invalidations(store, client)
    client.call("MGET", *KEYS)
    assert other.multi([["GET", key] for key in KEYS]) == ["1"] * SHARDS, "EXEC"
    assert take_invalidations(store, client) == [], f"invalidated with the options {mode}"


def test_computed_keys_of_scripts_are_tracked(store):
    other, script = store.client(1), "return {redis.call('GET', ARGV[1]), redis.call('STRLEN', ARGV[2])}"
    other.call(*mset([A, B], 7))
    for node in range(3):
        client = tracking_client(store, node=node)
        for name, is_queued in ("EVAL_RO", False), ("EVAL", False), ("EVAL", True):
            take_invalidations(store, client)
            command = [name, script, 0, A, B]
            assert (client.multi([command])[0] if is_queued else client.call(*command)) == ["7", 1], name
            other.call(*mset([A, B], 7))
            wait_for_invalidation(client, [A, B])
    many = [f"{{many}}{number}" for number in range(3000)]  # more than a reply lists
    take_invalidations(store, client)
    assert client.call("EVAL", "for _, key in ipairs(ARGV) do redis.call('GET', key) end return 1", 0, *many) == 1, (
        "EVAL")
    other.call("SET", many[-1], 1)
    wait_for_invalidation(client, many[-1:])


@pytest.mark.parametrize("mode", [[], ["BCAST"]], ids=["default", "bcast"])
def test_noloop_hides_own_writes(store, mode):
    client = tracking_client(store, "NOLOOP", *mode)
    take_invalidations(store, client)
    for commands in ([["MULTI"], ["SET", A, 1], ["SET", B, 1], ["EXEC"]], [mset([A, B], 2)], [["RENAME", A, B]],
                     [["EVAL", "redis.call('MSET', KEYS[1], 3, KEYS[2], 3)", 2, A, B]], [["DEL", A, B]]):
        if mode and commands[0][0] == "EVAL" and not store.cluster:
            continue  # with BCAST, Valkey 9.1 reports the writes of a client's own script
        client.call("MGET", A, B)
        client.pipeline(commands)
        assert take_invalidations(store, client) == [], f"invalidated by the own {commands[0][0]} {mode}"


def test_xread_block_is_tracked(store):
    writer = store.client(1)
    writer.call("XADD", A, "1-1", "field", 1)
    client = tracking_client(store)
    take_invalidations(store, client)
    assert client.call("XREAD", "BLOCK", 0, "STREAMS", A, 0), "XREAD returns the existing entry"
    writer.call("XADD", A, "2-1", "field", 1)
    wait_for_invalidation(client, [A])

    client.send(request("XREAD", "BLOCK", 0, "STREAMS", B, 0))
    time.sleep(0.1)  # so XREAD usually has to wait
    writer.call("XADD", B, "1-1", "field", 1)
    assert client.receive() == [B, [["1-1", ["field", "1"]]]], "XREAD"
    client.pushes.clear()
    writer.call("XADD", B, "2-1", "field", 1)
    wait_for_invalidation(client, [B])


def test_bcast_hides_forbidden_databases(store):
    if not store.cluster:
        pytest.skip("Valkey 9.1 reports these names")
    writer = store.client()
    writer.call("ACL", "SETUSER", "tenant", "on", ">password", "+@all", "~*", "db=0")
    client = tracking_client(store, "BCAST", login=["AUTH", "tenant", "password"])
    take_invalidations(store, client)
    writer.pipeline([["SELECT", 1], ["SET", "secret", 1]])
    writer.multi([["SET", A, 1], ["SET", B, 1]])
    assert take_invalidations(store, client) == [], "names from database 1"


def test_bcast_reports_own_write_with_reply(store):
    """Valkey sends the message directly behind the reply, so the message precedes the reply to a later PING."""
    late = []
    for node in range(3):
        client = tracking_client(store, "BCAST", node=node)
        for number in range(2 * TRIES):
            keys = [f"own:{node}:{number}:{n}" for n in range(1 + number % 2)]
            if len(keys) == 1:
                client.call("SET", *keys, 1)
            else:
                client.multi([["SET", key, 1] for key in keys])
            seen = invalidated(client)
            late += [key for key in keys if not seen & {key, None}]
            client.pushes.clear()
    assert not late, f"{len(late)} own writes were not reported with their replies, such as {late[:3]}"


# --- Commands that must not be refused

def test_multi_takes_one_global_command(store):
    client = store.client()
    client.call(*mset(KEYS, 1))
    assert client.multi([["DBSIZE"]]) == [SHARDS], "DBSIZE"
    assert sorted(client.multi([["KEYS", "*"]])[0]) == sorted(KEYS), "KEYS"
    for flush in ("FLUSHALL", "FLUSHDB"):
        client.call(*mset(KEYS, 1))
        assert client.multi([[flush]]) == ["OK"], flush
        assert client.call("EXISTS", *KEYS) == 0, f"keys after {flush}"


def test_multi_takes_several_global_commands(store):
    client = store.client()
    client.call(*mset(KEYS, 1))
    assert client.multi([["FLUSHALL"], ["DBSIZE"], ["KEYS", "*"]]) == ["OK", 0, []], "EXEC"
    client.call(*mset(KEYS, 1))
    assert client.multi([["DBSIZE"], ["KEYS", B], ["FLUSHALL"], ["DBSIZE"]]) == [SHARDS, [B], "OK", 0], "EXEC"


def test_info_in_a_script_is_equal_on_all_replicas(store):
    """The script stores the text, so a value that differs between replicas changes their digests."""
    client = store.client()
    script = """local text = redis.call('INFO', unpack(ARGV))
        for _, key in ipairs(KEYS) do redis.call('SET', key, text) end
        return text"""
    version = next(line for line in client.call("INFO", "server").split() if line.startswith("redis_version:"))
    for keys, sections in itertools.product(([], [A], [A, B]), ([], ["server"], ["everything"])):
        text = client.call("EVAL", script, len(keys), *keys, *sections)
        assert text.startswith("# Server\r\n") and version in text.split(), f"INFO {sections} -> {text!r:.300}"
        for node, key in itertools.product(range(3), keys):
            assert store.client(node).call("GET", key) == text, "the stored text"
    assert client.call("EVAL_RO", script, 0, "unknown") == "", "an unknown section"
    if store.cluster:
        harness.wait_until(lambda: harness.replicas_agree(store.cluster.nodes), 60, "the replicas agree")


def test_module_list_works_in_multi_but_not_in_a_script(store):
    client = store.client()
    modules = client.call("MODULE", "LIST")
    built_in = [["name", name, "ver", 80000, "path", "", "args", []] for name in ("ReJSON", "search")]
    assert modules in ([], [["name", "lua", "ver", 1, "path", "lua", "args", []]], built_in), (
        f"MODULE LIST -> {modules}")
    assert client.multi([["MODULE", "LIST"]]) == [modules], "EXEC"
    reply = client.attempt("EVAL", "return redis.call('MODULE', 'LIST')", 0)
    assert isinstance(reply, ErrorReply) and "not allowed from script" in reply.text, f"in a script: {reply}"


def test_thirty_clients_update_the_same_keys_without_loss(store):
    script = "local n = redis.call('INCR', KEYS[1]) redis.call('SET', 'job:' .. n, ARGV[1]) return n"
    connections, rounds = 30, 5

    def work(number, client):
        results = []
        for name in (f"object:{number}:{n}" for n in range(rounds)):
            *added, size = client.multi([["HSET", name, "field", 1], ["ZADD", A, 0, name], ["ZCARD", A]])
            assert added == [1, 1], "HSET and ZADD"
            results.append((name, size, client.call("EVAL", script, 1, B, name)))
        return results

    names, sizes, jobs = zip(*itertools.chain(*concurrently(work, store.clients(connections))))
    client, total = store.client(), connections * rounds
    assert sorted(sizes) == list(range(1, total + 1)), "the sizes of the index"
    assert sorted(jobs) == list(range(1, total + 1)), "the numbers of the jobs"
    assert client.call("MGET", *(f"job:{n}" for n in jobs)) == list(names), "the jobs"
    assert (client.pipeline([["ZCARD", A], ["GET", B], ["EXISTS", *names], ["DBSIZE"]])
            == [total, str(total), total, 2 * total + 2]), "the totals"


@pytest.mark.parametrize("count, value", [(66_000, "1"), (36, "x" * 1_000_000)], ids=["many-keys", "long-values"])
@one_shard_is_nightly
def test_mset_and_del_may_exceed_a_cross_shard_commit(store, count, value):
    client = store.client()
    keys = [f"{n:070}" for n in range(count)]
    assert client.call(*mset(keys, value)) == "OK", "MSET"
    assert client.pipeline([["DBSIZE"], ["GET", keys[-1]]]) == [count, value], "after MSET"
    assert client.call("DEL", *keys) == count, "DEL"
    assert client.call("DBSIZE") == 0, "keys after DEL"


@one_shard_is_nightly
def test_a_script_reads_small_fields_of_many_large_hashes(store):
    client, count, data = store.client(), 1000, b"x" * 100_000
    for first in range(0, count, 20):
        client.pipeline([["HSET", f"job:{n}", "attempts", 1, "data", data, "delay", n]
                         for n in range(first, first + 20)])
    script = """local sum = 0
        for n = 0, ARGV[1] - 1 do
          sum = sum + redis.call('HGET', 'job:' .. n, 'delay') + redis.call('HMGET', 'job:' .. n, 'attempts', 'no')[1]
        end
        return redis.call('INCRBY', KEYS[1], sum)"""
    assert client.call("EVAL", script, 1, A, count) == sum(range(count)) + count, "the sum"


# --- The cluster completes a command for all shards whose node has died

def kill_sender(store, commands, observe, is_uniform):
    """Kills each node in turn while it executes `commands`. The shards must become alike before the node returns."""
    if not store.cluster:
        pytest.skip("Valkey is a single process")

    def send(client, is_running):
        with contextlib.suppress(harness.Closed, OSError):
            for number, words in enumerate(commands):
                if not isinstance(client.attempt(*words), ErrorReply) and number >= 3:
                    is_running.set()

    for number, node in enumerate(store.cluster.nodes):
        is_running, observer = threading.Event(), store.client(number + 1)
        pool = ThreadPoolExecutor(1)
        sender = pool.submit(send, store.client(number), is_running)
        try:
            assert is_running.wait(60), "the commands succeed before the kill"
            time.sleep(0.005 + 0.003 * number)
            node.kill()
            sender.result()
            eventually(lambda: observe(observer), is_uniform, f"the shards without node {node.id}", 20)
        finally:
            node.kill()
            pool.shutdown()
            node.started(60)
        observer = store.client(number)
        eventually(lambda: observe(observer), is_uniform, f"the shards with node {node.id} restarted", 20)


def test_a_kill_during_function_load_leaves_one_edition(store):
    """A long library takes several writes to a socket, so the kill can fall between two shards."""
    kill_sender(store, (load_library(edition, 100_000) for edition in itertools.count()), editions,
                lambda seen: [type(edition) for edition in seen] == [int])


@one_shard_is_nightly
def test_a_kill_during_swapdb_leaves_all_shards_alike(store):
    def observe(client):
        try:
            return databases(client, 2)
        except harness.Failed as error:  # such as CLUSTERDOWN during an election
            return error

    store.client().pipeline(fill_databases(2))
    kill_sender(store, itertools.repeat(["SWAPDB", 0, 1]), observe,
                lambda seen: seen in ([{"0"}, {"1"}], [{"1"}, {"0"}]))
