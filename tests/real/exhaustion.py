"""Tests that clients, supervisors and terminals cannot use up what a node needs: descriptors, memory, log output."""

import os
import signal
import socket
import struct
import subprocess
import time

import pytest

import harness
from harness import Cluster, Connection, Node, bulk, request, require

MIB = 1 << 20
FULL = b"-ERR max number of clients reached\r\n"


@pytest.fixture(scope="module", autouse=True)
def open_files(limit_open_files):
    limit_open_files(1500)


def limited(soft, hard):
    """Returns the first words of a command that run the rest with these limits for open files."""
    return ["prlimit", f"--nofile={soft}:{hard}"]


def rotate_segments(port):
    """Writes more than a log segment of 1 MiB holds, so that the node needs new files."""
    connection = Connection(port)
    for i in range(40):
        require(connection.ask("SET", "large", os.urandom(100_000)) == b"+OK\r\n", "a write succeeds")
    connection.close()


def test_idle_clients_leave_descriptors_for_files(binary, directory):
    """700 idle clients: the node refuses some of them, so that it can still open log files."""
    node = Node(binary, directory, flags=["--segment", "1"], wrapper=limited(256, 512)).started()
    writer = Connection(node.port)
    idle = [socket.create_connection(("127.0.0.1", node.port)) for _ in range(700)]
    idle[-1].settimeout(20)
    idle[-1].recv(1, socket.MSG_PEEK)  # the node refuses clients in the order of their arrival
    require(writer.ask("PING") == b"+PONG\r\n", "an earlier client is served")
    refused = 0
    for s in idle:
        s.setblocking(False)
        try:
            got = s.recv(100)
            require(got == FULL, f"a refused client gets the error of Redis, not {got!r}")
            refused += 1
        except BlockingIOError:
            pass
    require(refused > 150, f"clients beyond the limit are refused ({refused} of 700)")
    require(700 - refused > 256, f"the node raises its soft limit: {700 - refused} clients stay")
    for i in range(40):
        require(writer.ask("SET", "large", os.urandom(100_000)) == b"+OK\r\n", "the node accepts writes")
    require(node.alive(), f"the node is still running: {node.output()}")
    told = dict(line.split(":", 1) for line in bulk(writer.ask("INFO", "clients")).decode().split("\r\n") if ":" in line)
    require(int(told["connected_clients"]) == 701 - refused, f"INFO counts idle clients: {told}")
    require(int(told["maxclients"]) == 701 - refused, f"INFO shows the limit of clients: {told}")
    for s in idle:
        s.close()
    harness.wait_until(lambda: b"connected_clients:1\r\n" in writer.ask("INFO", "clients"), 10,
                       "the node has forgotten the closed connections")
    require(node.terminate() == 0, "SIGTERM ends the node")


def test_peers_connect_beyond_the_limit_of_clients(binary, directory):
    """Clients use all their connections. A node that restarts still reaches its peers."""
    cluster = Cluster(binary, directory, flags=["--max-clients", "20"]).start()
    back = next(n for n in cluster.nodes if n is not cluster.leader())
    back.kill()
    idle = [socket.create_connection(("127.0.0.1", n.port)) for n in cluster.nodes if n.alive() for _ in range(60)]
    time.sleep(0.2)
    back.start()
    harness.wait_until(lambda: back.groups().get(harness.FIRST_SHARD, {}).get("leader", "0") != "0", 20, "the node has a leader")
    for s in idle:
        s.close()
    cluster.kill()


def test_unfinished_requests_take_bounded_memory(binary, directory):
    """Unfinished requests take bounded memory in every protocol, and other clients are served."""
    node = Node(binary, directory).started()
    base = node.resident_kib()
    sexp = struct.pack(">I", 15 * MIB) + b"((Set (String k) (String "
    resp = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8000000\r\n"
    tiny = b"*65000\r\n"
    held = []
    worst = 0
    for i in range(60):
        s = socket.create_connection(("127.0.0.1", node.port), timeout=2)
        held.append(s)
        head, body = ((sexp, b"x" * (15 * MIB - 100)), (resp, b"x" * 7_999_000), (tiny, b"$0\r\n\r\n" * 64_000))[i % 3]
        try:
            s.sendall(head + body)
        except OSError:
            pass  # the node has closed the connection or stopped reading
        worst = max(worst, node.resident_kib() - base)
    require(worst < 420 * 1024, f"60 unfinished requests take at most 420 MiB, not {worst // 1024}")
    connection = Connection(node.port)
    require(connection.ask("SET", "a", "b" * 8_000_000) == b"+OK\r\n", "a large SET succeeds")
    for s in held:
        s.close()
    require(node.terminate() == 0, "SIGTERM ends the node")


