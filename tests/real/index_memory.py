"""Tests that no index and no search ends a node with `ulimit -d` of 512 MiB, and that an index that has answered
answers again: after a restart, after a reshard, and after the key that made it overflow is gone.
"""

import json
import re

import harness
from harness import Cluster, wait_until
from support.capped_nodes import CAPPED, MEMORY

PATIENCE = 120
TOO_LARGE = b"-OOM the index does not fit"
OK = b"+OK\r\n"


def capped(binary, count=1, shards=1):
    return Cluster(binary, count=count, shards=shards, flags=["--max-memory", MEMORY], wrapper=lambda _: CAPPED).start()


def tool(cluster, *words):
    done = harness.run([cluster.binary, "cluster", *words, "--node", cluster.nodes[0].address], PATIENCE)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def count(connection, index, query="*"):
    return connection.ask("FT.SEARCH", index, query, "LIMIT", 0, 0)


def await_count(connection, index, total, query="*"):
    wait_until(lambda: count(connection, index, query) == b"*1\r\n:%d\r\n" % total, PATIENCE, f"{index} answers", 0.1)


def await_overflow(connection, index):
    wait_until(lambda: count(connection, index).startswith(TOO_LARGE), PATIENCE, f"{index} is given up", 0.1)


def distinct_words(key, words):
    return " ".join(f"w{key}x{word}" for word in range(words))


def test_aliases_of_a_long_field_overflow_only_their_indexes(binary):
    cluster = capped(binary, count=3)
    connection = cluster.nodes[0].connect(PATIENCE)
    assert connection.ask("HSET", "h", "body", "x" * 1_000_000, "n", 1) == b":2\r\n", "HSET"
    connection.ask("JSON.SET", "d", "$", json.dumps({"body": "x" * 1_000_000}))
    for index, on, source in (("hashes", "HASH", "body"), ("documents", "JSON", "$.body")):
        aliases = [word for number in range(1000) for word in (source, "AS", f"a{number}", "TAG")]
        assert connection.ask("FT.CREATE", index, "ON", on, "SCHEMA", *aliases) == OK, "FT.CREATE"
    assert connection.ask("FT.CREATE", "small", "SCHEMA", "n", "NUMERIC") == OK, "FT.CREATE"
    for restarts in (False, True):
        if restarts:
            cluster.kill()
            connection = cluster.start().nodes[0].connect(PATIENCE)
        await_overflow(connection, "hashes")
        await_overflow(connection, "documents")
        await_count(connection, "small", 1)
        cluster.require_alive()

    many = connection.ask("FT.SEARCH", "small", "*", "RETURN", 2000, *["body"] * 2000)
    assert many.startswith(b"-ERR reply exceeds") or b"MiB of memory" in many, f"2 GB of fields get {many[:200]}"
    some = connection.ask("FT.SEARCH", "small", "*", "RETURN", 30, *["body"] * 30)
    assert some.count(b"x" * 1_000_000) == 30, f"30 MB of fields get {some[:200]}"
    cluster.require_alive()


def test_the_memory_of_empty_indexes_is_counted(binary):
    cluster = capped(binary, shards=16)
    connection = cluster.nodes[0].connect(PATIENCE)
    schema = [word for number in range(100) for word in (f"f{number}", "TEXT")]
    for number in range(185):
        assert connection.ask("FT.CREATE", f"i{number}", "SCHEMA", *schema) == OK, "FT.CREATE"
    # All indexes cover all keys, and each must hear of each key.
    connection.ask("MSET", *(word for number in range(2000) for word in (f"k{number}", 1)))
    connection.ask("HSET", "h", "f99", "word")
    for number in range(0, 185, 23):
        await_count(connection, f"i{number}", 1, "word")
    shown = harness.as_json(connection.call("MNEME.STATUS"))["indexes"]["bytes"]
    assert shown > 185 * 16 * 100 * 8, f"the account has only {shown} bytes"


def test_a_large_key_overflows_only_its_own_index(binary):
    cluster = capped(binary)
    connection = cluster.nodes[0].connect(PATIENCE)
    for index in ("large", "small"):
        connection.ask("FT.CREATE", index, "PREFIX", 1, index, "SCHEMA", "text", "TEXT")
        connection.ask("HSET", f"{index}:0", "text", "hello")
        await_count(connection, index, 1)
    # With these, deleting the key frees less than a tenth of the data.
    for number in range(20):
        connection.ask("SET", f"other:{number}", "v" * 5_000_000)
    nine_megabytes = " ".join(f"q{word:x}" for word in range(1_300_000))
    assert connection.ask("HSET", "large:1", "text", nine_megabytes) == b":1\r\n", "HSET"
    small = 1
    while not count(connection, "large").startswith(TOO_LARGE):
        connection.ask("HSET", f"small:{small}", "text", distinct_words(small, 10))
        small += 1
    assert count(connection, "small") == b"*1\r\n:%d\r\n" % small, "the small index answers"
    code, said = tool(cluster, "status")
    assert code == 1 and "delete the key 'large:1'" in said and "'small'" not in said, said
    connection.ask("DEL", "large:1")
    await_count(connection, "large", 1)
    wait_until(lambda: tool(cluster, "status")[0] == 0, PATIENCE, "status is content", 0.1)
    assert "'small'" not in cluster.nodes[0].whole_output(), "the small index was never given up"


def room_in_use(connection):
    indexes = harness.as_json(connection.call("MNEME.STATUS"))["indexes"]
    return indexes["bytes"] / indexes["limit_bytes"]


def test_an_index_near_its_limit_survives_a_reshard_and_a_restart(binary):
    cluster = capped(binary)
    connection = cluster.nodes[0].connect(PATIENCE)
    connection.ask("FT.CREATE", "words", "SCHEMA", "text", "TEXT")
    keys = 0

    def fill_to(share, text):
        nonlocal keys
        while keys == 0 or room_in_use(connection) < share:
            for _ in range(5):
                connection.ask("HSET", keys, "text", text(keys))
                keys += 1
            await_count(connection, "words", keys)

    # Each shard needs the words that many keys share.
    fill_to(0.2, lambda key: distinct_words(key // 20, 1500))
    fill_to(0.82, lambda key: distinct_words(key, 1500))
    code, said = tool(cluster, "status")
    assert code == 0 and "search indexes take" not in said, said
    for words in (("--dry-run",), ()):
        code, said = tool(cluster, "reshard", "--shards", "16", *words)
        assert code == 69 and "the search indexes need about" in said, said
    code, said = tool(cluster, "reshard", "--shards", "2", "--dry-run", "--json")
    estimate = int(re.search(r'"index_bytes":(\d+)', said)[1])
    assert tool(cluster, "reshard", "--shards", "2")[0] == 0, "the reshard succeeds"
    await_count(connection, "words", keys)
    real = harness.as_json(connection.call("MNEME.STATUS"))["indexes"]["bytes"]
    assert 0.95 < estimate / real < 1.05, f"the reshard has estimated {estimate} bytes, and takes {real}"

    fill_to(0.97, lambda key: distinct_words(key, 1500))
    code, said = tool(cluster, "status")
    assert code == 0 and "so one may be given up after further writes" in said, said
    cluster.terminate()
    await_count(cluster.start().nodes[0].connect(PATIENCE), "words", keys)
    assert "gave up" not in cluster.nodes[0].whole_output(), cluster.nodes[0].output()
