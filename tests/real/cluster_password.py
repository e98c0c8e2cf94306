"""Tests that the password belongs to the cluster: changes, restarts and a lock-out.

tests/released/data.py tests how a cluster of version 5 takes over the passwords of its nodes.
"""

import pytest

from harness import Node, wait_until
from support.logins import OK, PATIENCE, accepted, logged_in, require_only, restart, status

pytestmark = pytest.mark.usefixtures("small_segments")


def test_a_changed_password_holds_on_all_nodes_and_through_restarts(binary, start_cluster):
    cluster = start_cluster()
    nodes = first, second, third = cluster.nodes
    anonymous = second.connect(PATIENCE)
    admin = first.connect(PATIENCE)
    assert admin.ask("CONFIG", "SET", "requirepass", "one") == OK, "the password is set"
    require_only(nodes, "one", [""])
    assert anonymous.ask("DBSIZE").startswith(b"-NOAUTH"), "a client of another node must log in, too"
    assert admin.ask("DBSIZE") == b":0\r\n", "the client that has set it stays"
    shown = logged_in(second, "one").ask("CONFIG", "GET", "requirepass")
    assert b"(hidden)" in shown, f"no node says that there is no password: {shown}"
    assert admin.ask("CONFIG", "SET", "requirepass", "(hidden)").startswith(b"-ERR"), "that word is no password"

    cluster.kill()
    for node in nodes:
        restart(node, "one")
    assert logged_in(third, "one").ask("ACL", "SETUSER", "default", "resetpass", ">two") == OK, "it is replaced"
    require_only(nodes, "two", ["", "one"])
    restart(first, "one")
    require_only(nodes, "two", ["", "one"])
    code, text = status(binary, second, "two")
    assert code == 1 and "the password in the flags of n1, n2, n3 is not the cluster's" in text, text
    for node in nodes:
        restart(node, "two")
        require_only([node], "two", [""])
    wait_until(lambda: status(binary, first, "two")[0] == 0, PATIENCE, "the status is clean with the new flags", 0.1)

    joiner = Node(binary, cluster.directory, 4, join=first.address).listening(PATIENCE)
    require_only([joiner], "two", [""])
    joiner.kill()

    cluster.kill()
    restart(first, "rescue", "--unlock-default")
    assert logged_in(first, "rescue").call("MNEME.STATUS"), "the files let the operator in without a quorum"
    restart(second, "two")
    admin = logged_in(first, "rescue")
    wait_until(lambda: admin.ask("CONFIG", "SET", "requirepass", "three") == OK, PATIENCE, "a new password is set")
    require_only([second], "three", ["", "two", "rescue"])


def test_the_flag_of_one_node_gives_the_cluster_its_first_password(start_cluster):
    cluster = start_cluster()
    restart(cluster.nodes[0], "one")
    require_only(cluster.nodes[:1], "one", [""])
    wait_until(lambda: not any(accepted(node, "") for node in cluster.nodes), PATIENCE, "all nodes need it")
    require_only(cluster.nodes, "one", [""])
