"""Tests that shards change neither the hits of a search nor its limits, that it sees a transaction whole or not at all,
and that long searches keep no short one waiting.
"""

import concurrent.futures
import random
import struct

import pytest

import harness
from harness import Cluster, ErrorReply, wait_until
from support.costly_commands import NAMES_A_LIMIT

PATIENCE = 120
WORDS = "organ organic donors green tea teas red hat shoes running runner".split()


def started(binary, shards, count=1):
    return Cluster(binary, count=count, shards=shards, flags=["--max-memory", "230mb"]).start()


def raw_search(connection, *words):
    """Returns the raw reply, once the index is built."""
    def answer():
        reply = connection.ask("FT.SEARCH", *words)
        return not reply.startswith(b"-TRYAGAIN the index is being built") and reply
    return wait_until(answer, PATIENCE, "the index is built")


def search(connection, *words):
    """Returns the decoded hits without their total, once the index is built."""
    def answer():
        reply = connection.attempt("FT.SEARCH", *words)
        is_building = isinstance(reply, ErrorReply) and reply.text.startswith("TRYAGAIN the index is being built")
        return not is_building and reply
    reply = wait_until(answer, PATIENCE, "the index is built")
    assert isinstance(reply, list), f"the search gets {reply}"
    return reply[1:]


def drawn_search(chance):
    query = chance.choice(["*", "@tag:{t1|t2}", "@n:[10 70]", "run*", *WORDS, " | ".join(chance.sample(WORDS, 3))])
    options = ["LIMIT", chance.choice([0, 0, 7, 290]), chance.choice([0, 1, 10, 400]), "DIALECT", 2]
    orders = ["n", "text", "tag"]
    if chance.random() < 0.3:
        query = f"({query})=>[KNN {chance.choice([1, 20, 1000])} @at $v AS distance]"
        options += ["PARAMS", 2, "v", struct.pack("f", chance.randrange(50))]
        orders.append("distance")
    if chance.random() < 0.5:
        options += ["SORTBY", chance.choice(orders), chance.choice(["ASC", "DESC"])]
    return query, *options, *chance.choice([[], ["NOCONTENT"], ["WITHSCORES"], ["WITHSCORES", "RETURN", 1, "n"]])


def test_one_shard_and_six_give_the_same_hits(binary):
    clusters = [started(binary, shards) for shards in (1, 6)]
    connections = [cluster.nodes[0].connect(PATIENCE) for cluster in clusters]
    chance = random.Random(1)
    schema = "text TEXT tag TAG n NUMERIC at VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
    writes = [("HSET", key, "text", " ".join(chance.choices(WORDS, k=chance.randrange(1, 9))), "tag",
               f"t{chance.randrange(5)}", "n", chance.randrange(100), "at", struct.pack("f", chance.randrange(50)))
              for key in range(300)]
    for connection in connections:
        connection.ask_all([*writes, ("FT.CREATE", "i", "SCHEMA", *schema.split())])
    for _ in range(300):
        words = drawn_search(chance)
        one, six = (raw_search(connection, "i", *words) for connection in connections)
        assert one.startswith(b"*") and one == six, f"{words}: one shard gives {one[:300]}, six give {six[:300]}"


@pytest.mark.parametrize("shards", [1, 4], ids="shards={}".format)
def test_the_shortest_texts_come_first(binary, shards):
    """With this many keys, a node finds a page without giving each match a score."""
    cluster = started(binary, shards)
    connection = cluster.nodes[0].connect(PATIENCE)
    chance = random.Random(2)
    connection.ask("FT.CREATE", "i", "SCHEMA", "text", "TEXT", "tag", "TAG")
    stored = {}
    for _ in range(2):  # the second time changes some keys
        keys = [f"k{key}" for key in chance.sample(range(9000), 6000)]
        stored |= {key: (chance.choice([1, 2, 2, 2, 3, 5, 9]), chance.randrange(2)) for key in keys}
        connection.ask_all([("HSET", key, "text", "word " * stored[key][0], "tag", stored[key][1]) for key in keys])
    for query, tags in (("*", (0, 1)), ("@tag:{1}", (1,))):
        ranked = sorted((key for key in stored if stored[key][1] in tags), key=lambda key: (stored[key][0], key))
        for offset in (0, 5, *chance.sample(range(len(ranked)), 10), len(ranked) - 3):
            count = chance.choice([1, 10, 700])
            keys = [key.decode() for key in search(connection, "i", query, "NOCONTENT", "LIMIT", offset, count)]
            assert keys == ranked[offset:offset + count], f"{shards} shards, {query} from {offset}: {keys[:10]}"


