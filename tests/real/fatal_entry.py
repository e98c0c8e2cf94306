"""Tests a log entry that ends each node that applies it, following "Fatal entries" in docs/store/RECOVERY.md. The nodes
are told that they have 4 GiB, but may allocate far less, and a transaction holds more than that.
"""

import json
import re

import harness
from harness import Closed, Connection, wait_until
from support.exit_codes import USAGE

CAPPED = ["sh", "-c", f'ulimit -c 0 && ulimit -d {250 * 1024} && exec "$@"', "sh"]
COPIES = [f"{{b}}{i}" for i in range(40)]
COSTLY = [["MULTI"], ["SET", "{b}during", 1], *(["COPY", "{b}", key] for key in COPIES), ["DEL", *COPIES], ["EXEC"]]
HALTED = re.compile(r"halted: .* entry (\d+) of group (\d+) \(42 commands: set, copy, del\).* --skip (\d+:\d+)")


def halt_of(node):
    """Restarts the node if it has died, as a service manager does. Returns the match of HALTED in its readiness."""
    if not node.alive():
        node.start()
    return HALTED.match(node.info().get("not_ready_reason", ""))


def wedged_cluster(start_cluster, wrapper):
    """Returns a cluster with two shards, whose first one has the fatal entry. The key `before` is in that shard."""
    cluster = start_cluster("--max-memory", "4gb", shards=2, wrapper=wrapper)
    client = Connection(cluster.nodes[0].port, 60)
    assert client.call("CLUSTER", "KEYSLOT", "b") < 8192 < client.call("CLUSTER", "KEYSLOT", "a"), (
        "the keys are in different shards")
    writes = [("SET", "a", 1), ("SET", "{b}before", 1), ("SET", "{b}", bytes(8_000_000))]
    wait_until(lambda: set(client.ask_all(writes)) == {b"+OK\r\n"}, 60, "the keys are written", 0.5)
    try:
        Connection(cluster.nodes[0].port, 60).ask_all(COSTLY)
    except Closed:
        pass
    return cluster


def recover(binary, *words, code=0):
    done = harness.run([binary, "cluster", "recover", *words])
    assert done.returncode == code, f"recover {words}: exit code {done.returncode}: {done.stderr}"
    return done


def test_the_only_node_that_cannot_apply_an_entry_gets_beyond_it(start_cluster):
    cluster = wedged_cluster(start_cluster, lambda id: CAPPED if id == 3 else ())
    small, client = cluster.nodes[2], Connection(cluster.nodes[0].port, 60)

    def is_executed():
        """On a busy machine, an election can take the transaction's entry away."""
        reply = client.ask("EXISTS", "{b}during")
        if reply == b":0\r\n":
            client.ask_all(COSTLY)
        return reply == b":1\r\n"

    def has_passed():
        halt_of(small)
        with open(small.log, errors="replace") as log:
            return "its replica has got beyond" in log.read() and small.info().get("ready") == "1"

    wait_until(is_executed, 60, "the other nodes have executed the transaction", 0.5)
    wait_until(has_passed, 90, "the small node gets beyond the entry")
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "it has the state of the others")


def test_recover_skips_an_entry_that_no_node_can_apply(binary, start_cluster):
    cluster = wedged_cluster(start_cluster, lambda id: CAPPED)
    halt = wait_until(lambda: max((halt_of(node) for node in cluster.nodes), key=bool), 120, "a node names the entry")
    assert halt[3] == f"{halt[2]}:{halt[1]}" and halt[2] == "2", "the advice names the group and the index"

    def other_shard_serves():
        for node in cluster.nodes:
            halt_of(node)
        try:
            return Connection(cluster.nodes[0].port).ask("GET", "a") == b"$1\r\n1\r\n"
        except (OSError, Closed):
            return False

    wait_until(other_shard_serves, 60, "the other shard serves")
    for node in cluster.nodes:
        if node.alive():
            node.terminate()
    directories = [node.data for node in cluster.nodes]
    assert "no batch of a client" in recover(binary, *directories, "--skip", "1:1", "--dry-run", code=USAGE).stderr, (
        "only the batches of clients are skipped")
    recover(binary, *directories, "--skip", "2", code=USAGE)
    preview = json.loads(recover(binary, *directories, "--skip", halt[3], "--dry-run", "--json").stdout)
    assert [shard["state"] for shard in preview["shards"]] == ["skipped", "complete"], f"the dry run tells: {preview}"
    assert ([(each["command"], each["keys"]) for each in preview["dropped"]]
            == [("set", ["{b}during"]), *(("copy", ["{b}", key]) for key in COPIES), ("del", COPIES)]), str(preview)
    done = recover(binary, *directories, "--skip", halt[3])
    assert "acknowledged" in done.stderr, "the command warns"
    assert "drops 42 commands" in done.stdout and "{b}during" in done.stdout, f"it shows what it drops: {done}"
    cluster.start()
    replies = Connection(cluster.nodes[1].port).ask_all([("EXISTS", "a", "{b}before", "{b}"), ("EXISTS", "{b}during")])
    assert replies == [b":3\r\n", b":0\r\n"], f"only the fatal entry is missing: {replies}"
