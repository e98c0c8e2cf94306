"""Tests the cluster secret: a connection without it learns nothing and changes nothing, and a node with it can join.

Also tests how a secret is created, the errors if it is missing or wrong, and its replacement while the cluster serves
clients. core/protocol/handshake.h describes the messages.
"""

import hashlib
import hmac
import os
import socket
import stat
import struct
import subprocess
import time

import pytest

import harness
from harness import Cluster, Connection, Node, require
from support.cluster_operator import Operator
from support.exit_codes import USAGE, refused

GREETING, HELLO = 64, 104
MAGIC = b"\xd7mneme"
# The first message of a node with peer version 2, with a valid checksum.
OLD_HELLO = bytes.fromhex(
    "d76d6e656d6501000200010000000000000000000000000002000000000000004d00000000000000"
    "0100000000000000000000000000000096c7e0c1c4dad19b"
)


def make_secret(binary, directory, name):
    path = os.path.join(directory, name)
    with open(path, "w") as f:
        done = subprocess.run([binary, "cluster", "secret"], stdout=f, timeout=10)
    require(done.returncode == 0, f"mneme cluster secret ends with {done.returncode}")
    return path


def read(path):
    with open(path) as f:
        return f.read()


@pytest.fixture(scope="module")
def cluster(binary):
    directory = harness.temporary_directory()
    secret = make_secret(binary, directory, "secret")
    cluster = Cluster(binary, directory, flags=["--secret-file", secret])
    cluster.secret = secret
    yield cluster.start()
    for node in cluster.nodes:
        require(node.terminate() == 0, "SIGTERM ends the node")


@pytest.fixture
def operator(binary, cluster):
    return Operator(binary, cluster.nodes[1].port)


def test_secrets_are_created_and_checked(binary, directory):
    first, second = (read(make_secret(binary, directory, name)) for name in ("one", "two"))
    require(len(first) == 65 and first != second, f"each secret is new and has 256 bits: {first!r} {second!r}")
    require(stat.S_IMODE(os.stat(directory + "/one").st_mode) == 0o600,
            "only the owner can access the file of a secret")

    node = [binary, "node", "--data", directory + "/never"]
    bare = {"MNEME_SECRET": None}
    three = ["--id", "1", "--cluster", "1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3"]
    refused(node + three, USAGE, "mneme cluster secret > FILE", environment=bare)
    refused(node + ["--join", "127.0.0.1:4"], USAGE, "mneme cluster secret > FILE", environment=bare)
    for name, text, word in (
        ("short", "abc\n", "3 characters"),
        ("empty", "", "has no secret"),
        ("blank", "\n", "has no secret"),
        ("three", first * 3, "has 3 secrets"),
    ):
        with open(f"{directory}/{name}", "w") as f:
            f.write(text)
        refused(node + three + ["--secret-file", f"{directory}/{name}"], 78, name, word)
    for mode, warned in ((0o644, True), (0o600, False)):
        os.chmod(directory + "/short", mode)
        done = harness.run(node + three + ["--secret-file", directory + "/short"])
        require(("chmod 600" in done.stderr) == warned,
                f"only a file that everybody can read causes a warning: {done.stderr!r}")
    refused(node + three + ["--secret-file", directory + "/missing"], 78, "missing")
    refused(node + three, 78, "MNEME_SECRET", "3 characters", environment={"MNEME_SECRET": "abc"})
    require(not os.path.exists(directory + "/never"), "no data directory is left behind")


def overheard_greeting(binary, directory):
    """Returns the greeting of a node that tries to join here, because Python has no XXH3 for its checksum."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(10)
        port = listener.getsockname()[1]
        node = Node(binary, directory, 9, join=f"127.0.0.1:{port}")
        node.start()
        connection, _ = listener.accept()
        greeting = connection.recv(GREETING, socket.MSG_WAITALL)
        connection.close()
        node.kill()
    require(len(greeting) == GREETING and greeting.startswith(MAGIC), f"a greeting is {GREETING} bytes: {greeting!r}")
    return greeting


def said_to(port, *parts, wait_for=None):
    """Sends the parts, each after the node's reply to the previous one. Returns these replies, and all later bytes."""
    answers = []
    with socket.create_connection(("127.0.0.1", port), timeout=10) as s:
        for nth, part in enumerate(parts):
            s.sendall(part)
            if nth < len(parts) - 1:
                answers.append(s.recv(GREETING, socket.MSG_WAITALL))
        rest = b""
        try:
            while got := s.recv(4096):
                rest += got
        except ConnectionResetError:
            pass
    return answers, rest


def heartbeat(group, sender, receiver, term):
    """Returns a frame with a Raft heartbeat of this term (core/raft/codec.h), with guessed authentication codes."""
    body = struct.pack("<QI", group, 0)
    body += struct.pack("<BBBBQQQ", 1, 7, 0, 0, sender, receiver, term) + struct.pack("<QQQQQQI", *[0] * 7)
    return struct.pack("<IBBH", len(body), 1, 0, 0) + os.urandom(24) + body


def terms(cluster):
    return {n.id: {g: int(told["term"]) for g, told in n.groups().items()} for n in cluster.nodes}