def test_the_copies_of_a_request_for_all_shards_are_counted(binary):
    cluster = started(binary, shards=16)
    connection = cluster.nodes[0].connect(PATIENCE)
    reply = connection.ask("KEYS", "k" * 8_000_000)
    assert reply.startswith(b"-OOM"), f"a pattern of 8 MB for 16 shards gets {reply[:200]}"
    assert connection.ask("KEYS", "k" * 100_000) == b"*0\r\n", "a shorter pattern is answered"


@pytest.mark.parametrize("shards", [1, 4], ids="shards={}".format)
def test_a_deep_page_of_large_documents_is_answered(binary, shards):
    cluster = started(binary, shards)
    connection = cluster.nodes[0].connect(PATIENCE)
    for key in range(2000):
        # Sorting by the title needs more than one reply can have.
        connection.ask("HSET", f"k{key}", "n", key, "body", "x" * 60_000, "title", f"{key:04}" + "y" * 40_000)
    connection.ask("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC", "title", "TAG", "NOINDEX")
    for order in ("n", "title"):
        hits = search(connection, "i", "*", "SORTBY", order, "LIMIT", 1990, 10)
        keys, size = hits[::2], sum(len(word) for fields in hits[1::2] for word in fields)
        assert keys == [b"k%d" % key for key in range(1990, 2000)] and size > 1_000_000, f"by {order}"


@pytest.mark.parametrize("min_searches, min_commits", [(40, 100), pytest.param(200, 500, marks=pytest.mark.nightly)])
def test_a_search_sees_a_transaction_whole_or_not_at_all(binary, min_searches, min_commits):
    cluster = started(binary, shards=6, count=3)
    connection = cluster.nodes[0].connect(PATIENCE)
    connection.ask("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC", "text", "TEXT")
    movers, accounts = range(3), range(8)
    keys = [f"{mover}:{account}" for mover in movers for account in accounts]
    connection.ask_all([("HSET", key, "n", 0, "text", "w") for key in keys])
    is_over = False

    def move(mover):
        own, chance, moves = cluster.nodes[mover].connect(PATIENCE), random.Random(mover), 0
        while not is_over:
            giver, taker = (f"{mover}:{account}" for account in chance.sample(accounts, 2))
            amount = chance.randrange(1, 10**9)
            own.ask_all([("MULTI",), ("HINCRBY", giver, "n", -amount), ("HINCRBY", taker, "n", amount), ("EXEC",)])
            moves += 1
        return moves

    def commits():
        return sum(harness.as_json(node.connect(PATIENCE).call("MNEME.STATUS"))["loans"]["commits"]
                   for node in cluster.nodes)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        moving = [pool.submit(move, mover) for mover in movers]
        try:
            searches = 0
            while searches < min_searches or commits() < min_commits:
                hits = search(connection, "i", "w" if searches % 2 else "*", "RETURN", 1, "n", "LIMIT", 0, 100)
                amounts = [int(fields[1]) for fields in hits[1::2]]
                assert len(amounts) == 24 and sum(amounts) == 0, f"a search sees the amounts {amounts}"
                searches += 1
        finally:
            is_over = True
    assert all(one.result() > 0 for one in moving), "all movers were served"


def test_long_searches_let_short_ones_pass(binary):
    cluster = started(binary, shards=4)
    node = cluster.nodes[0]
    connection = node.connect(PATIENCE)
    connection.ask("FT.CREATE", "i", "SCHEMA", "text", "TEXT")
    for first in range(0, 20_000, 1000):
        connection.ask_all([("HSET", key, "text", f"same word{key}") for key in range(first, first + 1000)])
    raw_search(connection, "i", "*")
    greedy = [node.connect(PATIENCE) for _ in range(30)]
    for number, one in enumerate(greedy):
        parts = ["wo*"] * 5000 if number % 2 else [f"(wo* -word{key})" for key in range(5000)]
        one.send(harness.request("FT.SEARCH", "i", "|".join(parts), "NOCONTENT", "DIALECT", 2))
    for _ in range(20):
        assert raw_search(connection, "i", "word7", "NOCONTENT") == b"*2\r\n:1\r\n$1\r\n7\r\n", "a short search"
        assert connection.ask("SCAN", 0).startswith(b"*2"), "SCAN is served"
    for one in greedy:
        reply = one.reply()[0]
        assert reply.startswith(b"*") or NAMES_A_LIMIT.search(reply), f"a long search gets {reply[:200]}"
