"""Tests the port of --sentinel, and clients of Sentinel that check roles, before and after the master is killed.

The nightly test adds Predis, redis-rb and ioredis, with and without that port.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

import harness
from harness import Cluster, Connection, Node, bulk, wait_until

USAGE = 2
NODE_MODULES = Path(__file__).resolve().parents[2] / "build/apps/node_modules"

# Each writes $VALUE at the master, and prints what it reads at a replica. $PORTS are those of the Sentinels.
PREDIS = ["php", "-r", "require 'Predis/Autoloader.php';", """
Predis\\Autoloader::register();
$sentinels = array_map(fn($port) => "tcp://127.0.0.1:$port?timeout=20", explode(' ', getenv('PORTS')));
$connect = fn() => new Predis\\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
$connect()->set('key', getenv('VALUE'));
echo $connect()->get('key');"""]
REDIS_RB = ["ruby", "-e", "require 'redis';", """
sentinels = ENV['PORTS'].split.map { |port| {host: '127.0.0.1', port: port.to_i} }
connect = ->(role) { Redis.new(url: 'redis://mymaster', sentinels: sentinels, role: role, timeout: 20) }
connect.(:master).set('key', ENV['VALUE'])
print connect.(:slave).get('key')"""]
IOREDIS = ["node", "-e", "const Redis = require('ioredis');", """
const sentinels = process.env.PORTS.split(' ').map(port => ({host: '127.0.0.1', port: Number(port)}));
const connect = role => new Redis({sentinels, name: 'mymaster', role});
connect('master').set('key', process.env.VALUE).then(() => connect('slave').get('key'))
  .then(value => process.stdout.write(value, () => process.exit()));"""]


def run_program(words, **variables):
    environment = {**os.environ, "NODE_PATH": str(NODE_MODULES), **variables}
    return subprocess.run(words, env=environment, capture_output=True, text=True, timeout=120)


def require_clients_work(clients, ports, value):
    for program, flag, loading, source in clients:
        done = run_program([program, flag, loading + source], PORTS=" ".join(map(str, ports)), VALUE=program + value)
        assert done.stdout == program + value, f"the client in {program} fails: {done.stdout} {done.stderr}"


def ask(port, *words):
    connection = Connection(port)
    reply = connection.ask(*words)
    connection.close()
    return reply


def wait_for_roles(cluster):
    """Returns the master, when all nodes agree with it and know which nodes are dead."""
    def agreed():
        master = cluster.leader()
        following = b"*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:%d\r\n$9\r\nconnected\r\n:0\r\n" % master.port
        living = [node for node in cluster.nodes if node.alive()]
        for node in living:
            if ask(node.port, "ROLE") != (b"*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n" if node is master else following):
                return None
            if ask(node.port, "SENTINEL", "REPLICAS", "mymaster").count(b"s_down") != len(cluster.nodes) - len(living):
                return None
        return master

    return wait_until(agreed, 30, "ROLE agrees with the Sentinels")


def require_only_sentinel(port, other_ports):
    assert ask(port, "ROLE") == b"*2\r\n$8\r\nsentinel\r\n*1\r\n$8\r\nmymaster\r\n", "ROLE says sentinel"
    assert b"mode\r\n$8\r\nsentinel" in ask(port, "HELLO", 3), "HELLO says sentinel"
    assert b"redis_mode:sentinel" in ask(port, "INFO", "server"), "INFO says sentinel"
    assert b"master0:name=mymaster,status=ok" in ask(port, "INFO"), "INFO names the master"
    assert bulk(ask(port, "INFO", "replication")) == b"", "a Sentinel is neither master nor replica"
    for command in ["GET", "key"], ["FLUSHALL"], ["MULTI"], ["CLUSTER", "SLOTS"], ["EVAL", "return 1", 0]:
        assert ask(port, *command).startswith(b"-ERR unknown command"), f"the Sentinel refuses {command}"
    assert b"subscribe" in ask(port, "SUBSCRIBE", "+switch-master"), "the Sentinel takes subscribers"
    for other in other_ports:
        wait_until(lambda: b"\r\n%d\r\n" % other in ask(port, "SENTINEL", "SENTINELS", "mymaster"), 30,
                   "the Sentinel lists the Sentinel ports of the other nodes")


def failover(binary, clients, has_own_ports):
    cluster = Cluster(binary, flags=["--election-timeout", "3s"])
    ports = [node.port for node in cluster.nodes]
    if has_own_ports:
        ports = harness.free_ports(3)
        for node, port in zip(cluster.nodes, ports):
            node.command += ["--sentinel", f"127.0.0.1:{port}"]
    cluster.start()
    if has_own_ports:
        require_only_sentinel(ports[0], ports[1:])
    for value in "before", "after":
        master = wait_for_roles(cluster)
        for node in filter(Node.alive, cluster.nodes):
            role = "slave" if has_own_ports and node is not master else "master"
            assert node.info("replication")["role"] == role, f"INFO of node {node.id} says {role}"
        require_clients_work(clients, ports, value)
        master.kill()


def test_the_sentinel_port_and_the_roles_follow_a_failover(binary):
    failover(binary, [], has_own_ports=True)


@pytest.mark.nightly
@pytest.mark.parametrize("clients, has_own_ports", [([PREDIS, REDIS_RB], False), ([PREDIS, REDIS_RB, IOREDIS], True)],
                         ids=["data-ports", "own-ports"])
def test_clients_that_check_roles_follow_a_failover(binary, clients, has_own_ports):
    for client in clients:
        if not shutil.which(client[0]) or run_program(client[:3]).returncode != 0:
            pytest.skip(f"the client in {client[0]} is missing (apt install php-cli php-predis; script/bootstrap apps)")
    failover(binary, clients, has_own_ports)


@pytest.mark.parametrize("address, complaint",
                         [("127.0.0.1:{data}", "a port of its own"), ("0.0.0.0:{other}", "without a password")],
                         ids=["data-port", "public"])
def test_a_node_refuses_an_unsuitable_sentinel_address(binary, directory, address, complaint):
    data, other = harness.free_ports(2)
    node = Node(binary, directory, port=data, flags=["--sentinel", address.format(data=data, other=other)])
    node.start()
    assert node.process.wait(30) == USAGE
    assert complaint in node.output()


def test_the_sentinel_port_needs_the_password(binary, directory):
    [sentinel] = harness.free_ports(1)
    Node(binary, directory, flags=["--sentinel", f"127.0.0.1:{sentinel}", "--requirepass", "secret"]).start()
    wait_until(lambda: harness.listens(sentinel), 30, "the Sentinel listens")
    assert ask(sentinel, "SENTINEL", "MASTERS").startswith(b"-NOAUTH"), "the Sentinel needs the password"
    wait_until(lambda: ask(sentinel, "AUTH", "secret") == b"+OK\r\n", 30, "the Sentinel takes the password")
