"""Starts the real nodes of a golden data directory, for write_data.py and data.py."""
import fcntl
import os
import sys
import tempfile
from typing import Optional

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "real"))
import harness  # noqa: E402

# A data directory keeps the addresses of its cluster, so these cannot be chosen anew for each test.
PORT = 27701
FLAGS = ["--segment", "1", "--checkpoint", "1"]


def host_of(node: int) -> str:
    return f"127.77.0.{node}"


def reserve_addresses() -> None:
    """Waits until no other test uses the addresses, and keeps them until this process ends."""
    lock = os.open(os.path.join(tempfile.gettempdir(), f"mneme-released-{os.getuid()}.lock"), os.O_CREAT, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)


class Connection(harness.Connection):
    def __init__(self, node: int, seconds: float = 20) -> None:
        super().__init__(PORT, seconds, host_of(node))

    def require(self, expected: bytes, *command: object) -> None:
        reply = self.ask(*command)
        harness.require(reply.startswith(expected), f"{command!r:.200} is answered by {reply[:200]!r}")


class Nodes(harness.Cluster):
    """Nodes 1 to `count`, with the directories n1, n2... of `folder`. They serve when the constructor returns."""

    def __init__(self, binary: str, folder: str, count: int, environment: Optional[dict[str, str]] = None) -> None:
        super().__init__(binary, folder, shards=2 if count > 1 else None, flags=FLAGS, environment=environment or {},
                         addresses=[(host_of(node), PORT) for node in range(1, count + 1)], listen=True)
        self.start(version=1, seconds=40)  # the binary may be of any release

    def tool(self, *arguments: str) -> str:
        """Runs a command of mneme on these nodes, which must succeed, and returns its output."""
        done = harness.run([self.binary, *arguments, "--node", f"{host_of(1)}:{PORT}"])
        harness.require(done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}")
        return str(done.stdout)

    def cluster(self, *arguments: str) -> str:
        return self.tool("cluster", *arguments)
