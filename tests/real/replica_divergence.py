"""Changes a value in the memory of one node, as faulty hardware would, and tests that its replica is set aside and
restored. Without a majority, or during an upgrade, there is only the alert.
"""
import itertools
import json
import os
import re
import shutil
from pathlib import Path

import pytest

import harness
from harness import Cluster, Connection, wait_until
from support.admin import add_admin_ports, metric, overview
from support.divergence import CHANGED, SECONDS, VALUE, change_memory, make_odd, read_locally, spoil_value, store_value

QUICK = ["--election-timeout", "200", "--heartbeat", "40"]
STOPPED = "on this node has stopped"


@pytest.fixture(scope="module")
def writable_memory():
    child = harness.start(["sleep", "infinity"], os.devnull)
    try:
        open(f"/proc/{child.pid}/mem", "r+b").close()
    except PermissionError:
        pytest.skip("this machine does not let a process write to the memory of its child")


def new_cluster(binary, *flags):
    cluster = Cluster(binary, flags=[*QUICK, *flags])
    add_admin_ports(cluster.nodes)
    return cluster


def tool(cluster, node, *words):
    return harness.run([cluster.binary, "cluster", *words, "--node", node.address])


def status(cluster, node):
    return json.loads(tool(cluster, node, "status", "--json").stdout)


def set_aside(node):
    return metric(node.admin, "mneme_replicas_set_aside_total")


def folders(node):
    return sorted(Path(node.data).glob("set-aside/*"))


def compare_again(node):
    """Waits for three more rounds, each of which compares the shard and the shard map."""
    enough = metric(node.admin, "mneme_digest_comparisons_total") + 6
    wait_until(lambda: metric(node.admin, "mneme_digest_comparisons_total") >= enough, SECONDS, "replicas are compared")


def save(node):
    """Puts the node's wrong value into its files, so that a restart alone does not cure it."""
    wait_until(lambda: CHANGED + b"!" in read_locally(node), SECONDS, "the node has applied the write")
    wait_until(lambda: Connection(node.port).ask("SAVE") == b"+OK\r\n", SECONDS, "the node takes a checkpoint")


def require_restored(cluster):
    assert tool(cluster, cluster.nodes[0], "init", "--wait", "50s").returncode == 0, "all replicas vote again"
    wait_until(lambda: harness.replicas_agree(cluster.nodes), SECONDS, "all replicas have the same data")
    for node in cluster.nodes:
        wait_until(lambda: not any("group" in one for one in status(cluster, node)["sick"]), SECONDS,
                   "the alarm ends", 0.1)


def test_a_follower_is_set_aside_and_restored(binary, writable_memory):
    cluster = new_cluster(binary).start()
    leader = cluster.leader()
    odd = next(node for node in cluster.nodes if node is not leader)
    client = Connection(leader.port)
    wait_until(lambda: client.ask("INCR", "load") and metric(odd.admin, "mneme_digest_comparisons_total") >= 4,
               SECONDS, "replicas are compared under load")
    assert not any("differ" in node.whole_output() for node in cluster.nodes), "equal replicas raise no alarm"
    make_odd(leader, odd)
    wait_until(lambda: client.ask("INCR", "load") and set_aside(odd) == 1, SECONDS, "the replica stops, under load")
    assert CHANGED not in read_locally(odd), "the node no longer serves the wrong value"
    require_restored(cluster)
    assert harness.bulk(read_locally(odd)) == VALUE + b"!", "the node has the majority's value"
    assert [node for node in cluster.nodes if set_aside(node)] == [odd], "no other replica was set aside"

    wait_until(lambda: metric(odd.admin, "mneme_set_aside_bytes") > 0, SECONDS, "the files are kept")
    [folder] = folders(odd)
    entries = "".join(harness.run([binary, "inspect", "file", "--entries", file]).stdout
                      for file in folder.glob("group-*"))
    assert CHANGED.decode() in entries, f"the kept files have the wrong value: {entries}"
    assert "2 keys" in harness.run([binary, "inspect", "manifest", folder / "manifest"]).stdout, "and a manifest"
    note = f"n{odd.id} has stopped its replica of shard 2"
    wait_until(lambda: note in str(overview(leader)["wrong"]), SECONDS, "the status page says what has happened")
    odd.terminate()
    assert "set-aside" not in harness.require_intact(binary, odd.data), "verify knows the folder"
    odd.started()
    wait_until(lambda: f"remove set-aside/{folder.name}" in str(status(cluster, leader)["wrong"]), SECONDS,
               "status names the folder, also after a restart", 0.1)
    print(tool(cluster, leader, "status").stdout, flush=True)
    shutil.rmtree(folder)
    wait_until(lambda: metric(odd.admin, "mneme_set_aside_bytes") == 0 and note not in str(status(cluster, leader)),
               SECONDS, "removing the folder clears the note", 0.1)


def pin_for_backup(cluster, node):
    """Returns a connection that has begun to copy the node's replica, as `mneme backup` does."""
    backup, name = Connection(node.port), status(cluster, node)["cluster"]
    begun = wait_until(lambda: re.findall(rb"\n:(\d+)", backup.ask("MNEME.BACKUP", "BEGIN", name, 0)), SECONDS, "BEGIN")
    wait_until(lambda: re.match(rb"\$\d", backup.ask("MNEME.BACKUP", "PIN", *begun)), SECONDS, "PIN")
    assert backup.ask("MNEME.BACKUP", "READ", 0, 0, 1).startswith(b"$1"), "the backup reads a file"
    return backup


