"""Gives three real nodes the requests of a web application, so that the compiler learns which code is hot.

usage: train.py MNEME      a binary that was built with -DMNEME_PROFILE=generate; script/build profiled does that

No load here is one of script/bench, which would otherwise measure a binary that was tuned to it.
"""
import json
import random
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests" / "real"))
import harness  # type: ignore[import]  # noqa: E402

CLIENTS = 12
VISITS = 1500  # of each client
USERS = 20_000
RATE_LIMIT = """local calls = redis.call('HINCRBY', KEYS[1], 'calls', 1) redis.call('PEXPIRE', KEYS[1], 60000)
local cart = cjson.decode(ARGV[1]) cart.calls = calls
return cjson.encode(cart)"""
SUMMARY = "return {redis.call('HGET', KEYS[1], 'name'), redis.call('TTL', KEYS[1])}"
Pipeline = list[list[object]]


def visit(chance: random.Random) -> Iterator[Pipeline]:
    """The round trips for one page."""
    user = chance.randrange(USERS)
    profile, page = f"user:{user}", f"page:{chance.randrange(USERS) * chance.randrange(USERS) // USERS}"
    size = chance.choice([40, 300, 3000, 30_000] if chance.random() < 0.2 else [200])
    yield [["GET", f"session:{user}"]]
    yield [["GET", page], ["HGETALL", profile], ["ZREVRANK", "board", user], ["SISMEMBER", "online", user],
           ["MGET", *(f"session:{chance.randrange(USERS)}" for _ in range(6))], ["EVAL", SUMMARY, 1, profile]]
    yield [["SET", f"session:{user}", chance.randbytes(24).hex(), "EX", 900]]
    yield [["SET", page, chance.randbytes(size).hex()], ["HSET", profile, "name", f"name{user}", "seen", size],
           ["ZINCRBY", "board", chance.randrange(9), user], ["SADD", "online", user], ["INCR", "views"]]
    yield [["GET", page]]
    cart = {"user": user, "lines": [{"article": n, "cents": 1.25 * n} for n in range(chance.randrange(8))]}
    yield chance.choice([
        [["EVAL", RATE_LIMIT, 1, f"limit:{user}", json.dumps(cart)]],
        [["MULTI"], ["RPUSH", "mails", user], ["XADD", "audit", "MAXLEN", "~", 5000, "*", "user", user], ["EXEC"]],
        [["RPUSH", "mails", user], ["BRPOP", "mails", 1], ["DEL", f"lock:{user}"]],
        [["ZRANGE", "board", 0, 9, "REV", "WITHSCORES"], ["LRANGE", "mails", 0, 9], ["SCAN", 0, "COUNT", 30]],
        [["PUBLISH", f"room:{user % 50}", "hello"], ["EXPIRE", page, 300], ["SREM", "online", user]]])


def browse(port: int, client: int) -> None:
    chance = random.Random(client)
    connection = harness.Connection(port)
    if client % 3 == 0:
        connection.ask("HELLO", 3)
    for _ in range(VISITS):
        for pipeline in visit(chance):
            replies = connection.ask_all(pipeline)
            harness.require(not replies[-1].startswith(b"-"), f"{pipeline[-1][0]} is answered with {replies[-1]!r}")
    connection.close()


def main() -> None:
    for shards in 1, 4:
        cluster = harness.Cluster(sys.argv[1], shards=shards, flags=["--checkpoint", "8", "--threads", str(shards)])
        try:
            cluster.start()
            with ThreadPoolExecutor(CLIENTS) as clients:
                list(clients.map(browse, cluster.ports * CLIENTS, range(CLIENTS if shards == 1 else CLIENTS // 3)))
            cluster.terminate()  # a node saves its counts when it exits
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
