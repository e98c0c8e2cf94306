"""Real nodes after what happens to machines: damaged blocks, missing files, older copies, other addresses.

usage: changed_disks_and_addresses.py MNEME
"""

import glob
import os
import shutil
import time

import harness
from harness import Cluster, Connection, Node, require, wait_until

KEYS = 2500
SMALL = ["--segment", "1"]


def fill(node, value="x" * 1000):
    connection = Connection(node.port)
    for first in range(0, KEYS, 100):
        connection.send(b"".join(harness.request("SET", f"k{i}", value) for i in range(first, first + 100)))
        require(all(connection.reply()[0] == b"+OK\r\n" for _ in range(100)), "the keys are written")
    connection.close()


def require_keys(node):
    require(Connection(node.port).ask("DBSIZE") == b":%d\r\n" % KEYS, f"n{node.id} has all keys")


def used_segments(node):
    def is_used(path):
        with open(path, "rb") as f:
            return any(f.read(4096))

    return [path for path in sorted(glob.glob(node.data + "/wal/wal-*")) if is_used(path)]


def overwrite(path, data, offset=0):
    with open(path, "r+b") as f:
        f.seek(offset)
        f.write(data)


def zero_last_block(path):
    with open(path, "rb") as f:
        end = len(f.read().rstrip(b"\0"))
    overwrite(path, bytes(4096), (end - 1) // 4096 * 4096)


def single_node_names_the_file(binary):
    node = Node(binary, harness.temporary_directory(), flags=SMALL).started()
    fill(node)
    require(node.terminate() == 0, "the node stops")
    whole = node.data + ".whole"
    shutil.copytree(node.data, whole)
    for path in used_segments(node):
        for harm in os.remove, zero_last_block, lambda path: overwrite(path, bytes(4096)):
            harm(path)
            ended = harness.run(node.command)
            require(ended.returncode == 74 and os.path.basename(path) in ended.stderr, f"{path}: {ended.stderr}")
            shutil.rmtree(node.data)
            shutil.copytree(whole, node.data)
    for name in "identity", "map", "wal/anchor-1":
        os.remove(f"{node.data}/{name}")
    require_keys(node.started())
    node.kill()


def peers_restore(cluster):
    node = cluster.nodes[2]
    harms = [
        lambda: overwrite(used_segments(node)[0], os.urandom(4096)),
        lambda: overwrite(used_segments(node)[-1], os.urandom(4096)),
        lambda: overwrite(used_segments(node)[-1], bytes(4096)),
        lambda: os.remove(used_segments(node)[-1]),
        lambda: [os.remove(path) for path in glob.glob(node.data + "/wal/wal-*")],
        lambda: [overwrite(f"{node.data}/{name}", os.urandom(4096)) for name in ("identity", "map", "peers")],
    ]
    for harm in harms:
        fill(cluster.nodes[0])
        require(node.terminate() == 0, "the node stops")
        harm()
        node.started()
        wait_until(lambda: status(cluster)["wrong"] == [], 30, "the node is restored")
        require_keys(node)


def status(cluster):
    binary, port = cluster.nodes[0].command[0], cluster.nodes[0].port
    return harness.as_json(harness.run([binary, "cluster", "status", "--json", "--node", f"127.0.0.1:{port}"]).stdout)


def older_copy_is_reported(cluster):
    node = cluster.nodes[2]
    node.terminate()
    shutil.copytree(node.data, node.data + ".old")
    fill(node.started())
    time.sleep(2)  # a ping tells the others where the log ends; no reply shows its arrival
    for each in cluster.nodes:
        each.terminate()
    shutil.rmtree(node.data)
    os.rename(node.data + ".old", node.data)
    cluster.start()
    wait_until(lambda: any("n3 was started with an older copy" in line for line in status(cluster)["wrong"]), 20,
               "cluster status names the node")
    for each in cluster.nodes:
        wait_until(lambda: "older copy" in open(each.log).read(), 20, f"n{each.id} logs it")


def move_all(cluster, ports):
    listed = ",".join(f"{node.id}=127.0.0.1:{port}" for node, port in zip(cluster.nodes, ports))
    for node, port in zip(cluster.nodes, ports):
        node.kill()
        node.port = port
        node.command[node.command.index("--cluster") + 1] = listed
    cluster.start()
    fill(cluster.nodes[0])
    wanted = [f"127.0.0.1:{port}" for port in ports]
    wait_until(lambda: [node["address"] for node in status(cluster).get("nodes", [])] == wanted, 30,
               "the cluster knows the new addresses")


def wait_until_saved(node, joined):
    def is_saved():
        with open(os.path.join(node.data, "map"), "rb") as file:
            return b"127.0.0.1:%d" % joined.port in file.read()

    wait_until(is_saved, 30, f"n{node.id} has saved a map with n{joined.id}")


def old_lists_stay_harmless(cluster):
    """A node that has moved keeps its address despite the old list, and a list stays valid when a node joins."""
    binary, first, moved = cluster.nodes[0].command[0], cluster.nodes[0], cluster.nodes[2]
    address = f"127.0.0.9:{moved.port}"
    moved.kill()
    moved.command += ["--advertise", address]
    moved.start()
    wait_until(lambda: status(cluster)["nodes"][2]["address"] == address, 30, "the cluster knows the new address")
    moved.kill()
    moved.command[-2] = "--listen"
    moved.start()
    joined = [Node(binary, os.path.dirname(first.data), n, join=f"127.0.0.1:{first.port}", flags=SMALL) for n in (4, 5)]
    wait_until_saved(first, joined[0].started())
    first.command[first.command.index("--cluster") + 1] += f",4=127.0.0.1:{joined[0].port}"
    wait_until_saved(first, joined[1].started())
    first.kill()
    first.started()
    require(status(cluster)["nodes"][2]["address"] == address, "the old list has not moved the node back")
    joined[1].kill()
    joined[1].command[joined[1].command.index("--listen") + 1] = f"127.0.0.8:{joined[1].port}"
    joined[1].start()
    wait_until(lambda: "with --advertise and its new address" in joined[1].output(), 20, "a moved node says what to do")


def new_directories(binary):
    directory = harness.temporary_directory()
    deep = Node(binary, directory)
    deep.command[deep.command.index("--data") + 1] = directory + "/a/b/c"
    deep.started().kill()
    mounted = Node(binary, directory, 2)
    os.makedirs(mounted.data + "/wal/lost+found")
    mounted.started().kill()


def few_descriptors(binary):
    directory = harness.temporary_directory()
    ended = harness.run(["prlimit", "--nofile=64", *Node(binary, directory).command])
    require(ended.returncode == 78 and "limit of 64 open files" in ended.stderr, ended.stderr)
    node = Node(binary, directory, wrapper=["prlimit", "--nofile=102"]).started()
    require("leaves room for 2 clients" in node.output(), node.output())
    clients = [Connection(node.port) for _ in range(2)]
    require(all(client.ask("PING") == b"+PONG\r\n" for client in clients), "two clients are served")
    require(b"max number of clients" in Connection(node.port).ask("PING"), "the third client is refused")
    require("refused the client" in node.output(), node.output())


def test(binary, arguments):
    single_node_names_the_file(binary)
    new_directories(binary)
    few_descriptors(binary)
    cluster = Cluster(binary, shards=4, flags=SMALL).start()
    peers_restore(cluster)
    older_copy_is_reported(cluster)
    ports = harness.free_ports(3)
    move_all(cluster, ports)
    move_all(cluster, ports[1:] + ports[:1])  # each takes the address of another
    old_lists_stay_harmless(cluster)


harness.main(test, 200)
