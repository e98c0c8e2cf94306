"""Tests that the password belongs to the cluster: changes, restarts, a lock-out, and upgrades under load.

usage: cluster_password.py MNEME [--old BINARY]

BINARY is a release of cluster version 5, in which each node has its own password. Without it,
`mneme node --cluster-version` plays that release.
"""

import threading

import harness
from harness import CLUSTER_VERSION, Closed, Cluster, Node, bulk, require, wait_until

PATIENCE = 60
OK = b"+OK\r\n"


def logged_in(node, password):
    connection = node.connect(PATIENCE)
    reply = wait_until(lambda: (reply := connection.ask("AUTH", password))[:8] != b"-LOADING" and reply, PATIENCE,
                       f"node {node.id} knows the users")
    return connection if reply == OK else None


def accepted(node, *passwords):
    """Those of the passwords with which a client can read. "" stands for a client that gives none."""
    def can_read(password):
        connection = logged_in(node, password) if password else node.connect(PATIENCE)
        return connection and wait_until(lambda: (reply := connection.ask("DBSIZE"))[:3] not in (b"-LO", b"-CL")
                                         and reply, PATIENCE, f"node {node.id} serves").startswith(b":")

    return {password for password in passwords if can_read(password)}


def require_only(nodes, password, others):
    for node in nodes:
        found = accepted(node, password, *others)
        require(found == {password}, f"node {node.id} accepts only '{password}', not {found}")


def status(binary, node, password):
    done = harness.run([binary, "cluster", "status", "--node", node.address],
                       env=harness.surroundings({"MNEME_PASSWORD": password}))
    return done.returncode, " ".join(done.stdout.split())


def restart(node, password, *flags):
    if node.alive():
        node.terminate()
    node.environment["MNEME_REQUIREPASS"] = password
    command = node.command
    node.command = [*command, *flags]
    node.listening(PATIENCE)
    node.command = command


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


class Counter(threading.Thread):
    """Increments a key through one node, and logs in again after each restart."""

    def __init__(self, node, password):
        super().__init__(daemon=True)
        self.node, self.password = node, password
        self.acknowledged = self.sent = 0
        self.refusals = []
        self.goes_on = True
        self.start()

    def run(self):
        while self.goes_on:
            try:
                connection = logged_in(self.node, self.password) if self.password else self.node.connect(PATIENCE)
                if not connection:
                    self.refusals.append("the login")
                while connection and self.goes_on:
                    self.sent += 1
                    reply = connection.ask("INCR", f"count{self.node.id}")
                    self.acknowledged += reply.startswith(b":")
                    if reply.startswith((b"-NOAUTH", b"-NOPERM")):
                        self.refusals.append(reply)
            except (OSError, Closed):
                threading.Event().wait(0.02)

    def advance(self):
        goal = self.acknowledged + 20
        wait_until(lambda: self.acknowledged >= goal, PATIENCE, f"the client of node {self.node.id} goes on")


def upgraded(binary, old, passwords):
    """Upgrades a cluster node by node. No client of any node may be refused, or lose a write."""
    cluster = Cluster(binary)
    for node, password in zip(cluster.nodes, passwords):
        node.command[0] = old or binary
        restart(node, password, *([] if old else ["--cluster-version", "5"]))
    counters = [Counter(node, password) for node, password in zip(cluster.nodes, passwords)]
    for node, password in zip(cluster.nodes, passwords):
        for counter in counters:
            counter.advance()
        if node.id == 2:
            reply = logged_in(cluster.nodes[0], passwords[0]).ask("CONFIG", "SET", "requirepass", "early")
            require(b"needs cluster version" in reply, f"no password is set for one node alone: {reply}")
        node.command[0] = binary
        restart(node, password)
    for counter in counters:
        connection = logged_in(counter.node, counter.password)
        wait_until(lambda: b"\ncluster_version:%d" % CLUSTER_VERSION in connection.ask("INFO", "consensus"), PATIENCE,
                   "the version rises")
        counter.advance()
    return cluster, counters


def judge(counters):
    for counter in counters:
        counter.advance()
        counter.goes_on = False
        counter.join()
        require(not counter.refusals, f"node {counter.node.id} has refused {counter.refusals[:3]}")
        count = int(bulk(logged_in(counter.node, counter.password).ask("GET", f"count{counter.node.id}")))
        require(counter.acknowledged <= count <= counter.sent, f"{counter.acknowledged} writes have given {count}")


def upgrade_with_one_password(binary, old):
    cluster, counters = upgraded(binary, old, ["same"] * 3)
    wait_until(lambda: status(binary, cluster.nodes[0], "same")[0] == 0, PATIENCE, "the cluster has the password")
    judge(counters)
    restart(cluster.nodes[2], None)
    require_only(cluster.nodes, "same", [""])


def upgrade_with_several_passwords(binary, old):
    cluster, counters = upgraded(binary, old, ["a", "a", "b"])
    judge(counters)
    code, text = status(binary, cluster.nodes[0], "a")
    require(code == 1 and "each node still has its own password" in text, text)
    require_only(cluster.nodes[:2], "a", ["", "b"])
    require_only(cluster.nodes[2:], "b", ["", "a"])
    require(logged_in(cluster.nodes[0], "a").ask("CONFIG", "SET", "requirepass", "c") == OK, "the operator decides")
    require_only(cluster.nodes, "c", ["", "a", "b"])


def test(binary, arguments):
    old = arguments[1] if arguments[:1] == ["--old"] else None
    for part in (changes_hold_everywhere, a_flag_seeds_the_cluster,
                 lambda binary: upgrade_with_one_password(binary, old),
                 lambda binary: upgrade_with_several_passwords(binary, old)):
        since = harness.mark()
        part(binary)
        harness.clean_up(since)


harness.main(test, 180)
