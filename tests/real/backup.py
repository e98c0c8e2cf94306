"""Takes backups of a cluster, restores them into another one, interrupts both, and gives both bad input.

For a new version of the format, --keep=FOLDER writes a golden backup of SAMPLE there.
"""
import contextlib
import json
import os
import shutil
import socket
import threading
from pathlib import Path

import pytest

import harness
from harness import Node, wait_until

GOLDEN = Path(__file__).parent.parent / "golden" / "backup"
YEAR_2200_MS = 7258118400000
SCRIPT_SHA = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
ALICE = ("ACL", "SETUSER", "alice", "on", ">wonder", "~hash", "+@read")

# The golden backups hold exactly this.
SAMPLE = [
    ("SET", b"binary\0\r\n", b"\xff\0"), ("MNEME.SETNUM", "number", 7), ("HSET", "hash", "z", 1, "a", 2),
    ("RPUSH", "list", *range(200)), ("PEXPIREAT", "list", YEAR_2200_MS), ("SADD", "set", "b", 1, "a"),
    ("ZADD", "zset", "-inf", "a", 1.5, "b"), ("XADD", "stream", "1-1", "f", "v"), ("XADD", "stream", "2-1", "f", "w"),
    ("XGROUP", "CREATE", "stream", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "stream", ">"),
    ("SELECT", 3), ("SET", "flushed", 1), ("FLUSHDB",), ("SET", "moved", 1), ("SWAPDB", 3, 15), ("SELECT", 0),
    ("SCRIPT", "LOAD", "return 1"), ALICE,
]
READS = [
    ("DBSIZE",), ("GET", b"binary\0\r\n"), ("GET", "number"), ("HGETALL", "hash"), ("LRANGE", "list", 0, -1),
    ("SMEMBERS", "set"), ("ZRANGE", "zset", 0, -1, "WITHSCORES"), ("XINFO", "STREAM", "stream"),
    ("XINFO", "GROUPS", "stream"), ("XPENDING", "stream", "g"), ("EVALSHA", SCRIPT_SHA, 0), ("ACL", "GETUSER", "alice"),
    ("HGETALL", "large"), ("GET", "long"), ("SELECT", 3), ("DBSIZE",), ("SELECT", 15), ("GET", "moved"),
]


def execute(node, commands):
    with contextlib.closing(node.connect()) as connection:
        return connection.pipeline(commands)


def require_equal(source, target):
    for words, old, new in zip(READS, source.connect().ask_all(READS), target.connect().ask_all(READS)):
        assert not old.startswith(b"-"), f"{words}: the source answers {old}"
        assert old == new, f"{words}: {new[:200]} was restored of {old[:200]}"
    expiry = target.connect().call("PEXPIRETIME", "list")
    assert abs(expiry - YEAR_2200_MS) < 60000, f"the list expires at {expiry}"


def write_large_values(node):
    execute(node, [("SET", "long", os.urandom(8 << 20))])
    execute(node, [("HSET", "large", *range(n, n + 20000)) for n in range(0, 80000, 20000)])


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
        assert done.returncode == 0, f"{verb} ends with {done.returncode}: {done.stderr}"
        return json.loads(done.stdout)

    def fails(self, verb, folder, node, code, text, *flags):
        done = harness.run(self.command(verb, folder, node.port, *flags))
        assert done.returncode == code and text in done.stderr and done.stderr.count("\n") == 1 and not done.stdout, (
            f"{verb} should end with {code} and say '{text}', not with {done.returncode}: {done.stderr}")


@contextlib.contextmanager
def stalling_relay(port, max_bytes):
    """Yields a port that passes one connection on, but only the first bytes of its requests."""
    def pump(source, sink, left):
        with contextlib.suppress(OSError):  # the client or the node was killed
            while left > 0 and (data := source.recv(min(left, 65536))):
                sink.sendall(data)
                left -= len(data)

    def serve():
        client, node = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        threading.Thread(target=pump, args=(client, node, max_bytes), daemon=True).start()
        pump(node, client, 1 << 40)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]


@pytest.fixture(scope="module")
def tool(binary):
    return Tool(binary)


@pytest.fixture
def cluster(start_cluster):
    """Three nodes that hold SAMPLE."""
    cluster = start_cluster(shards=3)
    execute(cluster.nodes[0], SAMPLE)
    return cluster


@pytest.fixture
def target(start_cluster):
    """An empty node, with another number of shards than the backups."""
    return start_cluster(count=1, shards=2).nodes[0]


