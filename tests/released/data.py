#!/usr/bin/env python3
"""Tests that real nodes open the data directories of all releases whole (tests/golden/released/*/*.tar.xz).

usage: data.py MNEME SHIFTED_CLOCK

SHIFTED_CLOCK is the library of shifted_clock.cc. The nodes start on a copy: first a minute after it was written, then
again a year later, on the files as this release has left them. `mneme verify` must pass before and after each start.
An archive's backup is restored into a new node. write_data.py describes the archives.

The cluster of version 5 also starts with passwords, which each node of that version had for itself.
"""
import hashlib
import json
import pathlib
import tarfile
import time

from nodes import FLAGS, PORT, Connection, Nodes, harness, host_of, reserve_addresses
from support import standalone  # nodes.py has added its folder
from support.logins import PATIENCE, logged_in, require_only, restart, status

GOLDEN = pathlib.Path(__file__).resolve().parents[1] / "golden/released"
MINUTE, YEAR = 60, 365 * 86400
NEWEST = b"\ncluster_version:%d" % harness.CLUSTER_VERSION
require = harness.require


def all_keys(connection):
    connection.send(harness.request("KEYS", "*"))
    return sorted(harness.bulk(raw).hex() for raw, _ in connection.reply()[1])


def compare_keys(node, contents, shift):
    keys = contents["keys"]
    connection = Connection(node)
    if contents["nodes"] > 1:
        connection.require(b"+OK", "READONLY")  # so that each node answers from its own replicas
    for name, expected in keys.items():
        key = bytes.fromhex(name)
        value = harness.bulk(connection.ask("GET", key))
        left = expected["expires_at"] - (time.time() + shift) if "expires_at" in expected else None
        if left is not None and left < 0:
            require(value is None, f"{key} has expired on node {node}")
            continue
        require(value is not None and hashlib.sha256(value).hexdigest() == expected["sha256"],
                f"node {node} has the value of {key}, not {value!r:.100}")
        ttl = int(connection.ask("TTL", key)[1:])
        require(ttl == -1 if left is None else abs(ttl - left) < 30, f"{key} lives for {left} s, not {ttl}")
    alive = sorted(name for name, one in keys.items() if one.get("expires_at", float("inf")) > time.time() + shift)
    alive = sorted(alive + contents.get("other_keys", []))
    harness.wait_until(lambda: all_keys(connection) == alive, 10, f"node {node} has no other keys")
    for words, expected in contents.get("dialogue", []):
        reply = connection.ask(*words)
        require(hashlib.sha256(reply).hexdigest() == expected, f"node {node} answers {words} with {reply!r:.300}")
    connection.close()


def retries_get_their_first_reply(sessions):
    for session in sessions:
        connection = Connection(1)
        connection.require(b"+OK", "SESSION", "RESUME", session["id"])
        connection.require(b"+OK", "SESSION", "SEQ", session["sequence"])
        connection.require(session["reply"].encode(), "INCR", session["key"])
        connection.close()


def backup_is_restored(binary, library, folder, contents):
    shift = contents["written_at"] + MINUTE - round(time.time())
    harness.require_intact(binary, f"{folder}/backup")
    nodes = Nodes(binary, harness.temporary_directory(), 1, {"LD_PRELOAD": library, "SHIFT_WALL_CLOCK_S": str(shift)})
    nodes.tool("restore", f"{folder}/backup")
    dialogue = [step for step in contents["dialogue"] if step[0][0] != "CONFIG"]  # a backup has no settings
    compare_keys(1, {**contents, "nodes": 1, "dialogue": dialogue}, shift)
    nodes.terminate()


def extracted(archive):
    folder = harness.temporary_directory()
    with tarfile.open(archive) as tar:
        tar.extractall(folder)
    return folder


def opens_whole(binary, library, archive):
    folder = extracted(archive)
    contents = json.loads(pathlib.Path(folder, "contents.json").read_text(encoding="utf-8"))
    directories = [f"{folder}/n{node}" for node in range(1, contents["nodes"] + 1)]
    for directory in directories:
        harness.require_intact(binary, directory)
    if pathlib.Path(folder, "backup").exists():
        backup_is_restored(binary, library, folder, contents)
    for later in (MINUTE, YEAR):
        shift = contents["written_at"] + later - round(time.time())
        nodes = Nodes(binary, folder, contents["nodes"], {"LD_PRELOAD": library, "SHIFT_WALL_CLOCK_S": str(shift)})
        if later == MINUTE:
            retries_get_their_first_reply(contents["sessions"])
        for node in range(1, contents["nodes"] + 1):
            compare_keys(node, contents, shift)
        nodes.cluster("init")  # waits for the leader of the shard map, which no command has needed so far
        harness.wait_until(lambda: NEWEST in Connection(1).ask("INFO", "consensus"), 30, "the version is the newest")
        shards = json.loads(nodes.cluster("status", "--json"))["shards"]
        require(len(shards) == contents["shards"], f"there are {contents['shards']} shards: {shards}")
        connection, key = Connection(1), b"new after %d s" % later
        connection.require(b"+OK", "SET", key, "written")
        contents["keys"][key.hex()] = {"sha256": hashlib.sha256(b"written").hexdigest()}
        connection.close()
        nodes.terminate()
        for directory in directories:
            report = harness.require_intact(binary, directory)
            require(" 0 sorted files" not in report, f"the checkpoints were converted: {report}")


def cluster_of_version_5(binary, passwords):
    cluster = harness.Cluster(binary, extracted(GOLDEN / "bb8e799/cluster.tar.xz"), shards=2, flags=FLAGS, listen=True,
                              addresses=[(host_of(node), PORT) for node in (1, 2, 3)])
    for node, password in zip(cluster.nodes, passwords):
        restart(node, password)
    for node, password in zip(cluster.nodes, passwords):
        require_only([node], password, [""])
    return cluster


def a_common_password_is_taken_over(binary):
    cluster = cluster_of_version_5(binary, ["same"] * 3)
    harness.wait_until(lambda: status(binary, cluster.nodes[0], "same")[0] == 0, PATIENCE,
                       "the cluster has the password")
    restart(cluster.nodes[2], None)
    require_only(cluster.nodes, "same", [""])
    cluster.terminate()


def different_passwords_stay_with_their_nodes(binary):
    cluster = cluster_of_version_5(binary, ["a", "a", "b"])
    code, text = status(binary, cluster.nodes[0], "a")
    require(code == 1 and "each node still has its own password" in text, text)
    require_only(cluster.nodes[:2], "a", ["", "b"])
    require_only(cluster.nodes[2:], "b", ["", "a"])
    reply = logged_in(cluster.nodes[0], "a").ask("CONFIG", "SET", "requirepass", "c")
    require(reply == b"+OK\r\n", f"the operator decides: {reply!r}")
    require_only(cluster.nodes, "c", ["", "a", "b"])
    cluster.terminate()


def test(binary, arguments):
    reserve_addresses()
    archives = sorted(GOLDEN.glob("*/*.tar.xz"))
    require(len(archives) >= 12, "the golden directories exist")
    for archive in archives:
        print(archive.relative_to(GOLDEN), flush=True)
        opens_whole(binary, arguments[0], archive)
    a_common_password_is_taken_over(binary)
    different_passwords_stay_with_their_nodes(binary)


standalone.main(test, 260)
