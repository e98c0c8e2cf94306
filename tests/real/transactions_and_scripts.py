"""Tests what clients see of units: the counts of their lookups, the time in scripts, and a pipeline of slow ones.

usage: transactions_and_scripts.py MNEME
"""
import re
import shutil
import threading

import harness
from harness import require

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


def lookups_count_as_in_redis(binary):
    redis = harness.Connection(harness.start_redis(harness.temporary_directory())[1])
    node = harness.Node(binary, harness.temporary_directory(), flags=["--shards", "1"]).started().connect(20)
    differences = []
    for own, probes in PROBES.items():
        for command in (probe.replace("@", key) for probe in probes for key in (own, "v" if own == "h" else "h", "no")):
            if (expected := lookups_of(redis, command)) != (counted := lookups_of(node, command)):
                differences.append(f"{command}: {counted}, but {expected} in Redis")
    require(not differences, "hits and misses differ:\n" + "\n".join(differences))


def a_limiter_admits_its_limit(cluster):
    replies = cluster.nodes[0].connect(20).ask_all([("EVAL", LIMITER, 1, "requests")] * 2000)
    admitted = replies.count(b":1\r\n")
    require(admitted == 100, f"the limiter has admitted {admitted} requests")


def others_come_between_slow_units(cluster):
    follower = next(node for node in cluster.nodes if node is not cluster.leader())
    replies = []
    pipeline = threading.Thread(
        target=lambda: replies.extend(follower.connect(100).ask_all([("EVAL", SLOW, 1, "count")] * 12)))
    pipeline.start()
    other, seen = follower.connect(100), set()
    while pipeline.is_alive():
        seen.add(other.ask("INCRBY", "count", 0))
    require(replies == [b":%d\r\n" % n for n in range(1, 13)], f"the pipeline's replies are {replies}")
    require(seen & set(replies[:-1]), f"another client has seen only {seen}")


def test(binary, _):
    cluster = harness.Cluster(binary, flags=["--request-timeout", "60s"]).start()
    a_limiter_admits_its_limit(cluster)
    others_come_between_slow_units(cluster)
    harness.wait_until(lambda: harness.replicas_agree(cluster.nodes), 60, "the replicas agree")
    if not shutil.which("redis-server"):
        return "redis-server not found"
    return lookups_count_as_in_redis(binary)


if __name__ == "__main__":
    harness.main(test, 200)