@pytest.fixture(scope="module")
def source(start_cluster):
    """A node that holds SAMPLE and large values. No test changes its keys."""
    node = start_cluster(count=1, shards=3).nodes[0]
    execute(node, SAMPLE)
    write_large_values(node)
    return node


@pytest.fixture(scope="module")
def folder(tool, source):
    """A backup of `source`. No test changes it."""
    folder = Path(harness.temporary_directory(), "backup")
    tool.succeeds("backup", folder, source)
    return folder


def test_each_version_of_the_format_is_restored(tool, cluster, target, option):
    if option("keep"):
        tool.succeeds("backup", option("keep"), cluster.nodes[0])
    for golden in sorted(GOLDEN.iterdir()):
        tool.succeeds("restore", golden, target)
        require_equal(cluster.nodes[0], target)
        execute(target, [("FLUSHALL",), ("SCRIPT", "FLUSH"), ("ACL", "DELUSER", "alice")])


def test_a_later_backup_copies_only_changes_and_never_harms_the_earlier_one(tool, cluster, target, directory):
    source, folder = cluster.nodes[0], Path(directory, "backup")
    execute(source, [("ACL", "SETUSER", "saver", "on", ">keep", "+mneme.backup", "+acl|list", "%R~*")])
    first = tool.succeeds("backup", folder, source, "--user", "saver", "--password", "keep")
    assert len(first["shards"]) == 3 and first["copied_bytes"] == first["bytes"], f"the first backup: {first}"
    assert folder.stat().st_mode & 0o077 == 0, "other users may read the backup"
    write_large_values(source)

    before = files_of(folder)
    slow = harness.start(tool.command("backup", folder, source.port, "--rate", "16kb"), f"{folder}.log")
    wait_until((folder / "sorted" / "incoming").exists, 60, "the backup copies a file")
    tool.fails("backup", folder, source, 69, "in use")
    tool.fails("restore", folder, source, 69, "is running")
    slow.kill()
    slow.wait()
    assert before.items() <= files_of(folder).items(), "an interrupted backup has changed the earlier one"
    harness.require_intact(tool.binary, folder)

    # Compaction may still replace files. The pause itself is a change of each shard, which makes a tiny file.
    wait_until(lambda: tool.succeeds("backup", folder, source)["copied_bytes"] < 4096, 60, "a backup copies no data")
    flip(largest_file(folder))
    last = tool.succeeds("backup", folder, source, "--keep", "1")
    assert last["files"] == len(os.listdir(folder / "sorted")), "the folder has files that the backup does not need"
    harness.require_intact(tool.binary, folder)
    tool.succeeds("restore", folder, target)
    require_equal(source, target)


@pytest.mark.parametrize("damage, code, text", [
    pytest.param(lambda copy: flip(largest_file(copy)), 74, "is damaged", id="changed file"),
    pytest.param(lambda copy: os.truncate(largest_file(copy), 100), 74, "100 bytes instead of", id="short file"),
    pytest.param(lambda copy: largest_file(copy).unlink(), 74, "is missing", id="missing file"),
    pytest.param(lambda copy: flip(copy / "catalogue"), 74, "catalogue is damaged", id="changed catalogue"),
    pytest.param(lambda copy: (copy / "catalogue").unlink(), 2, "has no file 'catalogue'", id="missing catalogue"),
])
def test_a_damaged_backup_is_refused(tool, folder, target, directory, damage, code, text):
    copy = shutil.copytree(folder, Path(directory, "copy"))
    damage(copy)
    tool.fails("restore", copy, target, code, text)
    assert target.connect().call("DBSIZE") == 0, "a refused restore has written keys"
    assert harness.run([tool.binary, "verify", copy]).returncode != 0, f"verify overlooks: {text}"


def test_a_cluster_with_a_key_is_not_overwritten(tool, folder, target):
    execute(target, [("SELECT", 9), ("SET", "mine", 1)])
    tool.fails("restore", folder, target, 69, "not empty: it has 1 key")
    left = execute(target, [("DBSIZE",), ("SELECT", 9), ("DEL", "mine")])
    assert left == [0, b"OK", 1], f"a refused restore has changed the cluster: {left}"


@pytest.mark.parametrize("remote", ["gs://bucket/x", "user@host:/x"])
@pytest.mark.parametrize("command", ["backup", "restore", "verify", "inspect wal", "node --data", "sim --out"])
def test_a_url_does_not_become_a_folder(binary, source, directory, command, remote):
    done = harness.run([binary, *command.split(), remote], cwd=directory,
                       env=harness.surroundings({"MNEME_NODE": source.address, "MNEME_LISTEN": "127.0.0.1:0"}))
    assert done.returncode == 2 and "only local folders" in done.stderr, f"{command} takes {remote}: {done}"
    assert not list(Path(directory).glob("*:")), "a URL has become a folder"


