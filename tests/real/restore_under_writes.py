"""Restores a whole backup while clients write, holds the restore at its steps, and takes each way out of it."""
import socket
import subprocess
import threading
import time

import pytest

import harness
from harness import wait_until
from support.admin import get

KEYS = [f"key:{number}" for number in range(3000)]
SAVED = "s" * 1000  # so the restore needs several windows
OK = b"+OK\r\n"
LOADING = b"-LOADING a backup is being restored"
LIBRARY = "#!lua name=shop\nredis.register_function('which', function() return '%s' end)"


class Gate:
    """A port that passes connections on to a node, and holds one when `word` has come for the nth time."""

    def __init__(self, node, word, nth=1):
        self.is_holding, self.is_open = threading.Event(), threading.Event()
        self.listener = socket.create_server((harness.LOOPBACK, 0))
        self.address = f"{harness.LOOPBACK}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.serve, args=(node, word, nth), daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)  # ends accept()
        self.listener.close()
        self.is_open.set()

    def serve(self, node, word, nth):
        while True:
            try:
                tool, server = self.listener.accept()[0], socket.create_connection((node.ip, node.port))
            except OSError:
                return
            threading.Thread(target=self.pump, args=(server, tool, b"", float("inf")), daemon=True).start()
            threading.Thread(target=self.pump, args=(tool, server, word, nth), daemon=True).start()

    def pump(self, source, sink, word, left):
        try:
            while data := source.recv(16384):
                left -= data.count(word)
                if left <= 0:
                    self.is_holding.set()
                    self.is_open.wait()
                sink.sendall(data)
        except OSError:
            pass  # the tool or the node was killed