def test_stray_signals_do_not_end_a_node(binary, directory):
    """A closed terminal (SIGHUP), a closed pipe and signals that control other servers do not end a node."""
    node = Node(binary, directory).started()
    for name in ("SIGHUP", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM"):
        node.process.send_signal(getattr(signal, name))
        time.sleep(0.05)
        require(node.alive(), f"{name} does not end the node")
        require(Connection(node.port).ask("PING") == b"+PONG\r\n", f"the node serves after {name}")
    require(node.terminate() == 0, "SIGTERM ends the node")


def chatter(port, lines):
    """Makes the node write many log lines: it logs a warning for each connection that sends HTTP."""
    for _ in range(lines):
        with socket.create_connection(("127.0.0.1", port)) as s:
            s.sendall(b"POST / HTTP/1.1\r\n\r\n")
            s.recv(10)


def test_a_blocked_log_does_not_stop_a_node(binary, directory):
    """A full pipe at stderr does not stop the node, which counts the log lines that it loses."""
    node = Node(binary, directory, flags=["--log", "debug"])
    open(node.log, "w").close()  # the node writes to the pipe instead
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    try:
        while True:
            os.write(writing, b"from an earlier process\n" * 40)
    except BlockingIOError:
        os.set_blocking(writing, True)
    node.process = harness.adopt(subprocess.Popen(node.command, stdin=subprocess.DEVNULL, stdout=writing, stderr=writing))
    os.close(writing)
    node.wait_ready()
    chatter(node.port, 100)
    connection = Connection(node.port, 3)
    require(connection.ask("SET", "a", "b") == b"+OK\r\n", "the node serves clients although its log output is blocked")
    os.set_blocking(reading, False)
    while True:
        try:
            os.read(reading, 1 << 20)
        except BlockingIOError:
            break
    chatter(node.port, 2)
    said = os.read(reading, 1 << 20).decode()
    require("lines were lost" in said, f"the log reports the number of lost lines: {said[:300]!r}")
    os.close(reading)
    chatter(node.port, 5)
    require(connection.ask("GET", "a") == b"$1\r\nb\r\n", "a closed pipe does not end the node")
    require(node.terminate() == 0, "SIGTERM ends the node")


def test_closed_output_does_not_damage_the_data(binary, directory):
    """A node without stdout and stderr discards its log lines, and never writes them into its data files."""
    node = Node(binary, directory, flags=["--segment", "1"])
    open(node.log, "w").close()
    node.process = harness.adopt(subprocess.Popen(["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", *node.command]))
    node.wait_ready()
    chatter(node.port, 200)
    rotate_segments(node.port)
    node.kill()
    node.started()
    require(len(bulk(Connection(node.port).ask("GET", "large"))) == 100_000, "the value is intact after a restart")
    require(node.terminate() == 0, "SIGTERM ends the node")


def test_the_default_memory_fits_the_machine(binary, directory):
    """Without --max-memory a node stays below half of the memory of the machine or container."""
    node = Node(binary, directory).started()
    info = bulk(Connection(node.port).ask("INFO", "memory")).decode()
    bound = int(next(line.split(":")[1] for line in info.splitlines() if line.startswith("maxmemory:")))
    with open("/proc/meminfo", encoding="utf-8") as meminfo:
        machine = int(meminfo.readline().split()[1]) * 1024  # MemTotal; a container may have less
    require(0 < bound < machine / 2, f"the default of --max-memory is {bound} bytes of {machine}")
    node.terminate()
    for limit in "--data", "--as":
        node = Node(binary, directory, wrapper=["prlimit", f"{limit}={1 << 30}"]).started()
        require(int(node.info("memory")["maxmemory"]) == min(bound, (1 << 30) // 100 * 45), f"it ignores {limit}")
        node.terminate()
