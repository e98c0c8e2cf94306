"""Tests that the password belongs to the cluster: changes, restarts and a lock-out.

usage: cluster_password.py MNEME

tests/released/data.py tests how a cluster of version 5 takes over the passwords of its nodes.
"""

import harness
from harness import Cluster, Node, bulk, require, wait_until
from support.logins import OK, PATIENCE, accepted, logged_in, require_only, restart, status


def changes_hold_everywhere(binary):
    cluster = Cluster(binary).start()
    nodes = first, second, third = cluster.nodes
    anonymous = second.connect(PATIENCE)
    admin = first.connect(PATIENCE)
    require(admin.ask("CONFIG", "SET", "requirepass", "one") == OK, "the password is set")
    require_only(nodes, "one", [""])
    require(anonymous.ask("DBSIZE").startswith(b"-NOAUTH"), "a client of another node must log in, too")
    require(admin.ask("DBSIZE") == b":0\r\n", "the client that has set it stays")
    shown = logged_in(second, "one").ask("CONFIG", "GET", "requirepass")
    require(b"(hidden)" in shown, f"no node says that there is no password: {shown}")
    require(admin.ask("CONFIG", "SET", "requirepass", "(hidden)").startswith(b"-ERR"), "that word is no password")

    cluster.kill()
    for node in nodes:
        restart(node, "one")
    require(logged_in(third, "one").ask("ACL", "SETUSER", "default", "resetpass", ">two") == OK, "it is replaced")
    require_only(nodes, "two", ["", "one"])
    restart(first, "one")
    require_only(nodes, "two", ["", "one"])
    code, text = status(binary, second, "two")
    require(code == 1 and "the password in the flags of n1, n2, n3 is not the cluster's" in text, text)
    for node in nodes:
        restart(node, "two")
        require_only([node], "two", [""])
    wait_until(lambda: status(binary, first, "two")[0] == 0, PATIENCE, "the status is clean with the new flags")

    joiner = Node(binary, cluster.directory, 4, join=first.address).listening(PATIENCE)
    require_only([joiner], "two", [""])
    joiner.kill()

    cluster.kill()
    restart(first, "rescue", "--unlock-default")
    require(bulk(logged_in(first, "rescue").ask("MNEME.STATUS")), "the files let the operator in without a quorum")
    restart(second, "two")
    admin = logged_in(first, "rescue")
    wait_until(lambda: admin.ask("CONFIG", "SET", "requirepass", "three") == OK, PATIENCE, "a new password is set")
    require_only([second], "three", ["", "two", "rescue"])


def a_flag_seeds_the_cluster(binary):
    cluster = Cluster(binary).start()
    restart(cluster.nodes[0], "one")
    require_only(cluster.nodes[:1], "one", [""])
    wait_until(lambda: not any(accepted(node, "") for node in cluster.nodes), PATIENCE, "all nodes need it")
    require_only(cluster.nodes, "one", [""])


def test(binary, _):
    for part in changes_hold_everywhere, a_flag_seeds_the_cluster:
        since = harness.mark()
        part(binary)
        harness.clean_up(since)


if __name__ == "__main__":
    harness.main(test, 180)
