#!/usr/bin/env python3
"""Writes a golden data directory with the program of a release.

usage: write_data.py MNEME NODES FILE.tar.xz

The archive has the directories n1, n2..., a backup of them, and contents.json, which says what both must have:

    written_at   Unix time at which the nodes were stopped
    keys         by key in hex: the value's SHA-256, and "expires_at" (Unix time) if the key has a time to live
    sessions     the last command of each session: id, sequence number, the key that it increments, and its reply
    other_keys   in hex: the keys of database 0 that are not in `keys`
    dialogue     commands that read all data types, indexes, scripts and users, each with the SHA-256 of its reply

Some of each are in checkpoints from before a reshard and a split, some in checkpoints from after them, and some only in
the log. The last node ends by a kill. A single node keeps one shard, where a replay runs every script again.
"""
import glob
import hashlib
import json
import os
import shutil
import tarfile
import time
from typing import Any, Optional

from nodes import Connection, Nodes, harness, reserve_addresses
from support import standalone  # nodes.py has added its folder

YEAR = 365 * 86400
# Its result depends on the release that runs it, so a later release must replay it as this one has run it.
INQUISITIVE_SCRIPT = """
for _ = 1, 2 do redis.call('RPUSH', KEYS[1], table.concat(redis.call('TIME'), '.'), math.random(1e9)) end
return redis.call('RPUSH', KEYS[1], redis.call('PUBLISH', 'news', 'x'), redis.call('SPOP', KEYS[2]))"""
HAS_DEADLINE = "return redis.call('HTTL', KEYS[1], 'FIELDS', 1, 2)[1] > 0"
LIBRARY = """#!lua name=NAME
redis.register_function('NAME', function(keys) for _, key in ipairs(keys) do redis.call('INCR', key) end end)"""
RULE = "together:"
SCAN_SCRIPT = """local documents = redis.call('SCAN', 0, 'COUNT', 100000, 'TYPE', 'ReJSON-RL')[2]
return redis.call('RPUSH', KEYS[1], #documents, unpack(documents))"""
LETTERS = r'$.words[?(@ =~ "^\\pL+$")]'
NEAREST = "*=>[KNN 3 @at $v AS distance]"


