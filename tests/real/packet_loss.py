"""Real nodes while packets are lost and names do not resolve.

Prints how long each recovery takes. The limits here only tell a recovery from TCP's own timeouts of many minutes;
tests/unit/node/outage_test.cc holds the nodes to seconds, in virtual time. --outage sets the seconds of the outage.
"""

import os
import time

import pytest

import harness
from harness import Closed, Connection, Node, wait_until
from support import namespace

KEYS = [word for i in range(64) for word in (f"key{i}", "value")]  # on all shards

pytestmark = pytest.mark.namespace


@pytest.fixture
def cluster(start_cluster):
    return start_cluster("--segment", "16", shards=16)


def ask(port, *words, seconds=20):
    try:
        connection = Connection(port, seconds)
        try:
            return connection.ask(*words)
        finally:
            connection.close()
    except (OSError, Closed):
        return b""


def timed(what, condition, seconds=40):
    began = time.monotonic()
    wait_until(condition, seconds, what)
    print(f"{time.monotonic() - began:5.1f} s until {what}", flush=True)


def drop_existing(ports):
    existing = namespace.client_ports(ports)
    namespace.drop(*namespace.ports_match(existing))
    return existing


@pytest.mark.timeout(0)
def test_peers_recover_from_silent_connections_and_an_outage(cluster, option):
    ports, outage = cluster.ports, option("outage", 8)

    def writes():
        return ask(ports[0], "MSET", *KEYS) == b"+OK\r\n"

    wait_until(lambda: len(namespace.client_ports(ports)) == 6, 20, "there are only the six connections of peers")
    drop_existing(ports)
    timed("all shards take writes although the existing connections lose all packets", writes)
    namespace.drop(*namespace.ports_match(ports))
    time.sleep(outage)
    namespace.drop()
    timed(f"all shards take writes after an outage of {outage} s", writes)


def test_dead_clients_are_dropped_but_a_slow_one_stays(cluster):
    node = cluster.nodes[0]
    assert ask(node.port, "SET", "large", "x" * (4 << 20)) == b"+OK\r\n", "a large value is stored"
    slow, idle, waiting = (Connection(node.port) for _ in range(3))
    for client in slow, idle, waiting:
        client.ask("PING")
    slow.send(harness.request("GET", "large"))
    idle_port, waiting_port = (client.socket.getsockname()[1] for client in (idle, waiting))
    namespace.drop(*namespace.ports_match([idle_port]), f"tcp dport {waiting_port}")
    waiting.send(harness.request("GET", "large"))
    timed("two dead clients are gone", lambda: node.info("clients").get("connected_clients") == "2")
    time.sleep(2)
    assert len(slow.receive()) == 4 << 20, "a client that reads late gets its whole reply"


def test_a_snapshot_arrives_although_its_first_transfer_goes_silent(start_cluster):
    cluster = start_cluster("--checkpoint", "1", "--segment", "4")
    leader = cluster.leader()
    behind = next(node for node in cluster.nodes if node is not leader)
    behind.kill()
    connection = Connection(leader.port)
    for i in range(20):
        connection.ask("SET", f"large{i}", os.urandom(1 << 20))
    for i in range(10_500):  # more entries than a leader keeps in memory
        connection.ask("SET", "small", "x" * 300)
    connection.close()
    namespace.drop(f"tcp dport {behind.port} meta length > 8000")  # only the chunks of a snapshot are so large
    behind.start()
    wait_until(lambda: len(namespace.client_ports([behind.port])) == 3, 30, "a snapshot is on its way")
    drop_existing([behind.port])
    timed("a node has its snapshot although the first transfer went silent",
          lambda: "installed a snapshot" in behind.output())


def test_nodes_wait_for_names_and_try_all_their_addresses(binary, directory):
    namespace.own_file("/etc/nsswitch.conf", directory, "hosts: files\n")
    hosts = namespace.own_file("/etc/hosts", directory, "")
    namespace.own_file("/etc/host.conf", directory, "multi on\n")

    def define(line):
        with open(hosts, "a") as f:
            f.write(line + "\n")

    one, two, three = harness.free_ports(3)
    listed = f"1=one:{one},2=two:{two}"
    nodes = [Node(binary, directory, 1, one, listed),
             Node(binary, directory, 2, two, listed, flags=["--listen", f"127.0.0.1:{two}"])]
    for node in nodes:
        node.start()
    for node in nodes:
        wait_until(lambda: "the name 'one' cannot be resolved" in node.output(), 20, f"n{node.id} logs the name")
    assert nodes[0].alive(), "a node waits for its own name"
    namespace.drop("ip daddr 127.0.0.2", "ip daddr 127.0.0.3")
    for line in "127.0.0.1 one", "127.0.0.2 two", "127.0.0.3 two", "127.0.0.4 two":
        define(line)
    nodes[1].kill()
    nodes[1].command[-1:] = [f"0.0.0.0:{two}", "--no-auth"]
    nodes[1].start()
    timed("the cluster serves although the first addresses of a name are silent",
          lambda: ask(one, "SET", "k", "v") == b"+OK\r\n")

    exposed = Node(binary, directory, 3, three)
    exposed.command[-1] = f"late:{three}"
    exposed.start()
    wait_until(lambda: "the name 'late' cannot be resolved" in exposed.output(), 20, "the node waits for its name")
    define("0.0.0.0 late")
    assert exposed.process.wait(20) == 2 and "without a password" in exposed.output(), (
        f"a name that turns out not to be loopback needs a password: {exposed.output()}")
