"""Tests every operation of `mneme cluster` on sixteen shards and three nodes, while clients write.

A shard is split, moved, and gets another leader. A node is killed and restarts, a fourth one joins, and one is removed.
Two operators give conflicting commands, and impossible commands are refused without any change. At the end every node
must return every acknowledged write.
"""

import os
import time

import harness
from harness import Node, free_ports, require
from support.cluster_operator import Operator
from support.exit_codes import CONFIGURATION, UNAVAILABLE, USAGE
from support.writers import Writer, read_back

SHARDS = 16


def refusals(operator):
    operator.refused(USAGE, "shard 99 is unknown", "split", "99")
    operator.refused(USAGE, "node 9 is unknown", "move", "3", "1", "9")
    operator.refused(USAGE, "node 9 is unknown", "drain", "9")
    operator.refused(USAGE, "n9 is not in this cluster", "remove", "9")
    operator.refused(UNAVAILABLE, "add a node first", "drain", "2")
    operator.refused(UNAVAILABLE, "add a node first", "remove", "n2")
    operator.refused(UNAVAILABLE, "too few for 5 replicas", "copies", "5")
    operator.refused(UNAVAILABLE, "has the shard map and no slots", "split", "1")
    operator.refused(UNAVAILABLE, "does not divide shard 2", "split", "2", "--at", "9000", "--dry-run")
    require("would split shard 2" in operator.run("split", "2", "--dry-run").stdout, "--dry-run prints the plan")


def split_and_transfer(operator):
    before = operator.status()
    done = operator.json("split", "2")
    require(done["outcome"] == "done" and done["child"] == SHARDS + 2, f"the shard is split: {done}")
    after = operator.status()
    require(len(after["shards"]) == len(before["shards"]) + 1, "there is one shard more")
    leader = operator.shard(3)["leader"]
    transferee = next(node for node in (1, 2, 3) if node != leader)
    require(operator.json("transfer", "3", f"n{transferee}")["outcome"] == "done", "leadership is transferred")
    require(operator.shard(3)["leader"] == transferee, "the transferee leads the shard")
    operator.refused(UNAVAILABLE, "leads shard 3 already", "transfer", "3", f"n{transferee}")


def crash(cluster, operator):
    victim = cluster.nodes[2]
    victim.kill()
    harness.wait_until(
        lambda: "n3 does not answer" in operator.run("status").stdout, 10, "status reports the dead node"
    )
    harness.wait_until(
        lambda: all(s["leader"] not in (0, 3) for s in operator.status()["shards"]), 20,
        "other nodes lead all shards", 0.1
    )
    victim.start()
    victim.wait_ready(30)
    harness.wait_until(lambda: operator.status()["wrong"] == [], 30, "status reports no problem after the restart", 0.1)


def join(binary, directory, cluster, operator):
    node = Node(binary, directory, 4, join=f"127.0.0.1:{cluster.nodes[1].port}", flags=["--no-balance", "--rack", "r4"])
    node.started(30)
    harness.wait_until(
        lambda: [n["state"] for n in operator.status()["nodes"]] == ["up"] * 4, 20, "the cluster has four nodes", 0.1
    )
    require(operator.status()["nodes"][3]["rack"] == "r4", "status shows the rack of the new node")
    require(operator.json("move", "4", "n1", "n4")["outcome"] == "done", "a replica moves to the new node")
    require(operator.holders(4) == [2, 3, 4], "the new node holds the replica")
    require(operator.json("add", "5", "4")["outcome"] == "done", "the new node gets a replica of another shard")
    require(operator.json("remove", "4", "--shard", "5")["outcome"] == "done", "the replica is removed again")
    require(operator.holders(5) == [1, 2, 3], f"the new node no longer holds it: {operator.holders(5)}")
    require(node.terminate() == 0, "SIGTERM ends the node")
    node.command = [binary, "node", "--data", node.data, "--no-balance"]  # the rest is in its data
    node.started(30)
    return node


def race(operator, other):
    """Of two conflicting commands on a shard, the second is refused."""
    require(operator.json("move", "6", "1", "4", "--no-wait")["outcome"] == "pending", "a move has begun")
    done = other.run("move", "6", "2", "4", "--json")
    require(done.returncode == UNAVAILABLE, f"the second command is refused: {done.stdout} {done.stderr}")
    require("shard 6" in done.stderr and "nothing was changed" in done.stderr, done.stderr)
    print(f"  {done.stderr.strip()}", flush=True)
    harness.wait_until(lambda: operator.holders(6) == [2, 3, 4], 20, "the first command is carried out")


