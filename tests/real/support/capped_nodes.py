"""Nodes with `--max-memory 230mb` under `ulimit -d` of 512 MiB, and what a request costs them.

    nodes = CappedNodes(binary)
    nodes.load(["string"])                      # data of costly_commands.py
    cost = nodes.measure(request("GET", key("string")))
    nodes.restart()

Times are CPU seconds of the busiest node, so they do not depend on the machine's load.
"""

import dataclasses
import hashlib
import os
import re
import shutil
import socket
import threading
import time

import harness
from harness import CLUSTER_VERSION, FIRST_SHARD, Cluster, require, wait_until
from support import costly_commands
from support.admin import add_admin_ports

MEMORY = "230mb"
CAP_KIB = 512 * 1024
CAPPED = ["sh", "-c", f'ulimit -c 0 && ulimit -d {CAP_KIB} && exec "$@"', "sh"]  # a wrapper for harness.Node
PATIENCE = 120  # seconds
# No reply is UNCERTAIN merely because the machine is busy.
FLAGS = ["--max-memory", MEMORY, "--request-timeout", "60000"]


def cannot_be_capped(binary):
    """Returns the reason to skip a test, or None."""
    with open(binary, "rb") as file:
        return "AddressSanitizer needs more than the cap" if b"__asan_report_load8" in file.read() else None


def cpu_seconds(node):
    with open(f"/proc/{node.process.pid}/stat") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@dataclasses.dataclass
class Cost:
    answer: costly_commands.Answer
    cpu: float
    stall: float  # the longest wait for an answer to /livez
    peak_mib: int  # resident
    has_written: bool  # to the log
    changed: bool  # the data


class Prober(threading.Thread):
    """Asks a node for /livez again and again. Kills the node if it computes for `limit` seconds without an answer."""

    def __init__(self, node, limit):
        super().__init__(daemon=True)
        self.node, self.limit = node, limit
        self.stall = 0.0
        self.problem = None
        self.done = threading.Event()
        self.start()

    def run(self):
        try:
            while not self.problem and not self.done.wait(0.02):
                self.probe()
        except OSError as error:
            self.problem = f"/livez of node {self.node.id}: {error}"

    def probe(self):
        before = cpu_seconds(self.node)
        with socket.create_connection(("127.0.0.1", self.node.admin), timeout=PATIENCE) as connection:
            connection.sendall(b"GET /livez HTTP/1.0\r\n\r\n")
            connection.settimeout(0.1)
            status = None
            while status is None and self.stall < self.limit:
                try:
                    status = connection.recv(100)
                except TimeoutError:
                    pass
                self.stall = max(self.stall, cpu_seconds(self.node) - before)
        if status is None:
            self.problem = f"node {self.node.id} has computed for {self.limit} s without answering /livez"
            self.node.process.kill()
        elif b" 200 " not in status:
            self.problem = f"/livez of node {self.node.id} -> {status!r}"


