"""With default flags, a node whose disk hangs still answers /livez and PING, and goes on when the disk does.

The disk is an image file in a mount namespace of the test. Mounting it needs root.
"""

import select
import subprocess

import pytest

import harness
from harness import Node
from support.admin import add_admin_ports, get


@pytest.mark.namespace(all_users=True)
def test_a_node_answers_probes_while_its_disk_hangs(binary, directory, disk_image):
    disk = disk_image("ext4", 1 << 30)
    node = Node(binary, disk)
    node.log = f"{directory}/log"
    add_admin_ports([node])
    reader, writer = node.started().connect(), node.connect()
    assert writer.ask("SET", "k", "old") == b"+OK\r\n", "the first write succeeds"
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    try:
        writer.send(b"SET k new\r\n")
        assert not select.select([writer.socket], [], [], 0.3)[0], "the write waits for the disk"
        assert get(node.admin, "/livez")[0] == 200, "/livez answers"
        assert reader.ask("PING") == b"+PONG\r\n", "PING is answered"
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk], check=True)
    harness.wait_until(lambda: reader.ask("GET", "k") == b"$3\r\nnew\r\n", 20, "the write takes effect")
    assert node.terminate() == 0, "SIGTERM ends the node"