def replace(cluster, operator, node):
    """Removes a dead node with one command, which moves its replicas to the node that has joined."""
    plan = operator.run("remove", "1", "--dry-run").stdout
    require("would remove n1 permanently" in plan, f"--dry-run prints the plan: {plan}")
    cluster.nodes[0].kill()
    done = operator.json("remove", "n1")
    require(done["replicas"] > 10, f"the node held more than 10 replicas: {done}")
    # The leader of the shard map has confirmed the removal, but the operator's node may learn of it later.
    harness.wait_until(lambda: operator.status()["nodes"][0]["state"] == "removed", 10, "the node is removed", 0.1)
    status = operator.status()
    require(all({2, 3, 4} == {r["node"] for r in s["replicas"]} for s in status["shards"]),
            "the other nodes hold every shard")
    require(status["wrong"] == [], f"status reports no problem: {status['wrong']}")
    operator.refused(UNAVAILABLE, "was removed already", "remove", "1")
    shown = operator.run("status").stdout
    require(max(map(len, shown.splitlines())) <= 100, f"the output has at most 100 columns: {shown}")
    print(shown)


def foreign(binary, directory, cluster):
    """A node with the data of another cluster cannot join."""
    os.mkdir(directory + "/foreign")
    port = free_ports(1)[0]
    alone = Node(binary, directory + "/foreign", 1, port).started()
    require(alone.terminate() == 0, "SIGTERM ends the node")
    command = [binary, "node", "--data", alone.data, "--listen", f"127.0.0.1:{port}"]
    done = harness.run([*command, "--cluster", cluster.list, "--id", "1"], 20)
    require(done.returncode == CONFIGURATION and "--cluster differs from the list" in done.stderr, done.stderr)
    done = harness.run([*command, "--join", f"127.0.0.1:{cluster.nodes[1].port}"], 20)
    require(done.returncode == CONFIGURATION and "belongs to cluster" in done.stderr, done.stderr)


def test_no_operation_loses_an_acknowledged_write(binary, directory, request):
    cluster = harness.Cluster(binary, directory, shards=SHARDS)
    for node in cluster.nodes[:2]:
        node.start()
    operator = Operator(binary, cluster.nodes[1].port)
    harness.wait_until(lambda: harness.listens(operator.port), 10, "a node listens")
    waiting = operator.run("init", "--wait", "300ms")
    require(waiting.returncode == UNAVAILABLE and "waits for n3" in waiting.stderr,
            f"init waits for n3: {waiting.stderr}")
    cluster.nodes[2].start()
    made = operator.json("init", "--wait", "30s")
    require((made["nodes"], made["shards"], made["copies"]) == (3, SHARDS, 3),
            f"the cluster has the requested shape: {made}")
    cluster.wait_for_version()
    writers = [Writer(i, [n.port for n in cluster.nodes[1:]]) for i in range(4)]
    for writer in writers:
        writer.start()
        request.addfinalizer(writer.stop)
    begun = time.monotonic()

    def step(name, fn, *args):
        print(name, flush=True)
        before = time.monotonic()
        answer = fn(*args)
        print(f"  {time.monotonic() - before:.1f} s", flush=True)
        return answer

    step("refused", refusals, operator)
    step("split and transfer", split_and_transfer, operator)
    step("kill -9", crash, cluster, operator)
    fourth = step("join", join, binary, directory, cluster, operator)
    step("race", race, operator, Operator(binary, fourth.port))
    step("replace", replace, cluster, operator, fourth)
    step("foreign", foreign, binary, directory, cluster)
    for writer in writers:
        writer.ending = True
    for writer in writers:
        writer.join(30)
        require(not writer.is_alive(), "a writer thread ends")
        if writer.crash:
            raise writer.crash
    acknowledged = [a for w in writers for a in w.acknowledged]
    require(len(acknowledged) > 100, f"writes continue throughout: {len(acknowledged)}")
    for node in (*cluster.nodes[1:], fourth):
        read_back(node, acknowledged)
    print(
        f"{len(acknowledged)} writes acknowledged in {time.monotonic() - begun:.1f} s and read back from every node, "
        f"{sum(w.unknown for w in writers)} of unknown outcome, {sum(w.refused for w in writers)} refused"
    )
    for node in (*cluster.nodes[1:], fourth):
        require(node.terminate() == 0, f"SIGTERM ends node {node.id}: {node.output()}")
