"""Three real nodes, and the means to make one of them sick. The caller must be in its own namespaces.

    with Ward(binary, directory) as ward:
        sick = ward.busiest_leader()
        with hung_syncs(ward, sick):
            seconds = ward.seconds_until_service(ward.others(sick))

Each node has a network namespace and a tmpfs of its own. Each sickness is a context manager, which yields the nodes
that are healthy meanwhile. strace delays system calls, which io_uring does not make. So a filter forbids io_uring,
as Docker's does; frozen_disk.py covers it.
"""

import contextlib
import errno
import http.client
import itertools
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from harness import Closed, Cluster, Node, require, wait_until
from support import namespace

PORT, ADMIN_PORT = 6399, 6398
BRIDGE = "10.77.0.254"  # the address of the test itself; see namespace.Host
PATIENCE = 60  # seconds for anything that a sound cluster does within a few
OK = b"+OK\r\n"
KEYS = [f"probe{n}" for n in range(32)]  # on all shards
_host_numbers = itertools.count(101)


def build_forbid():
    """Returns a program that takes the name of a system call, and then a command that must do without it."""
    forbid = f"{harness.temporary_directory()}/forbid"
    subprocess.run(["gcc", Path(__file__).parents[2] / "guest/tools/forbid.c", "-lseccomp", "-o", forbid], check=True)
    return forbid


class Patient(Node):
    def __init__(self, binary, directory, number, *place, hosts, flags_of, **options):
        self.host = hosts[number - 1]
        self.disk = os.path.join(directory, f"disk{number}")
        super().__init__(binary, self.disk, number, *place, **options)
        self.command += ["--no-auth", "--admin", f"{self.ip}:{ADMIN_PORT}", *flags_of(number)]
        self.log = os.path.join(directory, f"n{number}.log")

    def ask(self, *words, seconds=PATIENCE):
        """The reply; empty if there is none in time."""
        try:
            connection = self.connect(seconds)
            with connection.socket:
                return connection.ask(*words)
        except (OSError, Closed):
            return b""

    def serves(self, seconds=0.5):
        """Whether all shards take a write and answer a read, each within so many seconds."""
        pairs = [word for key in KEYS for word in (key, "x")]
        return self.ask("MSET", *pairs, seconds=seconds) == OK and self.ask("MGET", *KEYS, seconds=seconds)[:1] == b"*"

    def readiness(self):
        """The body of /readyz, which begins with 'ready' or with the obstacle; empty: no answer within two seconds."""
        connection = http.client.HTTPConnection(self.host.address, ADMIN_PORT, timeout=2)
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().read().decode()
        except OSError:
            return ""
        finally:
            connection.close()

    def is_ready(self):
        return self.readiness().startswith("ready")

    def led_groups(self):
        return [group for group, state in self.groups().items() if state["role"] == "leader"]


class Ward(Cluster):
    """`flags_of(number)`: further flags of that node. `wrapper`: a command that runs each node."""

    def __init__(self, binary, directory, flags_of=lambda number: (), disk_bytes=128 << 20, wrapper=(), shards=4):
        self.disk_bytes = disk_bytes
        wrapper = [*wrapper, build_forbid(), "io_uring_setup"]
        hosts = [namespace.Host(next(_host_numbers)) for _ in range(3)]
        super().__init__(binary, directory, shards=shards, balance=True,
                         addresses=[(host.address, PORT) for host in hosts],
                         wrapper=lambda number: [*hosts[number - 1].wrapper, *wrapper],
                         make_node=Patient, hosts=hosts, flags_of=flags_of)

    def __enter__(self):
        with contextlib.ExitStack() as undo:
            for node in self.nodes:
                os.mkdir(node.disk)
                namespace.small_disk(node.disk, self.disk_bytes)
                undo.callback(subprocess.run, ["umount", "--lazy", node.disk], check=True)
            undo.callback(self.kill)
            self.start(seconds=PATIENCE)
            self.wait_until_healthy()
            self._undo = undo.pop_all()
        return self

    def __exit__(self, *_):
        self._undo.close()

    def others(self, node):
        return [other for other in self.nodes if other is not node]

    def busiest_leader(self):
        """The node that leads most shards."""
        return max(self.nodes, key=lambda node: sum(group >= harness.FIRST_SHARD for group in node.led_groups()))

    def wait_until_healthy(self):
        def is_healthy():
            self.require_alive()
            return all(node.is_ready() and node.serves(PATIENCE) for node in self.nodes)

        wait_until(is_healthy, PATIENCE, "all nodes are ready and serve")

    def seconds_until_service(self, nodes):
        """From now until each of the nodes has served all shards."""
        began = time.monotonic()

        def seconds_of(node):
            # The patience grows, because a busy machine may never answer within half a second.
            wait_until(lambda: node.serves(max(0.5, (time.monotonic() - began) / 10)), PATIENCE, f"n{node.id} serves")
            return time.monotonic() - began

        with ThreadPoolExecutor() as pool:
            return max(pool.map(seconds_of, nodes))