def test_a_stranger_learns_and_changes_nothing(binary, directory, cluster, operator):
    port = cluster.nodes[0].port
    greeting = overheard_greeting(binary, directory)
    cluster_id = struct.pack("<Q", int(operator.status()["cluster"], 16))
    nonces = set()
    for purpose in (1, 2, 3):
        for guess in (b"", b"guess", os.urandom(32)):
            fields = struct.pack("<QQQQQ", purpose, 0, 2 if purpose < 3 else 0, 1, 1 if purpose < 3 else 0)
            # A correct proof, except for the secret.
            proof = hmac.new(guess, b"mneme peer 3 connecting " + greeting + fields, hashlib.sha256).digest()
            hello = fields + proof * 2
            attack = b"".join(heartbeat(g, 2, 1, (1 << 48) - 2) for g in (1, 2))
            (answer,), rest = said_to(port, greeting, hello + attack)
            require(answer[:10] == greeting[:10] and answer[10:16] == greeting[10:16],
                    f"the greeting begins with the versions: {answer}")
            require(answer[48:56] == bytes(8), f"the greeting contains only a nonce otherwise: {answer}")
            nonces.add(answer[16:48])
            require(b"another cluster secret" in rest, f"the refusal says that the secret is wrong: {rest!r}")
            require(rest[12:48] == bytes(36), f"the refusal does not identify the node: {rest!r}")
            require(cluster_id not in answer + rest, "the node does not reveal its cluster")
    require(len(nonces) == 9, "no two connections have the same nonce")

    _, rest = said_to(port, OLD_HELLO)
    require(b"you speak 1 to 2" in rest and rest[12:48] == bytes(36),
            f"the refusal tells an older node its versions: {rest!r}")
    _, rest = said_to(port, greeting + b"x")
    require(rest == b"", "the node closes if data follows the greeting too early")

    time.sleep(2.5)  # more than two election timeouts
    # Nodes may elect a leader at any time, but never in a term near that of the forged heartbeats.
    latest = max(term for groups in terms(cluster).values() for term in groups.values())
    require(latest < 1000, f"no node may take the term of a forged heartbeat, but one is in term {latest}")
    print(f"  {len(nonces)} connections without the secret learnt only nonces; the latest term is {latest}", flush=True)


def test_unfinished_handshakes_keep_no_node_out(cluster):
    """Many connections that begin a peer handshake and do not continue it do not prevent nodes from connecting."""
    victim = cluster.nodes[2]
    require(victim.terminate() == 0, "SIGTERM ends the node")
    sockets = []
    for node in cluster.nodes[:2]:
        for _ in range(300):
            s = socket.create_connection(("127.0.0.1", node.port))
            s.sendall(MAGIC)
            sockets.append(s)
    victim.started(10)
    connection = Connection(victim.port)
    require(connection.ask("SET", "crowd", "x") == b"+OK\r\n", "a node that starts meanwhile reaches the others")

    def is_closed(s):
        try:
            return s.recv(1, socket.MSG_DONTWAIT) == b""
        except BlockingIOError:
            return False

    harness.wait_until(lambda: all(map(is_closed, sockets)), 5.5,
                       "the nodes close all of these connections after their deadline of 5 s")
    for s in sockets:
        s.close()


def test_only_a_node_with_the_secret_joins(binary, directory, cluster, operator):
    wrong = make_secret(binary, directory, "wrong")
    join = f"127.0.0.1:{cluster.nodes[0].port}"
    stranger = Node(binary, directory, 4, join=join, flags=["--secret-file", wrong])
    stranger.start()
    harness.wait_until(lambda: "another cluster secret" in stranger.output(), 10,
                       "a joining node learns that its secret is wrong")
    time.sleep(1)
    require(len(operator.status()["nodes"]) == 3, "a node with a wrong secret does not join")
    stranger.kill()
    friend = Node(binary, directory, 5, join=join, flags=["--secret-file", cluster.secret]).started()
    harness.wait_until(lambda: [node["state"] for node in operator.status()["nodes"]] == ["up"] * 4, 20,
                       "a node with the right secret joins")
    require(friend.terminate() == 0, "SIGTERM ends the node")
    operator.json("remove", "4")


def test_no_node_joins_one_without_a_secret(binary, directory):
    """No node can join one that was started without a secret."""
    single = Node(binary, directory, 6)
    single.environment = {"MNEME_SECRET": None}
    single.started()
    other = Node(binary, directory, 7, join=f"127.0.0.1:{single.port}")
    other.start()
    harness.wait_until(lambda: "started without a cluster secret" in other.output(), 10,
                       "the joining node learns the reason")
    other.kill()
    require(single.terminate() == 0, "SIGTERM ends the node")


def test_the_secret_is_replaced_while_the_cluster_serves(binary, directory, cluster):
    """Replaces the secret: restarts all nodes one by one with both secrets, then all again with only the new one."""
    old = read(cluster.secret)
    new = read(make_secret(binary, directory, "new"))
    for text in (old + new, new):
        with open(cluster.secret, "w") as f:
            f.write(text)
        for node in cluster.nodes:
            require(node.terminate() == 0, "SIGTERM ends the node")
            node.started()
            connection = Connection(node.port, 10)
            require(connection.ask("INCR", "restarts") > b":0", "the cluster accepts writes during the replacement")
            harness.wait_until(
                lambda: [told["leader"] != "0" for told in node.groups().values()] == [True, True], 10,
                "its groups have leaders"
            )
    require(Connection(cluster.nodes[0].port).ask("GET", "restarts") == b"$1\r\n6\r\n", "every INCR is counted")
