#!/usr/bin/env python3
"""Writes a golden data directory with the program of a release.

usage: write_data.py MNEME NODES FILE.tar.xz

The archive has the directories n1, n2... and contents.json, which says what they must have:

    written_at   Unix time at which the nodes were stopped
    keys         by key in hex: the value's SHA-256, and "expires_at" (Unix time) if the key has a time to live
    sessions     the last command of each session: id, sequence number, the key that it increments, and its reply

Some of each are in checkpoints from before a split, some in checkpoints from after it, and some only in the log.
"""
import glob
import hashlib
import json
import os
import tarfile
import time
from typing import Any, Optional

from nodes import Connection, Nodes, harness, reserve_addresses

YEAR = 365 * 86400


class Writer:
    """Writes to the nodes, and notes what they must have."""

    def __init__(self) -> None:
        self.connection = Connection(1)
        self.keys: dict[str, dict[str, Any]] = {}
        self.sessions: list[dict[str, Any]] = []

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


def write(binary: str, arguments: list[str]) -> None:
    count, archive = int(arguments[0]), arguments[1]
    folder = harness.temporary_directory()
    reserve_addresses()
    nodes = Nodes(binary, folder, count)
    writer = Writer()
    writer.write_all_kinds(b"first")
    writer.force_checkpoints()
    if count > 1:
        nodes.cluster("split", "2")
        writer.write_all_kinds(b"second")
        writer.force_checkpoints()
    writer.write_all_kinds(b"last")
    time.sleep(2)  # until the checkpoints are complete
    shards = len(json.loads(nodes.cluster("status", "--json"))["shards"])  # with the meta group
    nodes.stop(killed=3)
    for node in nodes.processes:
        checkpoints = {os.path.dirname(path) for path in glob.glob(f"{folder}/n{node}/group-*/checkpoint-*")}
        harness.require(len(checkpoints) >= shards - 1, f"node {node} has checkpoints of all shards: {checkpoints}")
    with open(f"{folder}/contents.json", "w", encoding="utf-8") as file:
        json.dump({"written_at": round(time.time()), "nodes": count, "shards": shards, "keys": writer.keys,
                   "sessions": writer.sessions}, file, indent=1)
    with tarfile.open(archive, "x:xz", preset=9) as tar:
        for name in ("contents.json", *(f"n{node}" for node in nodes.processes)):
            tar.add(f"{folder}/{name}", name, filter=anonymous)


harness.main(write, 200)
