"""With default flags, a node whose disk hangs still answers /livez and PING, and goes on when the disk does.

usage: frozen_disk.py MNEME

The disk is an image file in a mount namespace of the test. Mounting it needs root.
"""

import os
import select
import subprocess
import urllib.request

import harness
from harness import Connection, Node, require
from support import namespace


def hang_and_recover(binary, disk):
    admin = f"127.0.0.1:{harness.free_ports(1)[0]}"
    node = Node(binary, disk, flags=["--admin", admin])
    node.log = f"{harness.temporary_directory()}/log"
    reader, writer = Connection(node.started().port), Connection(node.port)
    require(writer.ask("SET", "k", "old") == b"+OK\r\n", "the first write succeeds")
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    try:
        writer.send(b"SET k new\r\n")
        require(not select.select([writer.socket], [], [], 0.3)[0], "the write waits for the disk")
        require(urllib.request.urlopen(f"http://{admin}/livez", timeout=20).status == 200, "/livez answers")
        require(reader.ask("PING") == b"+PONG\r\n", "PING is answered")
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk], check=True)
    harness.wait_until(lambda: reader.ask("GET", "k") == b"$3\r\nnew\r\n", 20, "the write takes effect")
    require(node.terminate() == 0, "SIGTERM ends the node")


def test(binary, arguments):
    if why := namespace.enter(all_users=True):
        return why
    directory = harness.temporary_directory()
    image, disk = f"{directory}/image", f"{directory}/disk"
    os.mkdir(disk)
    subprocess.run(["mkfs.ext4", "-q", image, "1G"], check=True, stdout=subprocess.DEVNULL)
    if (mounted := harness.run(["mount", "-o", "loop", image, disk])).returncode != 0:
        return f"this machine cannot mount an image: {mounted.stderr.strip()}"
    try:
        hang_and_recover(binary, disk)
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)
    return None


harness.main(test, 90)
