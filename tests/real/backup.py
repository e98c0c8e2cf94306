#!/usr/bin/env python3
"""Takes backups of a cluster, restores them into another one, interrupts both, and gives both bad input.

usage: backup.py MNEME [GOLDEN]     GOLDEN: also writes a backup of SAMPLE there, for a new version of the format
"""
import json
import os
import shutil
import socket
import threading
from pathlib import Path

import harness
from harness import Cluster, Connection, Node, require, wait_until

GOLDEN = Path(__file__).parent.parent / "golden" / "backup"
YEAR_2200_MS = 7258118400000
SCRIPT_SHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"

# The golden backups hold exactly this.
SAMPLE = [
    ("SET", b"binary\0\r\n", b"\xff\0"), ("MNEME.SETNUM", "number", 7), ("HSET", "hash", "z", 1, "a", 2),
    ("RPUSH", "list", *range(200)), ("PEXPIREAT", "list", YEAR_2200_MS), ("SADD", "set", "b", 1, "a"),
    ("ZADD", "zset", "-inf", "a", 1.5, "b"), ("XADD", "stream", "1-1", "f", "v"), ("XADD", "stream", "2-1", "f", "w"),
    ("XGROUP", "CREATE", "stream", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "stream", ">"),
    ("SELECT", 3), ("SET", "flushed", 1), ("FLUSHDB",), ("SET", "moved", 1), ("SWAPDB", 3, 15), ("SELECT", 0),
    ("SCRIPT", "LOAD", "return 1"), ("ACL", "SETUSER", "alice", "on", ">wonder", "~hash", "+@read"),
]
READS = [
    ("DBSIZE",), ("GET", b"binary\0\r\n"), ("GET", "number"), ("HGETALL", "hash"), ("LRANGE", "list", 0, -1),
    ("SMEMBERS", "set"), ("ZRANGE", "zset", 0, -1, "WITHSCORES"), ("XINFO", "STREAM", "stream"),
    ("XINFO", "GROUPS", "stream"), ("XPENDING", "stream", "g"), ("EVALSHA", SCRIPT_SHA, 0), ("ACL", "GETUSER", "alice"),
    ("HGETALL", "large"), ("GET", "long"), ("SELECT", 3), ("DBSIZE",), ("SELECT", 15), ("GET", "moved"),
]


def ask_all(node, commands):
    connection = Connection(node.port)
    replies = [connection.ask(*words) for words in commands]
    connection.close()
    errors = [reply for reply in replies if reply.startswith(b"-")]
    require(not errors, f"node {node.id} answers {errors}")
    return replies


def require_equal(source, target):
    for words, old, new in zip(READS, ask_all(source, READS), ask_all(target, READS)):
        require(old == new, f"{words}: {new[:200]} was restored of {old[:200]}")
    expiry = int(ask_all(target, [("PEXPIRETIME", "list")])[0][1:])
    require(abs(expiry - YEAR_2200_MS) < 60000, f"the list expires at {expiry}")


def files_of(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.name != "LOCK"}


