"""Upgrades a cluster node by node while the simulator's clients work, takes the upgrade back, and then completes it.

The cluster begins with the previous cluster version. --old=BINARY names a release of that version. Without it,
`mneme node --cluster-version` plays that release.
"""

import collections
from pathlib import Path

import harness
from harness import CLUSTER_VERSION, Cluster, Connection, wait_until
from support.exit_codes import CONFIGURATION
from support.workloads import PATIENCE, Clients

SECONDS = 230  # after which the clients stop by themselves
OLD_VERSION = CLUSTER_VERSION - 1
# Stores what scripts can see of the release, so the replicas' digests differ unless all releases show the same.
INQUISITIVE_SCRIPT = """
local seen = {redis.pcall('DUMP', KEYS[1]), redis.pcall('RESTORE'), redis.pcall('ACL', 'LIST'), redis.pcall('ROLE'),
              tostring(pcall(function() return redis.acl_check_cmd('GET', KEYS[1]) end)), tostring({}),
              redis.call('TIME'), redis.call('PUBLISH', 'news', 'x'), redis.pcall('MNEME.CENSUS')}
for name in pairs(redis) do seen[#seen + 1] = name end
return redis.call('RPUSH', KEYS[1], redis.sha1hex(cjson.encode(seen)))"""
COUNT_LISTENERS = ["EVAL", "return redis.call('PUBLISH', 'news', 'x')", 0]
# Version 6 deletes both elements, and version 7 neither.
FILTERING_SCRIPT = """
redis.call('JSON.SET', KEYS[1], '$', '{"notes":[{"tags":["keep","new"]}],"names":["a"]}')
redis.pcall('JSON.DEL', KEYS[1], '$.notes[?(@.tags[*]!="keep")]')
redis.pcall('JSON.DEL', KEYS[1], '$.names[?(@ =~ "(?P<n>a)")]')
return redis.call('JSON.GET', KEYS[1])"""
COUNT_DOCUMENTS = """
local count = #redis.call('SCAN', 0, 'COUNT', 100000, 'MATCH', 'book:*', 'TYPE', 'ReJSON-RL')[2]
redis.call('RPUSH', KEYS[1], count)
return count"""
BOOKS = 9

# Adds to some large values, and returns 1 if they are whole.
LARGE_VALUES = """
local n = redis.call('INCRBY', KEYS[1], ARGV[1])
for i = n - ARGV[1] + 1, n do
  redis.call('ZADD', '{large}z', i % 97, i) redis.call('RPUSH', '{large}l', i)
  redis.call('SETBIT', '{large}b', i * 99, 1)
end
return redis.call('ZCOUNT', '{large}z', 0, 97) == n and #redis.call('LRANGE', '{large}l', 0, -1) == n and
       redis.call('BITCOUNT', '{large}b') == n"""

Release = collections.namedtuple("Release", "binary flags")


def ask(node, *words):
    """Repeats the command while the cluster has no answer."""
    def answer():
        reply = connection.ask(*words)
        return not reply.startswith((b"-CLUSTERDOWN", b"-UNCERTAIN", b"-TRYAGAIN", b"-LOADING")) and reply

    connection = Connection(node.port, PATIENCE)
    reply = wait_until(answer, PATIENCE, f"node {node.id} answers {words[0]}")
    connection.close()
    return reply


def grow_large_values(node):
    reply = ask(node, "EVAL", LARGE_VALUES, 1, "{large}count", 300)
    assert reply == b":1\r\n", f"the large values are not whole at node {node.id}: {reply}"


def listen(node):
    connection = Connection(node.port, PATIENCE)
    wait_until(lambda: b"subscribe" in connection.ask("SUBSCRIBE", "news"), PATIENCE, f"node {node.id} subscribes")
    return connection


def add_books(node):
    reply = ask(node, "FT.CREATE", "books", "ON", "JSON", "PREFIX", 1, "book:", "SCHEMA",
                "$.title", "AS", "title", "TEXT", "$.n", "AS", "n", "NUMERIC")
    assert reply == b"+OK\r\n", f"the index is created: {reply}"
    for n in range(BOOKS):
        ask(node, "JSON.SET", f"book:{n}", "$", f'{{"title":"running foxes","n":{n}}}')


def search_books(node):
    reply = ask(node, "FT.SEARCH", "books", "fox", "SORTBY", "n", "LIMIT", 4, 1, "RETURN", 1, "n")
    assert reply == b"*3\r\n:%d\r\n$6\r\nbook:4\r\n*2\r\n$1\r\nn\r\n$1\r\n4\r\n" % BOOKS, (
        f"node {node.id} answers the search with {reply}")


def use_documents_of_version_6(node):
    search_books(node)
    reply = ask(node, "EVAL", FILTERING_SCRIPT, 1, "filtered")
    assert harness.bulk(reply) == b'{"notes":[],"names":[]}', (
        f"filters through node {node.id} have the old version: {reply}")
    # Over several shards a script runs once, outside the log, so its count depends on the releases that answer.
    reply = ask(node, "EVAL", COUNT_DOCUMENTS, 1, "counts")
    assert reply.startswith(b":"), f"node {node.id} answers the script that scans with {reply}"