def why_strace_fails():
    """None if strace can delay the system calls of a running process."""
    if not shutil.which("strace"):
        return "strace is not installed"
    if harness.run(["strace", "-o", os.devnull, "true"]).returncode != 0:
        return "strace is not permitted to trace processes here"
    return None


@contextlib.contextmanager
def _delayed(ward, node, calls, delay):
    def is_traced(thread):
        with open(f"/proc/{node.process.pid}/task/{thread}/status") as status:
            return "TracerPid:\t0\n" not in status.read()

    strace = harness.start(["strace", "-f", "-o", os.devnull, "-e", f"trace={calls}",
                            "-e", f"inject={calls}:delay_enter={delay}", "-p", str(node.process.pid)],
                           os.path.join(ward.directory, "strace.log"))
    try:
        wait_until(lambda: is_traced(node.process.pid), PATIENCE, "strace has attached")
        yield ward.others(node)
    finally:
        strace.kill()  # the kernel lets the delayed calls go on
        strace.wait()


def hung_syncs(ward, node):
    return _delayed(ward, node, "fdatasync,fsync", "3600s")


def hung_reads(ward, node):
    return _delayed(ward, node, "pread64,preadv2", "3600s")


def slow_disk(ward, node):
    return _delayed(ward, node, "fdatasync,fsync", "400ms")


@contextlib.contextmanager
def full_disk(ward, node):
    """Keeps the disk full: also takes the room that the node frees.

    Shrinks the file system first, so that little memory is needed to fill it."""
    def resize(size):
        return harness.run(["mount", "-t", "tmpfs", "-o", f"remount,size={size}", "--options-mode", "ignore", "tmpfs",
                            node.disk]).returncode == 0

    def fill(ballast):
        while (free := shutil.disk_usage(node.disk).free) > 0:
            try:
                os.posix_fallocate(ballast.fileno(), ballast.seek(0, os.SEEK_END), free)
            except OSError as error:  # the node may have taken some of the room meanwhile
                if error.errno != errno.ENOSPC:
                    raise

    def keep_full(ballast):
        while not is_over.wait(0.05):
            fill(ballast)

    is_over = threading.Event()
    wait_until(lambda: resize(shutil.disk_usage(node.disk).used + (8 << 20)), PATIENCE, "the disk can be shrunk")
    try:
        with tempfile.TemporaryFile(dir=node.disk) as ballast, ThreadPoolExecutor(1) as pool:
            fill(ballast)
            filling = pool.submit(keep_full, ballast)
            try:
                yield ward.others(node)
            finally:
                is_over.set()
            filling.result()
    finally:
        require(resize(ward.disk_bytes), "the disk gets its size back")


@contextlib.contextmanager
def one_way(ward, node):
    """Drops the packets from the node to the next one. All nodes count as healthy."""
    deaf = ward.nodes[node.id % len(ward.nodes)]
    deaf.host.drop(f"ip saddr {node.host.address}")
    try:
        yield ward.nodes
    finally:
        deaf.host.drop()


@contextlib.contextmanager
def starved(ward, node):
    """The process runs for 10 ms of every 700."""
    over = threading.Event()

    def throttle():
        while not over.wait(0.01):
            node.process.send_signal(signal.SIGSTOP)
            over.wait(0.69)
            node.process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=throttle, daemon=True)
    thread.start()
    try:
        yield ward.others(node)
    finally:
        over.set()
        thread.join()


SICKNESSES = [hung_syncs, hung_reads, slow_disk, full_disk, one_way, starved]
