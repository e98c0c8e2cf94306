"""Tests that nothing is readable between nodes, with a recording proxy before each of them."""
import contextlib
import ctypes
import hashlib
import os
import socket
import struct
import threading

import pytest

import harness
from harness import Node, wait_until

GREETING_BYTES = 64
OWN_PROCESSOR = {"x86_64": 1, "aarch64": 2}.get(os.uname().machine, 3)  # see core/protocol/handshake.h
CONTROL, BULK, JOIN = 1, 2, 3
OK = b"+OK\r\n"


def with_checksum(fields):
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, (ctypes.c_char_p, ctypes.c_size_t)
    return fields + struct.pack("<Q", xxh3(fields, len(fields)))


def lowered(greeting):
    """The same greeting, but with peer version 5 as the lowest, which the other side would accept."""
    return with_checksum(greeting[:6] + struct.pack("<H", 5) + greeting[8:56])


def receive(connection, size):
    data = b""
    while len(data) < size and (more := connection.recv(size - len(data))):
        data += more
    return data


class Proxy:
    """Passes connections on to a port, and records each direction of each. `change` gets the two greetings."""

    def __init__(self, target, change=lambda greeting: greeting):
        self.target, self.change = target, change
        self.sent, self.answered = [], []
        self.listener = socket.create_server((harness.LOOPBACK, 0))
        self.address = f"{harness.LOOPBACK}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)  # ends accept(); the relays end with their nodes
        self.listener.close()

    def accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            try:
                far = socket.create_connection((harness.LOOPBACK, self.target))
            except OSError:
                near.close()
                continue
            for source, sink, records in (near, far, self.sent), (far, near, self.answered):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                records.append(record := bytearray())
                threading.Thread(target=self.relay, args=(source, sink, record), daemon=True).start()

    def relay(self, source, sink, record):
        with contextlib.suppress(OSError):
            data = receive(source, GREETING_BYTES)
            data = self.change(data) if len(data) == GREETING_BYTES else data
            while data:
                record += data
                sink.sendall(data)
                data = source.recv(1 << 16)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def start_proxy():
    with contextlib.ExitStack() as stack:
        yield lambda port, **options: stack.enter_context(contextlib.closing(Proxy(port, **options)))


def behind_proxies(binary, start_proxy, count, flags=(), **options):
    ports = harness.free_ports(count)
    proxies = [start_proxy(port, **options) for port in ports]
    members = ",".join(f"{id}={proxy.address}" for id, proxy in enumerate(proxies, 1))
    directory = harness.temporary_directory()
    nodes = [Node(binary, directory, id, port, members, flags=["--shards", "1", *flags], listen=True)
             for id, port in enumerate(ports, 1)]
    for node in nodes:
        node.start()
    return nodes, proxies


def write_at_once(node, *command):
    """Tries from the node's first moment on."""

    def is_written():
        with contextlib.suppress(OSError, harness.Closed), contextlib.closing(node.connect(20)) as connection:
            return connection.ask(*command) == OK
        return False

    wait_until(is_written, 60, f"node {node.id} executes {command[0]}", interval=0.001)


def require_unreadable(proxies, secrets):
    for record in (bytes(record) for proxy in proxies for record in proxy.sent + proxy.answered):
        for name, secret in secrets.items():
            assert secret not in record, f"{name} is readable between nodes"


def test_entries_snapshots_and_joins_are_unreadable(binary, start_proxy):
    nodes, proxies = behind_proxies(binary, start_proxy, 3, ["--checkpoint", "1"])
    value, password = os.urandom(16).hex().encode(), b"a password of the user"
    digest = hashlib.sha256(password).digest()
    secrets = {"a value": value, "a key": b"name-of-a-key", "a password": password, "its hash": digest,
               "its hash as text": digest.hex().encode(), "the shard map": proxies[0].address.encode()}
    for node in nodes:
        write_at_once(node, "SET", f"name-of-a-key:{node.id}", value)
    for node in nodes:
        client = node.connect(60)
        write_at_once(node, "ACL", "SETUSER", f"app{node.id}", "on", b">" + password)
        assert client.ask("MSET", "long", value + os.urandom(1 << 20), "short", value) == OK, "MSET succeeds"
        assert harness.bulk(client.ask("GET", "long")).startswith(value), "a long value comes back"
    for node in nodes:
        assert node.connect(60).ask("SAVE") == OK, "each node has a checkpoint"

    port = harness.free_ports(1)[0]
    proxies.append(start_proxy(port))
    fourth = Node(binary, harness.temporary_directory(), 4, port, join=proxies[0].address,
                  flags=["--advertise", proxies[3].address]).started(60)
    wait_until(lambda: harness.run([binary, "cluster", "copies", "4", "--node", nodes[0].address]).returncode == 0, 60,
               "the cluster wants a fourth replica", interval=0.2)
    wait_until(lambda: harness.FIRST_SHARD in fourth.groups() and harness.replicas_agree([*nodes, fourth]), 120,
               "the new node has the data")

    sizes = {purpose: 0 for purpose in (CONTROL, BULK, JOIN)}
    for record in (record for proxy in proxies for record in proxy.sent if len(record) > GREETING_BYTES):
        sizes[record[GREETING_BYTES]] += len(record)
    assert min(sizes[CONTROL], sizes[BULK]) > 1 << 20 and sizes[JOIN] > 0, (
        f"entries, a snapshot and a join have passed the proxies: {sizes}")
    require_unreadable(proxies, secrets)


def answer_to_greeting(node, lowest, highest, processor):
    with socket.create_connection((harness.LOOPBACK, node.port), timeout=20) as connection:
        versions = struct.pack("<HHBB4x", lowest, highest, 1, processor)
        connection.sendall(with_checksum(b"\xd7mneme" + versions + os.urandom(32) + bytes(8)))
        head = receive(connection, GREETING_BYTES)
        is_refusal = head[6:8] == bytes(2)
        return head + receive(connection, 1024) if is_refusal else head


def test_a_node_that_cannot_encrypt_is_refused(start_node):
    node = start_node()
    assert b"stop all nodes" in answer_to_greeting(node, 5, 5, 0), "release bb8e799 is refused, and told what to do"
    assert answer_to_greeting(node, 5, 6, OWN_PROCESSOR)[6:10] == struct.pack("<HH", 6, 6), (
        "release d3d1687 gets a greeting")


def test_a_changed_greeting_fails_the_proofs(binary, start_proxy):
    nodes, proxies = behind_proxies(binary, start_proxy, 2, change=lowered)
    for proxy in proxies:
        wait_until(lambda: sum(b"another cluster secret" in answer for answer in list(proxy.answered)) >= 3, 60,
                   "the proofs fail, also when the nodes try again")
    hello_bytes = 104
    assert all(len(record) <= GREETING_BYTES + hello_bytes for proxy in proxies for record in proxy.sent), (
        "no frame is sent")
    for node in nodes:
        assert node.connect().ask("SET", "key", "value") != OK, "the nodes have founded no cluster"
