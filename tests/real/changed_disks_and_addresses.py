"""Real nodes after what happens to machines: damaged blocks, missing files, older copies, other addresses."""

import glob
import os
import shutil
import time

import pytest

import harness
from harness import Connection, Node, wait_until

KEYS = 2500
SMALL = ["--segment", "1"]


def fill(node, value="x" * 1000):
    connection = Connection(node.port)
    for first in range(0, KEYS, 100):
        replies = connection.pipeline([["SET", f"k{i}", value] for i in range(first, first + 100)])
        assert set(replies) == {b"OK"}, "the keys are written"
    connection.close()


def require_keys(node):
    assert node.connect().call("DBSIZE") == KEYS, f"n{node.id} has all keys"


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


def status(cluster):
    command = [cluster.binary, "cluster", "status", "--json", "--node", cluster.nodes[0].address]
    return harness.as_json(harness.run(command).stdout)


@pytest.fixture
def cluster(start_cluster):
    cluster = start_cluster(*SMALL, shards=4)
    fill(cluster.nodes[0])
    return cluster


def test_a_single_node_names_its_damaged_segment(start_node):
    node = start_node(*SMALL)
    fill(node)
    assert node.terminate() == 0, "the node stops"
    whole = node.data + ".whole"
    shutil.copytree(node.data, whole)
    for path in used_segments(node):
        for harm in os.remove, zero_last_block, lambda path: overwrite(path, bytes(4096)):
            harm(path)
            ended = harness.run(node.command)
            assert ended.returncode == 74 and os.path.basename(path) in ended.stderr, f"{path}: {ended.stderr}"
            shutil.rmtree(node.data)
            shutil.copytree(whole, node.data)
    for name in "identity", "map", "wal/anchor-1":
        os.remove(f"{node.data}/{name}")
    require_keys(node.started())


def test_peers_restore_a_node_after_one_harm_after_the_other(start_cluster):
    cluster = start_cluster(*SMALL, shards=4)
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
        assert node.terminate() == 0, "the node stops"
        harm()
        node.started()
        wait_until(lambda: status(cluster)["wrong"] == [], 30, "the node is restored")
        require_keys(node)


def test_an_older_copy_of_a_directory_is_reported(cluster):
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


def test_all_nodes_may_get_new_addresses_at_once(cluster):
    ports = harness.free_ports(3)
    move_all(cluster, ports)
    move_all(cluster, ports[1:] + ports[:1])  # each takes the address of another


def wait_until_saved(node, joined):
    def is_saved():
        with open(os.path.join(node.data, "map"), "rb") as file:
            return b"127.0.0.1:%d" % joined.port in file.read()

    wait_until(is_saved, 30, f"n{node.id} has saved a map with n{joined.id}")


def test_old_cluster_lists_stay_harmless(binary, cluster):
    """A node that has moved keeps its address despite the old list, and a list stays valid when a node joins."""
    first, _, moved = cluster.nodes
    address = f"127.0.0.9:{moved.port}"
    moved.kill()
    moved.command += ["--advertise", address]
    moved.start()
    wait_until(lambda: status(cluster)["nodes"][2]["address"] == address, 30, "the cluster knows the new address")
    moved.kill()
    moved.command[-2] = "--listen"
    moved.start()
    joined = [Node(binary, cluster.directory, n, join=first.address, flags=SMALL) for n in (4, 5)]
    wait_until_saved(first, joined[0].started())
    first.command[first.command.index("--cluster") + 1] += f",4=127.0.0.1:{joined[0].port}"
    wait_until_saved(first, joined[1].started())
    first.kill()
    first.started()
    assert status(cluster)["nodes"][2]["address"] == address, "the old list has not moved the node back"
    joined[1].kill()
    joined[1].command[joined[1].command.index("--listen") + 1] = f"127.0.0.8:{joined[1].port}"
    joined[1].start()
    wait_until(lambda: "with --advertise and its new address" in joined[1].output(), 20, "a moved node says what to do")


def test_a_node_makes_the_parents_of_its_directory(binary, directory):
    node = Node(binary, directory)
    node.command[node.command.index("--data") + 1] = directory + "/a/b/c"
    node.started()


def test_a_node_starts_with_a_new_file_system_for_its_log(binary, directory):
    node = Node(binary, directory, 2)
    os.makedirs(node.data + "/wal/lost+found")
    node.started()


def test_the_limit_of_open_files_bounds_the_clients(binary, directory):
    ended = harness.run(["prlimit", "--nofile=64", *Node(binary, directory).command])
    assert ended.returncode == 78 and "limit of 64 open files" in ended.stderr, ended.stderr
    node = Node(binary, directory, wrapper=["prlimit", "--nofile=102"]).started()
    assert "leaves room for 2 clients" in node.output(), node.output()
    clients = [Connection(node.port) for _ in range(2)]
    assert all(client.ask("PING") == b"+PONG\r\n" for client in clients), "two clients are served"
    assert b"max number of clients" in Connection(node.port).ask("PING"), "the third client is refused"
    assert "refused the client" in node.output(), node.output()