class Upgrade:
    def __init__(self, binary, clients_program, old):
        directory = harness.temporary_directory()
        self.binary = binary
        self.cluster = Cluster(binary, directory, shards=3, flags=["--segment", "2", "--checkpoint", "1"])
        self.nodes = self.cluster.nodes
        self.arguments = {node: node.command[1:] for node in self.nodes}
        for node in self.nodes:
            self.install(node, old)
        self.cluster.start(OLD_VERSION)
        addresses = [f"127.0.0.1:{node.port}" for node in self.nodes]
        add_books(self.nodes[0])
        self.clients = Clients(clients_program, directory, 1, SECONDS, addresses, [])

    def install(self, node, release):
        node.command = [release.binary, *self.arguments[node], *release.flags]

    def stop(self, node):
        wait_until(self.clients.progress(), PATIENCE, "the clients make progress")
        assert node.terminate(PATIENCE) == 0, f"SIGTERM ends node {node.id}: {node.output()}"

    def restart(self, node, release):
        self.stop(node)
        self.install(node, release)
        node.started(PATIENCE)

    def require_old_version(self):
        self.cluster.wait_for_version(OLD_VERSION)  # a node may start with an older copy of the shard map
        for node in self.nodes:
            assert int(node.info()["cluster_version"]) <= OLD_VERSION, f"the version has risen at node {node.id}"
            listener = listen(node)
            reply = ask(node, "EVAL", INQUISITIVE_SCRIPT, 1, "seen")
            assert reply.startswith(b":"), f"node {node.id} answers the script with {reply}"
            Connection(node.port, PATIENCE).ask_all([["EVAL", INQUISITIVE_SCRIPT, 1, "seen"]] * 3)  # in one entry
            listener.close()
            use_documents_of_version_6(node)
        grow_large_values(self.nodes[0])
        ask(self.nodes[0], "SET", "{seen}large", bytes(1 << 20))  # so each release takes checkpoints

    def status(self):
        done = harness.run([self.binary, "cluster", "status", "--json", "--node", f"127.0.0.1:{self.nodes[0].port}",
                            "--timeout", f"{PATIENCE}s"], None)
        status = harness.as_json(done.stdout)
        assert status, f"cluster status ends with {done.returncode}: {done.stderr}"
        return status

    def require_refusal(self, node, release):
        self.stop(node)
        command = node.command
        self.install(node, release)
        node.start()
        wait_until(lambda: not node.alive() or node.groups(), PATIENCE, "the old release ends")
        assert node.process.poll() == CONFIGURATION, f"the old release does not refuse to start: {node.output()}"
        print(f"  {node.output().splitlines()[-1]}", flush=True)
        node.command = command
        node.started(PATIENCE)

    def judge(self):
        self.clients.finish(self.binary)
        assert not self.clients.findings, "\n".join(self.clients.findings)
        wait_until(lambda: harness.replicas_agree(self.nodes), PATIENCE, "all replicas have applied their whole log")
        for node in self.nodes:
            assert node.terminate(PATIENCE) == 0, f"SIGTERM ends node {node.id}: {node.output()}"
            harness.require_intact(self.binary, node.data)
        print(f"linearizable: {self.clients.summary()}")


def test_an_upgrade_its_way_back_and_its_completion_are_linearizable(binary, built_program, option):
    new, held = Release(binary, []), Release(binary, ["--cluster-version", str(OLD_VERSION)])
    old = Release(option("old"), []) if option("old") else held
    upgrade = Upgrade(binary, built_program("torture_clients"), old)
    *others, last = upgrade.nodes
    steps = [("the new release, held at the old version", upgrade.nodes, held)] if old != held else []
    steps += [("the new release on all nodes but one", others, new), ("the way back", upgrade.nodes, old),
              ("the new release again", others, new)]
    for name, nodes, release in steps:
        print(name, flush=True)
        for node in nodes:
            upgrade.restart(node, release)
            upgrade.require_old_version()
    status = upgrade.status()
    assert (status["cluster_version"], status["nodes"][0]["supported_version"]) == (OLD_VERSION, CLUSTER_VERSION), (
        f"the status shows both versions: {status}")

    print("the last node", flush=True)
    upgrade.restart(last, new)
    upgrade.cluster.wait_for_version()
    assert ask(last, "ACL", "SETUSER", "upgraded") == b"+OK\r\n", "the shard map takes a user after the upgrade"
    listener = listen(last)
    wait_until(lambda: ask(last, *COUNT_LISTENERS) == b":1\r\n", PATIENCE, "scripts count the subscribers")
    listener.close()
    wait_until(lambda: ask(last, "EVAL", COUNT_DOCUMENTS, 1, "counts") == b":%d\r\n" % BOOKS, PATIENCE,
               "scripts have the new version")
    for node in upgrade.nodes:
        search_books(node)
    wait_until(lambda: b"upgraded" in Path(last.data, "map").read_bytes(), PATIENCE, "the node has saved the user")
    grow_large_values(last)
    upgrade.require_refusal(last, old)
    grow_large_values(last)
    upgrade.judge()