def test_a_leader_waits_for_a_majority_and_stays_out_after_a_crash(binary, writable_memory):
    cluster = new_cluster(binary).start()
    odd, second, third = cluster.nodes
    store_value(odd, cluster.nodes)
    wait_until(lambda: harness.replicas_agree(cluster.nodes), SECONDS, "all replicas have the value")
    third.kill()
    spoil_value(second, odd)
    save(odd)
    for node in odd, second:
        wait_until(lambda: metric(node.admin, 'mneme_digest_mismatches{peer="1"}') == 1, SECONDS, "the alert begins")
    compare_again(odd)
    done = tool(cluster, second, "status")
    assert done.returncode == 1 and "no majority shows" in " ".join(done.stdout.split()), f"status says why: {done}"
    assert not set_aside(odd) and not set_aside(second), "one replica does not outvote another"

    backup = pin_for_backup(cluster, odd)
    wait_until(lambda: cluster.leader() is odd or tool(cluster, odd, "transfer", "2", "1").returncode == 0, SECONDS,
               "the odd replica leads", 0.1)
    client, acknowledged = Connection(second.port), set()
    third.start()

    def write_until_stopped(numbers=itertools.count()):
        if client.ask("SADD", "written", number := next(numbers)).startswith(b":"):
            acknowledged.add(number)
        return STOPPED in odd.whole_output()

    wait_until(write_until_stopped, SECONDS, "with the third replica, a majority outvotes the leader")
    reply = backup.ask("MNEME.BACKUP", "READ", 0, 0, 1)
    assert reply.startswith(b"-TRYAGAIN") and b"differs" in reply, f"the backup gets no more of its files: {reply}"
    odd.kill()
    wait_until(lambda: VALUE in client.ask("GET", "key"), SECONDS, "the others serve")
    odd.started()
    assert CHANGED not in read_locally(odd), "a restart does not bring the wrong value back"
    require_restored(cluster)
    assert not any(map(set_aside, cluster.nodes)), "nothing was left to set aside"
    stored = set(map(int, odd.connect().call("SMEMBERS", "written")))
    assert acknowledged and acknowledged <= stored, f"no acknowledged write is lost: {acknowledged - stored}"


def test_an_upgrade_has_only_the_alert(binary, writable_memory):
    old_version = harness.CLUSTER_VERSION - 1
    cluster = new_cluster(binary, "--cluster-version", str(old_version)).start(old_version)
    first, _, odd = cluster.nodes
    make_odd(first, odd)
    save(odd)
    for node in cluster.nodes:
        wait_until(lambda: metric(node.admin, 'mneme_digest_mismatches{peer="3"}') == 1 and "the data on n3 is" in
                   node.whole_output(), SECONDS, f"the metrics and the log of node {node.id} name the odd replica")
    compare_again(odd)
    assert tool(cluster, first, "status").returncode == 1, "status ends with 1"
    for told in status(cluster, first), overview(first):
        assert ([one for one in told["sick"] if "group" in one] == [{"state": "data_differs", "node": 3, "group": 2}]
                and "not repaired during an upgrade" in str(told["wrong"])), f"status names the replica: {told}"
    assert not set_aside(odd) and not folders(odd), "the replica stays"

    for node in cluster.nodes:
        node.terminate()
        node.command[node.command.index("--cluster-version") + 1] = str(harness.CLUSTER_VERSION)
        node.started()
    wait_until(lambda: set_aside(odd) == 1, SECONDS, "the replica is set aside when the upgrade is over")
    require_restored(cluster)


def test_the_shard_map_is_restored(binary, writable_memory):
    cluster = new_cluster(binary)
    first, _, odd = cluster.nodes
    first.command += ["--rack", VALUE.decode()]
    cluster.start()

    def map_of(node):
        return Connection(node.port).ask("MNEME.MAP")

    wait_until(lambda: VALUE in map_of(odd) and harness.replicas_agree(cluster.nodes), SECONDS, "the map has the rack")
    change_memory(odd)
    assert CHANGED in map_of(odd), "the node has another shard map"
    wait_until(lambda: tool(cluster, first, "copies", "2").returncode == 0, SECONDS, "the map changes", 0.1)
    wait_until(lambda: f"the replica of the shard map {STOPPED}" in odd.whole_output(), SECONDS, "the replica stops")
    require_restored(cluster)
    wait_until(lambda: VALUE in map_of(odd) and VALUE in Path(odd.data, "map").read_bytes(), SECONDS,
               "the node's copy of the map is right again")


def test_the_kept_files_are_bounded(start_node):
    node = start_node(*QUICK)
    node.terminate()
    names = [f"{number}-group-2-index-9" for number in range(1, 11)]
    for name in *names, "notes":
        Path(node.data, "set-aside", name).mkdir(parents=True)
        Path(node.data, "set-aside", name, "manifest").write_text("x")
    node.started()
    wait_until(lambda: {one.name for one in folders(node)} == {*names[2:], "notes"}, SECONDS, "the newest eight stay")
    node.terminate()
    with open(Path(node.data, "set-aside", names[4], "group-2-1"), "wb") as sparse:
        sparse.truncate(2 * shutil.disk_usage(node.data).free)
    node.started()
    wait_until(lambda: {one.name for one in folders(node)} == {*names[5:], "notes"}, SECONDS,
               "the folders take no more than the disk has free")
