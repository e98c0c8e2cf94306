"""The machines of a torture run: each has a network namespace, a small file system and a node.

A node may end by itself only because its disk was full, or because the cluster has removed it. supervise() turns every
other end into a finding, and all waits of the Testbed call it.
"""

import os
import re
import shutil
import ssl
import subprocess
import time

import harness
from harness import Closed, Node, require
from support import namespace
from support.certificates import Authority
from support.workloads import PATIENCE

MACHINES = 4  # one more than the replicas of a shard, so replicas can move and any node can leave
COPIES = 3
SHARDS = 4
PORT = 6399
DISK_BYTES = 256 << 20
POLL_INTERVAL = 0.1  # seconds
UNAVAILABLE, IO_ERROR, CONFIGURATION = 69, 74, 78
# Small sizes and short timeouts, so that a minute has many checkpoints, merges and elections.
NODE_FLAGS = ["--no-auth", "--segment", "2", "--checkpoint", "1", "--max-memory", "128", "--election-timeout", "500",
              "--heartbeat", "100", "--request-timeout", "1500"]
IO_WAYS = ["adaptive", "blocking", "thread"]
KEYS_OF_ALL_SHARDS = [word for n in range(64) for word in (f"probe{n}", "")]


class Machine(Node):
    def __init__(self, binary, directory, number, host, authority):
        super().__init__(binary, directory, number, PORT, wrapper=host.wrapper, ip=host.address)
        self.name = f"m{number}"  # a node that joins gets a new id, so machines have names of their own
        self.host = host
        self.log = os.path.join(directory, f"{self.name}.log")
        self.disk = os.path.join(directory, f"{self.name}-disk")
        self.data = os.path.join(self.disk, "data")
        self.dropped = []  # see drop()
        self.is_full = False
        self.was_full = False  # since the process started
        self.is_leaving = False  # the cluster was asked to remove the node
        self._tls = authority and ssl.create_default_context(cafile=authority.certificate)
        self._common = [binary, "node", "--data", self.data, "--listen", self.address, *NODE_FLAGS,
                        "--io", IO_WAYS[number % len(IO_WAYS)]]
        if authority:
            self._common += authority.flags(authority.issue(self.name, f"IP:{host.address}"))
        os.mkdir(self.disk)
        namespace.small_disk(self.disk, DISK_BYTES)

    def connect(self, seconds):
        connection = super().connect(seconds)
        if self._tls:
            connection.socket = self._tls.wrap_socket(connection.socket, server_hostname=self.host.address)
        return connection

    def ask_all(self, commands):
        """Returns the replies; None if the node cannot be reached."""
        try:
            connection = self.connect(PATIENCE / 10)
            with connection.socket:
                return connection.ask_all(commands)
        except (OSError, Closed):
            return None

    def drop(self, matches):
        """Drops the arriving packets that one of these nftables expressions matches, and no others."""
        self.dropped = matches
        self.host.drop(*matches)

    def start_empty(self, *flags):
        self.kill()
        shutil.rmtree(self.data, ignore_errors=True)
        self.command = [*self._common, *flags]
        self.is_leaving = False
        self.start()

    def start(self):
        if self.process is None:
            self.was_full = self.is_full
            super().start()

    def signal(self, number):
        if self.process:
            self.process.send_signal(number)

    def kill(self):
        if self.process and self.process.poll() is not None:
            self._require_excuse()
        elif self.process:
            super().kill()
        self.process = None

    def supervise(self):
        if self.process is None or self.alive():
            return
        self._require_excuse()
        if self.process.returncode == IO_ERROR and not self.is_full:
            self.process = None
            self.start()

    def _require_excuse(self):
        code, last_line = self.process.returncode, self.output().strip().rpartition("\n")[2]
        lacks_space = code == IO_ERROR and self.was_full and re.search("No space left|disk is full", last_line)
        is_removed = code == CONFIGURATION and self.is_leaving and "removed" in last_line
        require(lacks_space or is_removed, f"the node of {self.name} ended with {code}: {last_line}")


