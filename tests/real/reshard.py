"""Changes the shards of three nodes while clients are connected, and interrupts that in several ways."""
import concurrent.futures
import contextlib
import os
import threading
import time

import harness
from harness import Connection, wait_until
from support.contents import contents, require_contents
from support.sample_data import collections, fill, stream

LIBRARY = "#!lua name=kept\nredis.register_function('answer', function() return 42 end)"


class Site:
    def __init__(self, cluster):
        self.binary, self.cluster = cluster.binary, cluster
        self.node = self.cluster.nodes[0]

    def client(self):
        return self.node.connect(60)

    def run(self, *words, code=0, says=""):
        done = harness.run([self.binary, *map(str, words), "--node", self.node.address], 200)
        assert done.returncode == code and says in done.stdout + done.stderr, str(done)
        return harness.as_json(done.stdout)

    def reshard(self, *words, **expected):
        """A busy machine may need longer than the default pause."""
        return self.run("cluster", "reshard", "--max-pause", "20s", *words, **expected)

    def require_shards(self, count):
        wait_until(lambda: all(len(node.groups()) == 1 + count and
                               sum(name.startswith("group-") for name in os.listdir(node.data)) <= 1 + count
                               for node in self.cluster.nodes), 60, f"the nodes have only {count} shards", 0.1)

    def require_intact(self):
        self.cluster.terminate()
        harness.require_intact(self.binary, self.node.data)


@contextlib.contextmanager
def counting(ports):
    """During the block, a client of each port increments two keys in one transaction. Yields the replies to EXEC."""
    replies, stopped = [], threading.Event()

    def count(connection):
        while not stopped.is_set():
            replies.append(connection.ask_all([["MULTI"], ["INCR", "left"], ["INCR", "right"], ["EXEC"]])[-1])

    with concurrent.futures.ThreadPoolExecutor(len(ports)) as pool:
        counters = [pool.submit(count, Connection(port, 60)) for port in ports]
        try:
            yield replies
        finally:
            stopped.set()
        for counter in counters:
            counter.result()


def fill_with_all_types(client):
    fill(client)
    words = [os.urandom(150) for _ in range(2000)]
    client.pipeline([*collections("large", words), *stream("stream:large", words), ["SET", "long", os.urandom(2**21)],
                     ["EXPIRE", "set:large", 864_000], ["HEXPIRE", "hash:large", 86_400, "FIELDS", 1, words[0]],
                     ["FUNCTION", "LOAD", LIBRARY], ["SELECT", 5], ["SET", "of five", 5], ["SELECT", 0]])


def test_advice_follows_the_share_of_crossing_transactions(start_cluster):
    site = Site(start_cluster(shards=4))
    client = site.client()
    for keys, count, is_advised in (("a", "b"), 1100, True), (("a",), 1200, False):
        client.pipeline([["MULTI"], *(["INCR", key] for key in keys), ["EXEC"]] * count)
        advice = site.run("cluster", "status", "--json")["advice"]
        assert ("reshard --shards 1`" in advice) == is_advised, f"after transactions of {keys}: '{advice}'"


def test_all_data_and_clients_stay(start_cluster):
    site = Site(start_cluster(shards=4))
    client = site.client()
    fill_with_all_types(client)
    sha, expected = client.call("SCRIPT", "LOAD", "return 7"), contents(client)
    backups = harness.temporary_directory()
    site.run("backup", backups)
    waiter, watcher = site.client(), site.client()
    waiter.send(harness.request("BLPOP", "awaited", 0))
    watcher.call("WATCH", "watched")
    client.call("SET", "watched", 1)
    cursor, scanned = client.call("SCAN", 0, "COUNT", len(expected) // 2)
    with counting(site.cluster.ports) as replies:
        forecast = site.reshard("--shards", 64, "--dry-run", "--json")
        assert forecast["sampled"] > 0 and forecast["crossing"] > 0 and forecast["needed_bytes"] > 0, str(forecast)
        site.reshard("--shards", 1, says="the cluster has 1 shard without placement rules")
        site.reshard("--shards", 3, "--together", "list:", says="the cluster has 3 shards with --together 'list:'")
        site.reshard("--shards", 3, says="already")
        client.pipeline([["MULTI"], *(["DEL", f"cart:{nth}"] for nth in range(9)), ["EXEC"]] * 3000)
        site.run("cluster", "status", says="reshard --together 'list:,cart:'")
    left, right = map(int, client.call("MGET", "left", "right"))
    done, unknown = (sum(reply.startswith(kind) for reply in replies) for kind in (b"*", b"-UNCERTAIN"))
    assert left == right and done <= left <= done + unknown, f"{left} and {right} after {done} and {unknown} unknown"
    assert watcher.ask_all([["MULTI"], ["DEL", "watched"], ["EXEC"]])[-1] == b"*-1\r\n", "WATCH has seen the change"
    while cursor != b"0":
        cursor, keys = client.call("SCAN", cursor)
        scanned += keys
    assert set(expected) <= set(scanned), "a SCAN across the reshards skips no key"
    client.call("RPUSH", "awaited", "job")
    assert b"job" in waiter.reply()[0], "the blocked client is served"
    assert client.pipeline([["EVALSHA", sha, 1, "k"], ["FCALL", "answer", 1, "k"]]) == [7, 42], "scripts stay"
    assert client.pipeline([["SELECT", 5], ["GET", "of five"], ["SELECT", 0]])[1] == b"5", "databases stay"
    client.call("DEL", "left", "right", "watched")
    require_contents(client, expected)
    site.require_shards(3)

    site.run("backup", backups)
    client.call("DEL", "long")
    site.run("restore", backups, "--generation", 1, "--missing", "--match", "long", says="restored 1 key")
    require_contents(client, expected)
    site.require_intact()


def test_interruptions_leave_one_layout(start_cluster):
    site = Site(start_cluster(shards=4))
    client = site.client()
    fill_with_all_types(client)
    expected = contents(client)
    site.reshard("--shards", 3, "--together", "list:")
    site.reshard("--abort", code=69, says="no reshard is under way")
    for delay in 0, 0.3, 1:
        site.client().call("MNEME.RESHARD", "BEGIN", 2, "", 20_000)
        time.sleep(delay)
        site.cluster.kill()
        site.cluster.start(seconds=60)
        client = site.client()
        # A node answers by its own map, which may be older than the attempt. After this write, the leader's is not.
        wait_until(lambda: client.ask("SESSION", "OPEN").startswith(b":"), 60, "the meta group takes writes")
        for node in [Connection(port, 60) for port in site.cluster.ports]:
            wait_until(lambda: b'"under_way":false' in node.ask("MNEME.RESHARD", "STATUS"), 60, "the attempt has ended")
        wait_until(lambda: client.ask("DEL", "no", "such", "keys") == b":0\r\n", 60, "the cluster takes writes")
        require_contents(client, expected)
    shards = len(site.run("cluster", "status", "--json")["shards"]) - 1
    client.pipeline([["MNEME.RESHARD", "BEGIN", 8, "", 20_000], ["MNEME.RESHARD", "ABORT"]])
    site.require_shards(shards)
    require_contents(client, expected)
    site.require_intact()
