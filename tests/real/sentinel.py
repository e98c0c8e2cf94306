#!/usr/bin/python3
"""Tests the port of --sentinel, and clients of Sentinel that check roles, before and after the master is killed.

    tests/real/sentinel.py build/release/mneme [--clients]

--clients adds Predis, redis-rb and ioredis, with and without that port.
"""

import os
import shutil
import subprocess
from pathlib import Path

import harness
from harness import Cluster, Connection, Node, bulk, require, wait_until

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
        require(done.stdout == program + value, f"the client in {program} fails: {done.stdout} {done.stderr}")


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
    require(ask(port, "ROLE") == b"*2\r\n$8\r\nsentinel\r\n*1\r\n$8\r\nmymaster\r\n", "ROLE says sentinel")
    require(b"mode\r\n$8\r\nsentinel" in ask(port, "HELLO", 3), "HELLO says sentinel")
    require(b"redis_mode:sentinel" in ask(port, "INFO", "server"), "INFO says sentinel")
    require(b"master0:name=mymaster,status=ok" in ask(port, "INFO"), "INFO names the master")
    require(bulk(ask(port, "INFO", "replication")) == b"", "a Sentinel is neither master nor replica")
    for command in ["GET", "key"], ["FLUSHALL"], ["MULTI"], ["CLUSTER", "SLOTS"], ["EVAL", "return 1", 0]:
        require(ask(port, *command).startswith(b"-ERR unknown command"), f"the Sentinel refuses {command}")
    require(b"subscribe" in ask(port, "SUBSCRIBE", "+switch-master"), "the Sentinel takes subscribers")
    for other in other_ports:
        wait_until(lambda: b"\r\n%d\r\n" % other in ask(port, "SENTINEL", "SENTINELS", "mymaster"), 30,
                   "the Sentinel lists the Sentinel ports of the other nodes")


def failover(binary, clients, has_own_ports):
    cluster = Cluster(binary, flags=["--election-timeout", "3s"])
    ports = [node.port for node in cluster.nodes]
    if has_own_ports:
        ports = [port for port in harness.free_ports(6) if port not in ports][:3]
        for node, port in zip(cluster.nodes, ports):
            node.command += ["--sentinel", f"127.0.0.1:{port}"]
    cluster.start()
    if has_own_ports:
        require_only_sentinel(ports[0], ports[1:])
    for value in "before", "after":
        master = wait_for_roles(cluster)
        for node in filter(Node.alive, cluster.nodes):
            role = "slave" if has_own_ports and node is not master else "master"
            require(node.info("replication")["role"] == role, f"INFO of node {node.id} says {role}")
        require_clients_work(clients, ports, value)
        master.kill()


def guards(binary):
    port, sentinel = harness.free_ports(2)
    for address, complaint in (f"127.0.0.1:{port}", "a port of its own"), (f"0.0.0.0:{sentinel}", "without a password"):
        node = Node(binary, harness.temporary_directory(), port=port, flags=["--sentinel", address])
        node.start()
        require(node.process.wait(30) == USAGE and complaint in node.output(), f"{address}: {node.output()}")
    flags = ["--sentinel", f"127.0.0.1:{sentinel}", "--requirepass", "secret"]
    Node(binary, harness.temporary_directory(), port=port, flags=flags).start()
    wait_until(lambda: harness.listens(sentinel), 30, "the Sentinel listens")
    require(ask(sentinel, "SENTINEL", "MASTERS").startswith(b"-NOAUTH"), "the Sentinel needs the password")
    wait_until(lambda: ask(sentinel, "AUTH", "secret") == b"+OK\r\n", 30, "the Sentinel takes the password")


def test(binary, arguments):
    if arguments != ["--clients"]:
        guards(binary)
        return failover(binary, [], has_own_ports=True)
    for client in PREDIS, REDIS_RB, IOREDIS:
        if not shutil.which(client[0]) or run_program(client[:3]).returncode != 0:
            return f"the client in {client[0]} is missing (apt install php-cli php-predis; script/bootstrap apps)"
    failover(binary, [PREDIS, REDIS_RB], has_own_ports=False)
    return failover(binary, [PREDIS, REDIS_RB, IOREDIS], has_own_ports=True)


if __name__ == "__main__":
    harness.main(test, 180)
