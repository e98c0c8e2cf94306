"""Starts the real nodes of a golden data directory, for write_data.py and data.py."""
import fcntl
import os
import socket
import subprocess
import sys
import tempfile
from typing import Optional

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "real"))
import harness  # noqa: E402

# A data directory keeps the addresses of its cluster, so these cannot be chosen anew for each test.
PORT = 27701
FLAGS = ["--segment", "1", "--checkpoint", "1", "--no-balance"]


def host_of(node: int) -> str:
    return f"127.77.0.{node}"


def reserve_addresses() -> None:
    """Waits until no other test uses the addresses, and keeps them until this process ends."""
    lock = os.open(os.path.join(tempfile.gettempdir(), f"mneme-released-{os.getuid()}.lock"), os.O_CREAT, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)


class Connection(harness.Connection):
    def __init__(self, node: int, seconds: float = 20) -> None:
        self.socket = socket.create_connection((host_of(node), PORT), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()
        self.at = 0

    def require(self, expected: bytes, *command: object) -> None:
        reply = self.ask(*command)
        harness.require(reply.startswith(expected), f"{command!r:.200} is answered by {reply[:200]!r}")


class Nodes:
    """Nodes 1 to `count`, with the directories n1, n2... of `folder`. They serve when the constructor returns."""

    def __init__(self, binary: str, folder: str, count: int, environment: Optional[dict[str, str]] = None) -> None:
        self.binary = binary
        self.folder = folder
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        cluster = ",".join(f"{node}={host_of(node)}:{PORT}" for node in range(1, count + 1))
        for node in range(1, count + 1):
            place = ["--id", str(node), "--cluster", cluster, "--shards", "2"] if count > 1 else []
            command = [binary, "node", "--data", f"{folder}/n{node}", "--listen", f"{host_of(node)}:{PORT}"]
            self.processes[node] = harness.start(command + place + FLAGS, f"{folder}/n{node}.log", environment or {})
        for node in self.processes:
            harness.wait_until(lambda: self._serves(node), 40, f"node {node} serves commands")

    def _serves(self, node: int) -> bool:
        if self.processes[node].poll() is not None:
            with open(f"{self.folder}/n{node}.log", errors="replace") as log:
                raise harness.Failed(f"node {node} has ended: {log.read()[-3000:]}")
        try:
            connection = Connection(node, 2)
            reply: bytes = connection.ask("DBSIZE")
            connection.close()
            return reply.startswith(b":")
        except (OSError, harness.Closed):
            return False

    def tool(self, *arguments: str) -> str:
        """Runs a command of mneme on these nodes, which must succeed, and returns its output."""
        done = harness.run([self.binary, *arguments, "--node", f"{host_of(1)}:{PORT}"])
        harness.require(done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}")
        return str(done.stdout)

    def cluster(self, *arguments: str) -> str:
        return self.tool("cluster", *arguments)

    def stop(self, killed: int = 0) -> None:
        """Kills the node `killed`, and ends the others with SIGTERM."""
        for node, process in self.processes.items():
            if node == killed:
                process.kill()
            else:
                process.terminate()
        for process in self.processes.values():
            process.wait(30)