def flip(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def largest_file(folder):
    return max((folder / "sorted").iterdir(), key=lambda path: path.stat().st_size)


class Tool:
    def __init__(self, binary):
        self.binary = binary

    def command(self, verb, folder, port, *flags):
        return [self.binary, verb, str(folder), "--node", f"127.0.0.1:{port}", *flags]

    def succeeds(self, verb, folder, node, *flags):
        done = harness.run(self.command(verb, folder, node.port, "--json", *flags))
        require(done.returncode == 0, f"{verb} ends with {done.returncode}: {done.stderr}")
        return json.loads(done.stdout)

    def fails(self, verb, folder, node, code, text, *flags):
        done = harness.run(self.command(verb, folder, node.port, *flags))
        require(done.returncode == code and text in done.stderr and done.stderr.count("\n") == 1 and not done.stdout,
                f"{verb} should end with {code} and say '{text}', not with {done.returncode}: {done.stderr}")


def start_stalling_relay(port, most_bytes):
    """Returns a port that passes one connection on, but only the first bytes of its requests."""
    listener = socket.create_server(("127.0.0.1", 0))

    def pump(source, sink, left):
        while left > 0 and (data := source.recv(min(left, 65536))):
            sink.sendall(data)
            left -= len(data)

    def serve():
        client, node = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        threading.Thread(target=pump, args=(client, node, most_bytes), daemon=True).start()
        try:
            pump(node, client, 1 << 40)
        except OSError:
            pass  # the client was killed

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


def check_later_backups(tool, folder, source):
    ask_all(source, [("ACL", "SETUSER", "saver", "on", ">keep", "+mneme.backup", "+acl|list", "%R~*")])
    first = tool.succeeds("backup", folder, source, "--user", "saver", "--password", "keep")
    require(len(first["shards"]) == 3 and first["copied_bytes"] == first["bytes"], f"the first backup: {first}")
    require(folder.stat().st_mode & 0o077 == 0, "other users may read the backup")
    ask_all(source, [("SET", "long", os.urandom(8 << 20))])
    ask_all(source, [("HSET", "large", *range(n, n + 20000)) for n in range(0, 80000, 20000)])

    before = files_of(folder)
    slow = harness.start(tool.command("backup", folder, source.port, "--rate", "16kb"), f"{folder}.log")
    wait_until((folder / "sorted" / "incoming").exists, 60, "the backup copies a file")
    tool.fails("backup", folder, source, 69, "in use")
    tool.fails("restore", folder, source, 69, "is running")
    slow.kill()
    slow.wait()
    require(before.items() <= files_of(folder).items(), "an interrupted backup has changed the earlier one")
    harness.require_intact(tool.binary, folder)

    # Compaction may still replace files. The pause itself is a change of each shard, which makes a tiny file.
    wait_until(lambda: tool.succeeds("backup", folder, source)["copied_bytes"] < 4096, 60, "a backup copies no data")
    flip(largest_file(folder))
    last = tool.succeeds("backup", folder, source, "--keep", "1")
    require(last["files"] == len(os.listdir(folder / "sorted")), "the folder has files that the backup does not need")
    harness.require_intact(tool.binary, folder)


def check_bad_input(tool, folder, source, target):
    copy = folder.with_name("copy")
    for damage, code, text in [
        (lambda: flip(largest_file(copy)), 74, "is damaged"),
        (lambda: os.truncate(largest_file(copy), 100), 74, "100 bytes instead of"),
        (lambda: largest_file(copy).unlink(), 74, "is missing"),
        (lambda: flip(copy / "catalogue"), 74, "catalogue is damaged"),
        (lambda: (copy / "catalogue").unlink(), 2, "has no file 'catalogue'"),
    ]:
        shutil.copytree(folder, copy)
        damage()
        tool.fails("restore", copy, target, code, text)
        require(harness.run([tool.binary, "verify", copy]).returncode != 0, f"verify overlooks: {text}")
        shutil.rmtree(copy)
    ask_all(target, [("SELECT", 9), ("SET", "mine", 1)])
    tool.fails("restore", folder, target, 69, "not empty: it has 1 key")
    left = ask_all(target, [("DBSIZE",), ("SELECT", 9), ("DEL", "mine")])
    require(left == [b":0\r\n", b"+OK\r\n", b":1\r\n"], f"a refused restore has changed the cluster: {left}")

    for words in (["backup"], ["restore"], ["verify"], ["inspect", "wal"], ["node", "--data"], ["sim", "--out"]):
        for remote in "gs://bucket/x", "user@host:/x":
            done = harness.run([tool.binary, *words, remote], cwd=folder.parent,
                               env=harness.surroundings({"MNEME_NODE": f"127.0.0.1:{source.port}",
                                                         "MNEME_LISTEN": "127.0.0.1:0"}))
            require(done.returncode == 2 and "only local folders" in done.stderr, f"{words} takes {remote}: {done}")
    require(not list(folder.parent.glob("*:")), "a URL has become a folder")

    before = files_of(folder)
    tool.fails("backup", folder, target, 2, "another cluster")
    mistaken = harness.run([tool.binary, "node", "--data", folder, "--listen", "127.0.0.1:0"])
    require("use `mneme restore`" in mistaken.stderr, f"a node on a backup: {mistaken}")
    tool.fails("backup", target.data, source, 2, "no part of a backup")
    tool.fails("backup", folder, source, 2, "--rate", "--rate", "fast")
    require(before == files_of(folder), "a refused backup has changed the folder")


def check_interrupted_restore(tool, folder, source, target):
    relay = start_stalling_relay(target.port, (8 << 20) + 100000)
    stalled = harness.start(tool.command("restore", folder, relay), f"{folder}.log")
    wait_until(lambda: ask_all(target, [("DBSIZE",)]) != [b":0\r\n"], 60, "the restore writes")
    stalled.kill()
    target.kill()
    target.started()
    status = harness.run([tool.binary, "cluster", "status", "--node", f"127.0.0.1:{target.port}"]).stdout
    require("has a part of a backup" in status, f"the status overlooks the restore: {status}")
    tool.fails("backup", folder.with_name("half"), target, 69, "has only a part of a backup")
    require(not (folder.with_name("half") / "catalogue").exists(), "a half-restored cluster was saved")
    tool.fails("restore", GOLDEN / "1", target, 69, "a part of another backup")
    tool.succeeds("restore", folder, target)
    require_equal(source, target)
    tool.fails("restore", folder, target, 69, "restored into it completely")
    ask_all(target, [("FLUSHALL",), ("SET", "mine", 1)])
    tool.fails("restore", folder, target, 69, "it has 1 key")


def check_partial_backup(tool, node):
    """An earlier release has saved a cluster whose restore had not ended."""
    folder = shutil.copytree(GOLDEN.parent / "released/0bb4e8c/partial-backup", harness.temporary_directory() + "/copy")
    done = harness.run([tool.binary, "verify", folder])
    require(done.returncode == 74 and "in the middle of a restore" in done.stderr, f"verify accepts it: {done}")
    ask_all(node, [("FLUSHALL",)])
    tool.fails("restore", folder, node, 74, "--accept-partial")
    require(tool.succeeds("restore", folder, node, "--accept-partial")["keys"] == 1, "its key is restored on request")


def check_full_collection(tool, folder, node):
    """The list is larger than the cache of the node that gets it."""
    ask_all(node, [("FLUSHALL",), *[("RPUSH", "full", *["x" * 10000] * 300)] * 2])
    tool.succeeds("backup", folder, node)
    ask_all(node, [("FLUSHALL",), ("CONFIG", "SET", "maxmemory", "8mb")])
    tool.succeeds("restore", folder, node)
    require(ask_all(node, [("LLEN", "full")]) == [b":600\r\n"], "the list is not whole in pages")


def check_passwords(tool, folder, target):
    ask_all(target, [("FLUSHALL",), ("ACL", "SETUSER", "default", "resetpass", ">sesame")])
    tool.fails("restore", folder, target, 69, "--password")
    tool.fails("restore", folder, target, 69, "NOPERM", "--user", "alice", "--password", "wonder")
    tool.succeeds("restore", folder, target, "--password", "sesame")
    require(Connection(target.port).ask("DBSIZE").startswith(b"-NOAUTH"), "the restore has removed the password")


def check_lost_source(tool, folder, cluster):
    """The node from which the last backup came is down, and then a new node has its address."""
    lost = cluster.nodes[tool.succeeds("backup", folder, cluster.nodes[0])["shards"][0]["node"] - 1]
    other = cluster.nodes[lost.id % 3]
    lost.kill()
    tool.fails("backup", folder, lost, 69, "--node")
    tool.succeeds("backup", shutil.copytree(folder, folder.with_name("second")), other)
    Node(tool.binary, harness.temporary_directory(), port=lost.port, join=f"127.0.0.1:{other.port}").started(60)
    tool.succeeds("backup", folder, other)
    harness.require_intact(tool.binary, folder)


def test(binary, arguments):
    tool = Tool(binary)
    folder = Path(harness.temporary_directory()) / "backup"
    cluster = Cluster(binary, shards=3).start()
    target = Node(binary, harness.temporary_directory(), flags=["--shards", "2"]).started()
    source = cluster.nodes[0]
    ask_all(source, SAMPLE)
    if arguments:
        tool.succeeds("backup", arguments[0], source)
    for golden in sorted(GOLDEN.iterdir()):
        tool.succeeds("restore", golden, target)
        require_equal(source, target)
        ask_all(target, [("FLUSHALL",), ("SCRIPT", "FLUSH"), ("ACL", "DELUSER", "alice")])

    check_later_backups(tool, folder, source)
    check_bad_input(tool, folder, source, target)
    check_interrupted_restore(tool, folder, source, target)
    check_partial_backup(tool, target)
    check_full_collection(tool, folder.with_name("full"), target)
    check_passwords(tool, GOLDEN / "1", target)
    check_lost_source(tool, folder, cluster)


if __name__ == "__main__":
    harness.main(test, 200)