class Writer:
    """Writes to the nodes, and notes what they must have."""

    def __init__(self) -> None:
        self.connection = Connection(1)
        self.keys: dict[str, dict[str, Any]] = {}
        self.sessions: list[dict[str, Any]] = []
        self.other_keys: set[bytes] = set()
        self.reads: list[list[object]] = []

    def note(self, key: bytes, value: bytes, seconds: Optional[int] = None) -> None:
        self.keys[key.hex()] = {"sha256": hashlib.sha256(value).hexdigest()}
        if seconds:
            self.keys[key.hex()]["expires_at"] = round(time.time()) + seconds

    def set(self, key: bytes, value: bytes, seconds: Optional[int] = None) -> None:
        self.connection.require(b"+OK", "SET", key, value, *(["EX", seconds] if seconds else []))
        self.note(key, value, seconds)

    def write_all_kinds(self, prefix: bytes) -> None:
        for n in range(40):
            self.set(b"%s:%d" % (prefix, n), b"value %d" % n)
        self.set(prefix + b"\x00\r\n\xff", bytes(range(256)))
        self.set(prefix + b":empty", b"")
        self.set(prefix + b":hour", b"expires soon", 3600)
        self.set(prefix + b":decade", b"expires late", 10 * YEAR)
        self.connection.require(b"+OK", "SET", prefix + b":expired", "gone", "PX", 1)
        self.connection.require(b":1", "DEL", prefix + b":0")
        del self.keys[(prefix + b":0").hex()]
        self.connection.require(b":", "APPEND", prefix + b":1", " and more")
        self.note(prefix + b":1", b"value 1 and more")
        self.increment_in_session(prefix + b":counter")
        self.write_all_types(prefix.decode())
        self.write_scripts_and_users(prefix.decode())
        self.write_pages_and_timed_fields(prefix.decode())
        self.write_over_shards(prefix.decode())
        self.write_documents_and_indexes(prefix.decode())

    def run(self, *commands: list[object]) -> None:
        for reply in self.connection.ask_all(commands):
            harness.require(not reply.startswith(b"-"), f"{commands!r:.200} is answered by {reply[:200]!r}")

    def read_later(self, command: str, key: str, *words: object) -> None:
        self.other_keys.add(key.encode())
        self.reads.append([command, key, *words])

    def write_all_types(self, prefix: str) -> None:
        for size in (3, 300):  # packed, and large
            key = f"{{{prefix} {size}}}"
            self.run(["HSET", f"{key}hash", *range(2 * size)], ["HDEL", f"{key}hash", 0],
                     ["RPUSH", f"{key}list", *range(size)], ["EXPIRE", f"{key}list", 10 * YEAR],
                     ["SADD", f"{key}set", *range(size)], ["ZADD", f"{key}zset", "-inf", "low", *range(2 * size)],
                     *(["XADD", f"{key}stream", "*", "field", n] for n in range(size)),
                     ["XGROUP", "CREATE", f"{key}stream", "group", 0],
                     ["XREADGROUP", "GROUP", "group", "consumer", "COUNT", 2, "STREAMS", f"{key}stream", ">"],
                     ["PFADD", f"{key}hll", *range(size)], ["SETBIT", f"{key}bits", 100 * size, 1],
                     ["MULTI"], ["COPY", f"{key}hash", f"{key}copy"], ["LPOP", f"{key}list"], ["EXEC"],
                     ["EVAL", INQUISITIVE_SCRIPT, 2, f"{key}seen", f"{key}set"])
            for command, name, *words in (("HGETALL", "hash"), ("HGETALL", "copy"), ("LRANGE", "list", 0, -1),
                                          ("LRANGE", "seen", 0, -1), ("SMEMBERS", "set"), ("PFCOUNT", "hll"),
                                          ("ZRANGE", "zset", 0, -1, "WITHSCORES"), ("XRANGE", "stream", "-", "+"),
                                          ("XPENDING", "stream", "group"), ("GET", "bits")):
                self.read_later(str(command), f"{key}{name}", *words)
        self.run(["MNEME.SETNUM", f"{prefix}:number", 7], ["SELECT", 5], ["SET", prefix, "elsewhere"], ["SELECT", 0])
        self.read_later("MNEME.GETTYPED", f"{prefix}:number")
        self.reads += [["SELECT", 5], ["GET", prefix], ["DBSIZE"], ["SELECT", 0]]

    def write_scripts_and_users(self, prefix: str) -> None:
        script = f"return '{prefix}'"
        self.run(["SCRIPT", "LOAD", script], ["ACL", "SETUSER", prefix, "on", ">sesame", f"~{prefix}:*", "+@read"],
                 ["ACL", "SETUSER", prefix, "db=0,5"])
        self.reads += [["EVALSHA_RO", hashlib.sha1(script.encode()).hexdigest(), 0], ["ACL", "GETUSER", prefix]]

    def write_pages_and_timed_fields(self, prefix: str) -> None:
        key = f"{RULE}{prefix}:"
        for size in (3, 2000):  # packed, and in several pages
            self.run(["HSET", f"{key}{size}", *range(2 * size)], ["HPEXPIRE", f"{key}{size}", 1, "FIELDS", 1, 0],
                     ["HEXPIRE", f"{key}{size}", 10 * YEAR, "FIELDS", 1, 2])
            self.read_later("HGETALL", f"{key}{size}")
            self.reads.append(["EVAL_RO", HAS_DEADLINE, 1, f"{key}{size}"])
        self.run(["SETRANGE", f"{key}sparse", 1 << 20, "end"], ["GEOADD", f"{key}places", 10.75, 59.91, "Oslo"],
                 ["ZADD", f"{key}ranks", *range(4000)], ["ZREMRANGEBYRANK", f"{key}ranks", 500, 900])
        self.read_later("GET", f"{key}sparse")
        self.read_later("GEOHASH", f"{key}places", "Oslo")
        self.read_later("ZRANGE", f"{key}ranks", 0, -1, "WITHSCORES")

    def write_over_shards(self, prefix: str) -> None:
        keys = [f"{prefix}:spread:{n}" for n in range(8)]
        self.run(["FUNCTION", "LOAD", LIBRARY.replace("NAME", prefix)],
                 ["MULTI"], *(["SET", key, 1] for key in keys), ["EXEC"], ["FCALL", prefix, len(keys), *keys])
        for key in keys:
            self.note(key.encode(), b"2")
        self.reads.append(["FUNCTION", "LIST", "LIBRARYNAME", prefix, "WITHCODE"])

    def write_documents_and_indexes(self, prefix: str) -> None:
        vector = ["6", "TYPE", "FLOAT32", "DIM", 2, "DISTANCE_METRIC", "L2"]
        self.run(["FT.CREATE", f"{prefix}:hashes", "PREFIX", 1, f"{prefix}:hash:", "SCHEMA", "title", "TEXT", "WEIGHT",
                  2, "tags", "TAG", "n", "NUMERIC", "SORTABLE", "at", "VECTOR", "FLAT", *vector],
                 ["FT.CREATE", f"{prefix}:documents", "ON", "JSON", "PREFIX", 1, f"{prefix}:document:", "SCHEMA",
                  "$.title", "AS", "title", "TEXT", "$.tags[*]", "AS", "tags", "TAG", "$.n", "AS", "n", "NUMERIC",
                  "$.at", "AS", "at", "VECTOR", "HNSW", *vector],
                 ["FT.CREATE", f"{prefix}:dropped", "SCHEMA", "title", "TEXT"], ["FT.DROPINDEX", f"{prefix}:dropped"])
        for n, title in enumerate(["red foxes", "a running fox", "green tea", "the runner", "tea for foxes"]):
            tags, key = ["all", "odd" if n % 2 else "even"], f"{prefix}:document:{n}"
            at = "ABCDE"[n] * 8  # two floats, as bytes
            self.run(["HSET", f"{prefix}:hash:{n}", "title", title, "tags", ",".join(tags), "n", n, "at", at],
                     ["JSON.SET", key, "$", json.dumps({"title": title, "tags": tags, "n": 0, "at": [5 * n, 0.5]})],
                     ["JSON.NUMINCRBY", key, "$.n", n])
            self.read_later("HGETALL", f"{prefix}:hash:{n}")
            self.read_later("JSON.GET", key)
        for index in f"{prefix}:hashes", f"{prefix}:documents":
            self.reads += [["FT.SEARCH", index, query, "SORTBY", "n", "RETURN", 1, "title"]
                           for query in ("fox", "@tags:{odd}", "@n:[2 3]")]
            self.reads.append(["FT.SEARCH", index, NEAREST, "PARAMS", 2, "v", "AAAAAAAA", "NOCONTENT", "DIALECT", 2])
        large = f"{prefix}:large document"  # in several pieces
        self.run(["JSON.SET", large, "$", json.dumps({f"list {n}": ["\u00e9" * 50] * 100 for n in range(20)})],
                 ["JSON.ARRAPPEND", large, '$["list 7"]', "1.50", "null"], ["JSON.DEL", large, '$["list 3"]'])
        self.read_later("JSON.GET", large)

    def write_what_version_7_changes(self) -> None:
        """These commands have other results in cluster version 7, so their entries must replay by their own version."""
        ask = self.connection.require
        self.run(["JSON.SET", "old:filtered", "$", '[{"tags":["keep","new"]},{"tags":["keep"]}]'],
                 ["JSON.SET", "old:written", "$", '{"words":["\\u00e9t\\u00e9","42","a1"]}'],
                 ["JSON.SET", "old:indexed", "$", '{"words":["\\u00e9t\\u00e9","42"]}'],
                 ["FT.CREATE", "old", "ON", "JSON", "PREFIX", 1, "old:indexed", "SCHEMA",
                  LETTERS, "AS", "words", "TAG"])
        ask(b":1", "JSON.DEL", "old:filtered", '$[?(@.tags[*]!="keep")]')
        ask(b"+OK", "JSON.SET", "old:written", LETTERS, '"letters"')
        ask(b":1", "JSON.DEL", "old:written", '$.words[?(@ =~ "(?P<n>a)")]')
        ask(b":1", "EVAL", SCAN_SCRIPT, 1, "old:scanned")
        for key in "old:filtered", "old:written", "old:indexed":
            self.read_later("JSON.GET", key)
        self.read_later("LRANGE", "old:scanned", 0, -1)
        for count, tag in (1, "\u00e9t\u00e9"), (0, "42"):
            self.reads.append(["FT.SEARCH", "old", f"@words:{{{tag}}}", "NOCONTENT"])
            ask(b"*%d\r\n:%d" % (count + 1, count), *self.reads[-1])

    def dialogue(self) -> list[tuple[list[object], str]]:
        self.run(*self.reads)
        return [(words, hashlib.sha256(self.connection.ask(*words)).hexdigest()) for words in self.reads]

    def increment_in_session(self, key: bytes) -> None:
        connection = Connection(1)
        session = int(connection.ask("SESSION", "OPEN")[1:])
        connection.require(b"+OK", "SESSION", "RESUME", session)
        for sequence in (1, 2):
            connection.require(b"+OK", "SESSION", "SEQ", sequence)
            connection.require(b":%d" % sequence, "INCR", key)
        connection.close()
        self.note(key, b"2")
        self.sessions.append({"id": session, "sequence": 2, "key": key.decode(), "reply": ":2\r\n"})

    def force_checkpoints(self) -> None:
        """Lets each shard apply more than a checkpoint's worth of log, which compresses well."""
        for generation in range(3):
            for n in range(32):
                self.set(b"large:%d" % n, b"%d %d " % (generation, n) * 20_000)
        for n in range(2, 32):
            self.set(b"large:%d" % n, b"small again")