def test_a_mistaken_command_leaves_a_backup_unchanged(tool, folder, source, target):
    before = files_of(folder)
    tool.fails("backup", folder, target, 2, "another cluster")
    mistaken = harness.run([tool.binary, "node", "--data", folder, "--listen", "127.0.0.1:0"])
    assert "use `mneme restore`" in mistaken.stderr, f"a node on a backup: {mistaken}"
    tool.fails("backup", target.data, source, 2, "no part of a backup")
    tool.fails("backup", folder, source, 2, "--rate", "--rate", "fast")
    assert before == files_of(folder), "a refused backup has changed the folder"


def test_an_interrupted_restore_is_reported_and_can_be_repeated(tool, folder, source, target, directory):
    with stalling_relay(target.port, (8 << 20) + 100000) as relay:
        stalled = harness.start(tool.command("restore", folder, relay), f"{directory}/log")
        wait_until(lambda: execute(target, [("DBSIZE",)]) != [0], 60, "the restore writes")
        stalled.kill()
        target.kill()
    target.started()
    status = harness.run([tool.binary, "cluster", "status", "--node", f"127.0.0.1:{target.port}"]).stdout
    assert "has a part of a backup" in status, f"the status overlooks the restore: {status}"
    tool.fails("backup", Path(directory, "half"), target, 69, "has only a part of a backup")
    assert not Path(directory, "half", "catalogue").exists(), "a half-restored cluster was saved"
    tool.fails("restore", GOLDEN / "1", target, 69, "a part of another backup")
    tool.succeeds("restore", folder, target)
    require_equal(source, target)
    tool.fails("restore", folder, target, 69, "restored into it completely")
    execute(target, [("FLUSHALL",), ("SET", "mine", 1)])
    tool.fails("restore", folder, target, 69, "it has 1 key")


def test_a_partial_backup_is_restored_only_on_request(tool, target, directory):
    """An earlier release has saved a cluster whose restore had not ended."""
    folder = shutil.copytree(GOLDEN.parent / "released/0bb4e8c/partial-backup", f"{directory}/copy")
    done = harness.run([tool.binary, "verify", folder])
    assert done.returncode == 74 and "in the middle of a restore" in done.stderr, f"verify accepts it: {done}"
    tool.fails("restore", folder, target, 74, "--accept-partial")
    assert tool.succeeds("restore", folder, target, "--accept-partial")["keys"] == 1, "its key is restored on request"


def test_a_list_larger_than_the_cache_is_restored(tool, target, directory):
    execute(target, [("RPUSH", "full", *["x" * 10000] * 300)] * 2)
    tool.succeeds("backup", directory, target)
    execute(target, [("FLUSHALL",), ("CONFIG", "SET", "maxmemory", "8mb")])
    tool.succeeds("restore", directory, target)
    assert target.connect().call("LLEN", "full") == 600, "the list is not whole in pages"


def test_a_restore_needs_a_password_and_keeps_it(tool, target):
    folder = GOLDEN / "1"
    execute(target, [ALICE, ("ACL", "SETUSER", "default", "resetpass", ">sesame")])
    tool.fails("restore", folder, target, 69, "--password")
    tool.fails("restore", folder, target, 69, "NOPERM", "--user", "alice", "--password", "wonder")
    tool.succeeds("restore", folder, target, "--password", "sesame")
    assert target.connect().ask("DBSIZE").startswith(b"-NOAUTH"), "the restore has removed the password"


def test_backups_go_on_after_the_loss_of_their_node(tool, cluster, directory):
    """The node from which the last backup came is down, and then a new node has its address."""
    folder = Path(directory, "backup")
    write_large_values(cluster.nodes[0])
    lost = cluster.nodes[tool.succeeds("backup", folder, cluster.nodes[0])["shards"][0]["node"] - 1]
    other = cluster.nodes[lost.id % 3]
    lost.kill()
    tool.fails("backup", folder, lost, 69, "--node")
    tool.succeeds("backup", shutil.copytree(folder, folder.with_name("second")), other)
    Node(tool.binary, harness.temporary_directory(), port=lost.port, join=f"127.0.0.1:{other.port}").started(60)
    tool.succeeds("backup", folder, other)
    harness.require_intact(tool.binary, folder)
