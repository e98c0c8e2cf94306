"""Tests the counts of lookups, the time in scripts, and a pipeline of slow scripts, as clients see them."""
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import harness

DATA = ["FLUSHALL", "MSET v 1 empty  w1 5 w2 4", "HSET h f 1", "RPUSH l 1 2 3", "SADD s 1 2", "ZADD z 1 1", "PFADD p 1",
        "XADD x 1-1 f v"]
# `@` stands for a key that exists, then for one of another type, then for one that is missing.
PROBES = {
    "v": ["GET @", "MGET @ @ nothing", "STRLEN @", "GETRANGE @ 5 9", "EXISTS @ @", "TTL @", "TYPE @", "GETBIT @ 0",
          "BITCOUNT @", "GETSET @ 2", "GETDEL @", "GETEX @", "SET @ 2 GET", "SET @ 2", "INCR @", "DEL @", "DUMP @",
          "COPY @ other", "BITOP NOT other @", "WATCH @", "EXPIRE @ 100", "LCS @ @",
          "EVAL return(redis.pcall('get',KEYS[1])) 1 @"],
    "empty": ["GET @", "STRLEN @", "GETRANGE @ 0 1"],
    "h": ["HGET @ absent", "HMGET @ f absent", "HEXISTS @ absent", "HGETALL @", "HLEN @", "HSCAN @ 0", "HSET @ f 2"],
    "l": ["LINDEX @ 9", "LRANGE @ 5 9", "LPOS @ 9", "LPOP @", "SORT_RO @ BY w*"],
    "s": ["SISMEMBER @ 9", "SMEMBERS @", "SRANDMEMBER @ 0", "SUNION s @", "SINTERSTORE other s @"],
    "z": ["ZSCORE @ absent", "ZRANGE @ 5 9", "ZRANK @ absent", "ZCOUNT @ 5 9", "ZUNION 2 s @"],
    "x": ["XRANGE @ 5 9", "XLEN @"],
    "p": ["PFCOUNT @"],
}
LIMITER = """local now = redis.call('TIME')
if redis.call('ZCARD', KEYS[1]) >= 100 then return 0 end
redis.call('ZADD', KEYS[1], now[1], now[1] .. '.' .. now[2])
return 1"""
SLOW = "for i = 1, 2e7 do end return redis.call('INCR', KEYS[1])"


def lookups_of(connection, command):
    replies = connection.ask_all([line.split(" ") for line in [*DATA, "CONFIG RESETSTAT", command, "INFO stats"]])
    return re.findall(rb"keyspace_(?:hits|misses):(\d+)", replies[-1])


def test_hits_and_misses_count_as_in_redis(start_redis, start_node):
    redis, node = start_redis(), start_node("--shards", "1").connect()
    differences = []
    for own, probes in PROBES.items():
        for command in (probe.replace("@", key) for probe in probes for key in (own, "v" if own == "h" else "h", "no")):
            if (expected := lookups_of(redis, command)) != (counted := lookups_of(node, command)):
                differences.append(f"{command}: {counted}, but {expected} in Redis")
    assert not differences, "hits and misses differ:\n" + "\n".join(differences)


@pytest.fixture(scope="module")
def cluster(start_cluster):
    return start_cluster("--request-timeout", "60s")


def wait_for_agreement(cluster):
    harness.wait_until(lambda: harness.replicas_agree(cluster.nodes), 60, "the replicas agree")


def test_a_limiter_that_uses_time_admits_its_limit(cluster):
    replies = cluster.nodes[0].connect(20).ask_all([("EVAL", LIMITER, 1, "requests")] * 2000)
    admitted = replies.count(b":1\r\n")
    assert admitted == 100, f"the limiter has admitted {admitted} requests"
    wait_for_agreement(cluster)


def test_others_are_served_between_the_slow_scripts_of_a_pipeline(cluster):
    follower = next(node for node in cluster.nodes if node is not cluster.leader())
    other, seen = follower.connect(100), set()
    with ThreadPoolExecutor(1) as pool:
        pipeline = pool.submit(follower.connect(100).ask_all, [("EVAL", SLOW, 1, "count")] * 12)
        while not pipeline.done():
            seen.add(other.ask("INCRBY", "count", 0))
    replies = pipeline.result()
    assert replies == [b":%d\r\n" % n for n in range(1, 13)], f"the pipeline's replies are {replies}"
    assert seen & set(replies[:-1]), f"another client has seen only {seen}"
    wait_for_agreement(cluster)