def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def back_up(binary: str, folder: str, count: int) -> None:
    """Uses a copy of the directories, because a backup takes checkpoints, after which no log is left to replay."""
    copy = shutil.copytree(folder, harness.temporary_directory(), dirs_exist_ok=True)
    nodes = Nodes(binary, copy, count)
    for _ in range(2):
        nodes.tool("backup", f"{folder}/backup", "--keep-for", "30d")
    nodes.terminate()


def write(binary: str, arguments: list[str]) -> None:
    count, archive = int(arguments[0]), arguments[1]
    folder = harness.temporary_directory()
    reserve_addresses()
    nodes = Nodes(binary, folder, count, {"MNEME_TOGETHER": RULE + "*:", "MNEME_RACK": "golden"})
    harness.wait_until(lambda: Connection(1).ask("ACL", "SETUSER", "first") == b"+OK\r\n", 30, "the version has risen")
    listener = Connection(1)
    listener.require(b"*3", "SUBSCRIBE", "news")
    writer = Writer()
    writer.write_all_kinds(b"first")
    nodes.tool("backup", harness.temporary_directory())  # the shard map notes its time
    writer.force_checkpoints()
    writer.run(["CONFIG", "SET", "maxmemory-policy", "volatile-lru", "max-data", "1gb"])
    writer.reads += [["CONFIG", "GET", "maxmemory-policy"], ["CONFIG", "GET", "max-data"]]
    nodes.cluster("reshard", "--shards", str(min(count, 2)), "--together", RULE + "*:", "--together", "other:")
    writer.sessions.clear()  # a reshard ends them
    if count > 1:
        nodes.cluster("split", str(json.loads(nodes.cluster("status", "--json"))["shards"][1]["group"]))
    writer.write_all_kinds(b"second")
    writer.force_checkpoints()
    writer.write_all_kinds(b"last")
    time.sleep(2)  # until the checkpoints are complete
    last_checkpoints = sorted(glob.glob(f"{folder}/n{count}/group-*/checkpoint-*"))
    writer.write_what_version_7_changes()
    shards = len(json.loads(nodes.cluster("status", "--json"))["shards"])  # with the meta group
    dialogue = writer.dialogue()
    nodes.nodes[-1].process.kill()
    nodes.terminate()
    harness.require(sorted(glob.glob(f"{folder}/n{count}/group-*/checkpoint-*")) == last_checkpoints,
                    "the last node has the last writes only in its log")
    for node in range(1, count + 1):
        checkpoints = {os.path.dirname(path) for path in glob.glob(f"{folder}/n{node}/group-*/checkpoint-*")}
        harness.require(len(checkpoints) >= shards - 1, f"node {node} has checkpoints of all shards: {checkpoints}")
    back_up(binary, folder, count)
    with open(f"{folder}/contents.json", "w", encoding="utf-8") as file:
        json.dump({"written_at": round(time.time()), "nodes": count, "shards": shards, "keys": writer.keys,
                   "sessions": writer.sessions, "other_keys": sorted(key.hex() for key in writer.other_keys),
                   "dialogue": dialogue}, file, indent=1)
    with tarfile.open(archive, "x:xz", preset=9) as tar:
        for name in ("contents.json", "backup", *(f"n{node}" for node in range(1, count + 1))):
            tar.add(f"{folder}/{name}", name, filter=anonymous)


standalone.main(write, 200)