class Tool:
    """A command of `mneme` that runs in the background. During faults it may fail, but only as 'unavailable'."""

    def __init__(self, testbed, words):
        self._testbed = testbed
        self._text = " ".join(["mneme", *words])
        self._log = os.path.join(testbed.directory, "tools.log")
        with open(self._log, "a") as log:
            print(f"$ {self._text}", file=log)
        self._process = harness.start([testbed.binary, *words], self._log)

    def succeeded(self):
        """Waits for its end."""
        self._testbed.wait_until(lambda: self._process.poll() is not None, f"`{self._text}` ends")
        code = self._process.returncode
        with open(self._log, errors="replace") as log:
            require(code in (0, UNAVAILABLE), f"`{self._text}` ended with {code}: {log.readlines()[-1].strip()}")
        return code == 0


class Testbed:
    """`hosts`: one for each machine, and one for the spare machine, which is no part of the cluster."""

    def __init__(self, binary, directory, hosts, tls):
        self.binary = binary
        self.directory = directory
        self.status = None  # `mneme cluster status --json`, as of the last call of is_healthy()
        authority = Authority(harness.temporary_directory()) if tls else None
        if authority:
            os.environ["MNEME_TLS_CA"] = authority.certificate  # for tools and clients
        *self.machines, self.spare = (Machine(binary, directory, n, host, authority) for n, host in enumerate(hosts, 1))

    def found_cluster(self):
        members = ",".join(f"{machine.id}={machine.address}" for machine in self.machines)
        for machine in self.machines:
            machine.start_empty("--id", str(machine.id), "--cluster", members, "--shards", str(SHARDS))
        self.wait_until(self.is_healthy, "the new cluster serves")

    def others(self, machine):
        return [other for other in self.machines if other is not machine]

    def tool(self, machine, *words):
        return Tool(self, [*map(str, words), "--node", machine.address])

    def wait_until(self, condition, what):
        """Returns the first true value of condition()."""
        def supervised():
            for machine in *self.machines, self.spare:
                machine.supervise()
            return condition() or time.sleep(POLL_INTERVAL)

        return harness.wait_until(supervised, PATIENCE, what)

    def status_at(self, machine):
        """None if the node has no shard map, or does not answer."""
        done = harness.run([self.binary, "cluster", "status", "--json", "--node", machine.address], None)
        require(done.returncode >= 0, f"`mneme cluster status` ended by signal {-done.returncode}: {done.stderr}")
        status = harness.as_json(done.stdout)
        return status if status and status.get("ready") else None

    def is_healthy(self):
        """Whether every node takes writes, and every shard has a leader and all its replicas."""
        if any(machine.ask_all([["MSET", *KEYS_OF_ALL_SHARDS]]) != [b"+OK\r\n"] for machine in self.machines):
            return False
        self.status = self.status_at(self.machines[0])
        if not self.status:
            return False
        up = {node["address"]: node["id"] for node in self.status["nodes"] if node["state"] == "up" and node["answers"]}
        for machine in self.machines:
            machine.id = up.get(machine.address)

        def is_whole(shard):
            voters = [one for one in shard["replicas"] if one["role"] == "voter" and one["node"] in up.values()]
            return shard["leader"] and len(voters) >= COPIES

        return len(up) == MACHINES and all(map(is_whole, self.status["shards"]))

    def examine(self):
        """Compares the replicas, stops the nodes and verifies their files. No client may be writing."""
        self.wait_until(lambda: harness.replicas_agree(self.machines), "all replicas have applied their whole log")
        for machine in self.machines:
            machine.process.terminate()
        for machine in self.machines:
            harness.wait_until(lambda: not machine.alive(), PATIENCE, f"SIGTERM ends the node of {machine.name}")
            require(machine.process.returncode == 0, f"the node of {machine.name} ends badly: {machine.output()}")
            harness.require_intact(self.binary, machine.data)

    def close(self, keep_data):
        for machine in *self.machines, self.spare:
            if machine.process:
                Node.kill(machine)
        for machine in *self.machines, self.spare:
            if keep_data and os.path.exists(machine.data):
                shutil.copytree(machine.data, os.path.join(self.directory, machine.name))
            subprocess.run(["umount", "--lazy", machine.disk], check=True)
            os.rmdir(machine.disk)
