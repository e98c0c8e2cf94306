"""Tests search on real nodes: the recall of a graph under changes, indexes across restarts and a reshard, documents in
an exported file, an index that does not fit, and the costliest queries.
"""

import json
import math
import os
import random
import struct

import pytest

import harness
from harness import ErrorReply, require, wait_until
from support.costly_commands import NAMES_A_LIMIT

PATIENCE = 120
DIMENSIONS = 16
POINTS = 6000  # enough for a graph


def found(connection, *words):
    """Returns the total and the keys of a search, or None while the index is being built."""
    reply = connection.attempt("FT.SEARCH", *words, "NOCONTENT", "DIALECT", 2)
    if isinstance(reply, ErrorReply) and reply.text.startswith(("TRYAGAIN", "CLUSTERDOWN")):
        return None
    assert isinstance(reply, list) and reply, f"the search gets {reply!r}"
    total, *keys = reply
    return total, [key.decode() for key in keys]


def write_points(connection, chance, points, numbers):
    new = {f"p:{number}": [chance.gauss(0, 1) for _ in range(DIMENSIONS)] for number in numbers}
    writes = [("JSON.SET", key, "$", json.dumps({"at": at, "kind": key[-1]})) for key, at in new.items()]
    replies = connection.ask_all(writes)
    assert set(replies) == {b"+OK\r\n"}, f"the writes get {set(replies)}"
    points.update(new)


def recall(connection, chance, points, kind=""):
    hits = 0
    for _ in range(10):
        centre = [chance.gauss(0, 1) for _ in range(DIMENSIONS)]
        query = (f"@kind:{{{kind}}}" if kind else "*") + "=>[KNN 10 @at $centre]"
        _, keys = found(connection, "points", query, "PARAMS", 2, "centre", struct.pack(f"{DIMENSIONS}f", *centre))
        allowed = {key: math.dist(at, centre) for key, at in points.items() if key.endswith(kind)}
        assert len(set(keys)) == 10 and set(keys) <= set(allowed), f"the search finds {keys}"
        hits += len(set(keys) & set(sorted(allowed, key=allowed.get)[:10]))
    return hits / 100


def check_points(node, chance, points):
    connection = node.connect(PATIENCE)
    wait_until(lambda: found(connection, "points", "*"), PATIENCE, "the index is built")
    assert found(connection, "points", "*")[0] == len(points), "the index has all keys"
    wait_until(lambda: b"unlinked_vectors\r\n:0" in connection.ask("FT.INFO", "points"), PATIENCE, "a whole graph")
    assert min(recall(connection, chance, points, kind) for kind in ("", "7")) >= 0.95, "the nearest are found"


@pytest.mark.parametrize("count", [1, pytest.param(3, marks=pytest.mark.nightly)], ids="nodes={}".format)
def test_a_vector_index_follows_changes_a_restart_and_a_reshard(binary, start_cluster, start_node, directory, count):
    cluster = start_cluster(count=count)
    connection, chance, points = cluster.nodes[0].connect(PATIENCE), random.Random(1), {}
    write_points(connection, chance, points, range(POINTS))
    schema = f"$.kind AS kind TAG $.at AS at VECTOR HNSW 6 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC L2"
    assert connection.ask("FT.CREATE", "points", "ON", "JSON", "SCHEMA", *schema.split()) == b"+OK\r\n", "FT.CREATE"
    for node in cluster.nodes:
        check_points(node, chance, points)

    gone = chance.sample(sorted(points), POINTS // 4)
    connection.ask("DEL", *gone)
    points = {key: points[key] for key in sorted(set(points) - set(gone))}
    write_points(connection, chance, points, chance.sample(range(2 * POINTS), POINTS // 3))
    assert recall(connection, chance, points) >= 0.95, "new vectors are found at once"
    check_points(cluster.nodes[0], chance, points)

    cluster.kill()
    cluster.start()
    check_points(cluster.nodes[0], chance, points)
    done = harness.run([binary, "cluster", "reshard", "--shards", "3", "--node", cluster.nodes[0].address], PATIENCE)
    assert done.returncode == 0, done.stderr
    check_points(cluster.nodes[1 % count], chance, points)
    export_carries_documents(binary, cluster.nodes[0], start_node(), directory)


def export_carries_documents(binary, source, target, directory):
    backup, file = os.path.join(directory, "backup"), os.path.join(directory, "dump.rdb")
    for words, said in ((["backup", backup, "--node", source.address], ""),
                        (["export", file, "--from", backup], "the index 'points' is not exported"),
                        (["import", file, "--node", target.address], "")):
        done = harness.run([binary, *words], PATIENCE)
        assert done.returncode == 0 and said in done.stderr, f"{words[0]} says {done.stderr}"
    read = ("JSON.MGET", *(f"p:{number}" for number in range(2 * POINTS)), "$")
    require(target.connect(PATIENCE).ask(*read) == source.connect(PATIENCE).ask(*read), "the documents are the same")


def test_an_index_that_does_not_fit_is_reported_and_returns(binary, start_node):
    node = start_node("--max-memory", "230mb")
    connection = node.connect(PATIENCE)
    wait_until(lambda: connection.ask("FT.CREATE", "words", "SCHEMA", "text", "TEXT") == b"+OK\r\n", PATIENCE,
               "the index is created")
    for key in range(1500):
        connection.ask("HSET", key, "text", " ".join(f"w{key}x{word}" for word in range(1000)))
    wait_until(lambda: connection.ask("FT.SEARCH", "words", "w1x1").startswith(b"-OOM the index does not fit"),
               PATIENCE, "the search is refused")
    status = harness.run([binary, "cluster", "status", "--node", node.address])
    assert status.returncode == 1 and "'words' does not fit" in status.stdout + status.stderr, status.stdout
    connection.ask("DEL", *range(10, 1500))
    wait_until(lambda: connection.ask("FT.SEARCH", "words", "w1x1", "NOCONTENT") == b"*2\r\n:1\r\n$1\r\n1\r\n",
               PATIENCE, "the index returns when it fits")


def test_costly_queries_are_answered_or_name_a_limit(start_node):
    node = start_node("--max-memory", "230mb")
    connection = node.connect(PATIENCE)
    schema = "text TEXT tag TAG number NUMERIC at VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
    wait_until(lambda: connection.ask("FT.CREATE", "all", "SCHEMA", *schema.split()) == b"+OK\r\n", PATIENCE,
               "the index is created")
    for first in range(0, 50_000, 1000):
        connection.ask_all([("HSET", key, "text", f"same word{key}", "tag", f"same,tag{key}", "number", key, "at",
                             struct.pack("f", key)) for key in range(first, first + 1000)])
    parts = ("same", "wo*", "-nothing", "@tag:{same}", "@tag:{ta*}", "@number:[-inf +inf]", '"same word1"')
    queries = [joint.join([part] * 30_000) for part in parts for joint in " |"]
    queries += ["* " * 500_000, "$q " * 300_000, "(" * 400_000 + "same" + ")" * 400_000, "-" * 900_000 + "same"]
    for query in (*queries, "*=>[KNN 1000000 @at $q]"):
        reply = connection.ask("FT.SEARCH", "all", query, "NOCONTENT", "LIMIT", 0, 1_000_000, "PARAMS", 2, "q",
                               struct.pack("f", 0), "DIALECT", 2)
        assert reply.startswith(b"*") or NAMES_A_LIMIT.search(reply), f"{query[:40]} gets {reply[:200]!r}"
    assert found(connection, "all", "@tag:{%s}" % "|".join(f"tag{n}" for n in range(0, 150_000, 2)))[0] == 25_000, (
        "a long list of tags is answered")