class Site:
    def __init__(self, binary, place):
        self.binary, self.place = binary, place
        self.gates = []

    def run(self, node, *words, code=0, says=""):
        done = harness.run([self.binary, *words, "--node", node.address], 120)
        assert done.returncode == code and says in " ".join((done.stdout + done.stderr).split()), str(done)

    def status(self, node):
        return " ".join(harness.run([self.binary, "cluster", "status", "--node", node.address]).stdout.split())

    def held_restore(self, node, word, nth=1):
        gate = Gate(node, word, nth)
        self.gates.append(gate)
        tool = harness.adopt(subprocess.Popen([self.binary, "restore", self.place, "--node", gate.address],
                                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
        assert gate.is_holding.wait(60), f"the restore sends {word}"
        return gate, tool

    def interrupted_restore(self, node):
        self.held_restore(node, b"\nkey:", len(KEYS) // 2)[1].kill()
        client = node.connect()
        wait_until(lambda: client.ask("DBSIZE") != b":0\r\n", 30, "the restore has written keys")


@pytest.fixture(scope="module")
def place(binary, start_node):
    """A backup with KEYS, a library, and as many keys that have expired since."""
    place, node = harness.temporary_directory(), start_node()
    client = node.connect()
    client.pipeline([["SET", key, SAVED] for key in KEYS] + [["FUNCTION", "LOAD", LIBRARY % "saved"]])
    client.pipeline([["SET", f"brief:{key}", SAVED, "PX", 1500] for key in KEYS])
    Site(binary, place).run(node, "backup", place)
    wait_until(lambda: client.call("EXISTS", f"brief:{KEYS[-1]}") == 0, 30, "the brief keys expire")
    node.kill()
    return place


@pytest.fixture
def site(binary, place):
    site = Site(binary, place)
    yield site
    for gate in site.gates:
        gate.close()


def acknowledged_writes_survive(site, nodes):
    gate, tool = site.held_restore(nodes[0], b"PUT")
    acknowledged, refused = {}, []

    def write(node, keys, command):
        client = node.connect()
        for first, second in zip(keys[::2], keys[1::2]):
            while (reply := client.ask(*command(first, second))).startswith((b"-CLUSTERDOWN", b"-UNCERTAIN", LOADING)):
                refused.append(reply)
                time.sleep(0.002)
            acknowledged.update({first: reply, second: reply})

    script = "redis.call('set', ARGV[1], 'mine') return redis.call('set', ARGV[2], 'mine')"
    writers = [threading.Thread(target=write, args=arguments, daemon=True) for arguments in [
        (nodes[0], KEYS[:100], lambda first, second: ["MSET", first, "mine", second, "mine"]),
        (nodes[-1], KEYS[100:200], lambda first, second: ["EVAL", script, 0, first, second])]]
    for writer in writers:
        writer.start()
    wait_until(lambda: len(refused) > 10 or len(acknowledged) == 200, 60, "the clients get replies")
    gate.is_open.set()
    assert tool.wait(120) == 0, tool.stdout.read()
    for writer in writers:
        writer.join(120)
    values = nodes[0].connect().pipeline([["GET", key] for key in KEYS])
    assert list(acknowledged.values()) == [OK] * 200, f"the replies are {set(acknowledged.values())}"
    lost = [key for key, value in zip(KEYS[:200], values) if value != b"mine"]
    assert not lost, f"{len(lost)} of 200 acknowledged writes are overwritten"
    assert set(values[200:]) == {SAVED.encode()}, "the other keys are restored"


def a_write_after_the_check_wins(site, node):
    """The cluster has had the same backup before, and FLUSHDB leaves the mark of that."""
    client = node.connect()
    assert client.ask("FLUSHDB") == OK, "FLUSHDB works after a restore"
    gate, tool = site.held_restore(node, b"BEGIN")
    assert client.ask("SET", KEYS[0], "mine") == OK, "the cluster serves until the restore begins"
    gate.is_open.set()
    assert tool.wait(120) == 69 and "not empty" in tool.stdout.read(), "the restore is refused"
    values = client.pipeline([["GET", key] for key in KEYS[:100]])
    assert values == [b"mine"] + [None] * 99, "all shards serve, and no key is restored"


@pytest.mark.parametrize("count, shards", [(1, 1), (3, 4)], ids=["one node", "three nodes"])
def test_a_restore_overwrites_no_acknowledged_write(site, start_cluster, count, shards):
    nodes = start_cluster(count=count, shards=shards).nodes
    acknowledged_writes_survive(site, nodes)
    a_write_after_the_check_wins(site, nodes[-1])


def require_loading(node):
    client = node.connect()
    for words in (["GET", KEYS[0]], ["SET", "a", 1], ["MSET", *KEYS[:20]], ["MGET", *KEYS[:20]], ["DEL", *KEYS[:20]],
                  ["RENAME", KEYS[0], KEYS[1]], ["EVAL", "return redis.call('get', 'a')", 0], ["BLPOP", "list", 0],
                  ["SCAN", 0], ["KEYS", "*"], ["RANDOMKEY"], ["FLUSHDB"], ["SWAPDB", 0, 1]):
        reply = client.ask(*words)
        assert reply.startswith(LOADING), f"{words[0]} gets {reply[:100]} during a restore"
    reply = client.ask_all([["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]])[-1]
    assert reply.startswith(LOADING), f"EXEC gets {reply} during a restore"


@pytest.mark.parametrize("shards", [1, 4])
def test_an_interrupted_restore_keeps_clients_out_until_abort_or_flushall(site, start_node, shards):
    admin = harness.free_ports(1)[0]
    node = start_node("--shards", str(shards), "--admin", f"{harness.LOOPBACK}:{admin}")
    site.run(node, "restore", "--abort", says="no restore is under way")
    site.interrupted_restore(node)
    assert node.terminate() == 0, "the node stops"
    client = node.started().connect()
    require_loading(node)
    replies = client.ask_all([["ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all"], ["AUTH", "ann", "secret"]])
    assert replies == [OK, OK], f"logins work: {replies}"
    wait_until(lambda: get(admin, "/readyz")[0] == 200, 30, "the node is ready")
    status = site.status(node)
    assert "clients get LOADING" in status and "mneme restore --abort" in status, status

    site.run(node, "cluster", "split", "2")
    require_loading(node)
    client.ask("MNEME.RESHARD", "BEGIN", 2, "", 20_000)
    wait_until(lambda: "a restore is open" in node.whole_output(), 60, "a reshard does not end the restore")
    require_loading(node)

    keys = client.ask("DBSIZE")
    site.run(node, "restore", "--abort", says="the restore is aborted")
    assert client.ask("DBSIZE") == keys and client.ask("MSET", *KEYS[:20]) == OK, "--abort keeps the keys, and serves"
    assert "part of a backup" not in site.status(node), "the status forgets the restore"
    site.run(node, "restore", site.place, code=69, says="the cluster is not empty: it has")
    client.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "max-data", "100kb")
    wait_until(lambda: client.call("DBSIZE") < 200, 60, "keys are evicted again")
    client.ask_all([["CONFIG", "SET", "max-data", 0], ["FLUSHALL"]])

    site.interrupted_restore(node)
    assert client.ask_all([["FLUSHALL"], ["MSET", *KEYS[:20]]]) == [OK, OK], "FLUSHALL ends a restore"


def test_too_much_data_is_refused_at_once(site, start_node):
    node = start_node("--max-data", "2")
    client = node.connect()
    wait_until(lambda: node.info("memory").get("max_data") == str(2 << 20), 30, "the cluster has its bound")
    for policy, flags in ("noeviction", []), ("allkeys-lru", []), ("noeviction", ["--missing"]):
        client.ask("CONFIG", "SET", "maxmemory-policy", policy)
        site.run(node, "restore", site.place, *flags, code=69, says="CONFIG SET max-data 4mb")
        assert client.ask_all([["DBSIZE"], ["EXISTS", "a"]]) == [b":0\r\n"] * 2, "the cluster is empty, and serves"
    # The keys that have expired would exceed this.
    client.ask_all([["CONFIG", "SET", "max-data", "4mb"], ["FUNCTION", "LOAD", LIBRARY % "mine"]])
    site.run(node, "restore", site.place, says="the library 'shop' keeps")
    assert client.call("FCALL", "which", 0) == b"mine", "a client's library is not overwritten"
    site.run(node, "restore", site.place, "--missing", "--prefix", "old:", "--timeout", "10m", code=69, says="max-data")