class CappedNodes(Cluster):
    """`share`: as in costly_commands.build(). `stall_limit`: as in Prober."""

    def __init__(self, binary, count=1, share=1.0, stall_limit=10, shards=1, flags=()):
        self.share, self.stall_limit = share, stall_limit
        flags = [*FLAGS, *flags]
        super().__init__(binary, count=count, shards=shards, flags=flags, wrapper=lambda _: CAPPED)
        add_admin_ports(self.nodes)
        self.names = ()  # of the data that was loaded last
        self.is_unchanged = False  # the nodes run, and have that data
        self.fingerprints = {}  # of unchanged data, by its names
        self.present = None  # the fingerprint after the last request

    def start(self):
        return super().start(CLUSTER_VERSION, PATIENCE)

    def kill(self):
        self.is_unchanged = False
        super().kill()

    def connect(self):
        return self.leader(PATIENCE).connect(5 * PATIENCE)

    def load(self, names):
        """Gives the nodes this data and nothing else. Keeps a copy of their directories for the next time."""
        if self.is_unchanged and self.names == tuple(names):
            return
        self.kill()
        self.names = tuple(names)
        copy = os.path.join(self.directory, "+".join(["data", *names]))
        for node in self.nodes:
            shutil.rmtree(node.data, ignore_errors=True)
        if os.path.exists(copy):
            for node in self.nodes:
                shutil.copytree(f"{copy}/{node.id}", node.data)
        else:
            self.start()
            costly_commands.build(self.connect(), names, self.share)
            self.fingerprints[self.names] = self.fingerprint()
            if names:
                self.evict()  # so a start has little to replay
            self.kill()
            for node in self.nodes:
                shutil.copytree(node.data, f"{copy}/{node.id}")
        self.start()
        self.is_unchanged, self.present = True, self.fingerprints[self.names]

    def ask_each(self, *words):
        for node in self.nodes:
            connection = node.connect(PATIENCE)
            require(connection.ask(*words) == b"+OK\r\n", f"node {node.id} accepts {words}")
            connection.close()

    def evict(self):
        """Leaves the keys only on disk, except for as many as the smallest cache holds."""
        def cached():
            return [int(node.info("storage").get("cached_keys", -1)) for node in self.nodes]

        self.ask_each("CONFIG", "SET", "maxmemory", "1")
        end = time.monotonic() + PATIENCE
        while any(cached()) and time.monotonic() < end:
            time.sleep(0.02)
        require(not any(cached()), f"the nodes do not evict their keys: {cached()}")
        self.ask_each("CONFIG", "SET", "maxmemory", MEMORY)

    def applied(self):
        """Waits until the replicas agree, and returns their index."""
        def agreed():
            self.require_alive()
            return harness.replicas_agree(self.nodes) and self.nodes[0].groups().get(FIRST_SHARD)

        return wait_until(agreed, PATIENCE, "the replicas have applied the same entries")["applied"]

    def fingerprint(self):
        """A hash of the number of keys and of the data, as a client reads it. Of `strings` and `sets` only lengths."""
        connection, state = self.connect(), hashlib.sha1()
        state.update(b"%r" % re.findall(rb"db\d+:keys=\d+,expires=\d+", connection.ask("INFO", "keyspace")))
        for name in self.names:
            keys = costly_commands.keys_of(name)
            reads = {"keys": [["MGET", *keys[at:at + 1000]] for at in range(0, len(keys), 1000)],
                     "strings": [["STRLEN", key] for key in keys], "sets": [["SCARD", key] for key in keys]}
            for words in reads.get(name, [["DUMP", *keys]]):
                state.update(connection.ask(*words))
        connection.close()
        return state.digest()

    def measure(self, data):
        """Sends the bytes to the leader. All nodes must live, answer /livez meanwhile, and agree afterwards."""
        index, connection = self.applied(), self.connect()
        for node in self.nodes:
            with open(f"/proc/{node.process.pid}/clear_refs", "w") as file:
                file.write("5")  # resets the peak
        before = [cpu_seconds(node) for node in self.nodes]
        probers = [Prober(node, self.stall_limit) for node in self.nodes]
        self.is_unchanged = False
        try:
            answer = costly_commands.exchange(connection, data)
            has_written = self.applied() != index
        finally:
            connection.close()
            for prober in probers:
                prober.done.set()
                prober.join()
                require(prober.stall < self.stall_limit, prober.problem or "/livez was answered too late")
        for prober in probers:
            require(not prober.problem, prober.problem)
        cpu = max(cpu_seconds(node) - start for node, start in zip(self.nodes, before))
        peak_mib = max(node.resident_kib(peak=True) for node in self.nodes) // 1024
        self.present = self.fingerprint() if has_written else self.present
        changed = self.present != self.fingerprints[self.names]
        self.is_unchanged = not changed
        return Cost(answer, cpu, max(prober.stall for prober in probers), peak_mib, has_written, changed)

    def restart(self):
        """Kills the nodes, and requires that they start again with the same data."""
        was_unchanged = self.is_unchanged
        self.kill()
        self.start()
        require(self.fingerprint() == self.present, "the data is different after a restart")
        self.is_unchanged = was_unchanged
