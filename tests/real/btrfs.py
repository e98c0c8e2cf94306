"""On btrfs, a new data directory has no copy-on-write, so the node survives a full disk.

usage: btrfs.py MNEME

The disk is an image file in a mount namespace of the test. Mounting it needs root.
"""

import os
import shutil
import subprocess
from pathlib import Path

import harness
from harness import Node, require
from support import disk_filling, namespace

DISK_BYTES = 256 << 20


def copies_on_write(path):
    return "C" not in subprocess.check_output(["lsattr", "-d", path], text=True).split()[0]


def started_node(binary, parent):
    node = Node(binary, parent, flags=disk_filling.FLAGS)
    node.log = f"{harness.temporary_directory()}/log"
    return node.started()


def all_files_get_the_attribute(binary, parent):
    node = started_node(binary, parent)
    require(node.terminate() == 0, "SIGTERM ends the node")
    copied = [path for path in (node.data, *Path(node.data).rglob("*")) if copies_on_write(path)]
    require(not copied, f"these have copy-on-write: {copied}")
    require(copies_on_write(parent), "the parent stays as it was")
    shutil.rmtree(node.data)


def a_directory_with_other_files_stays_as_it_is(binary, disk):
    Path(disk, "n1").mkdir()
    Path(disk, "n1/notes.txt").touch()
    node = started_node(binary, disk)
    require(node.terminate() == 0 and copies_on_write(node.data), "files of other programs keep their checksums")
    shutil.rmtree(node.data)


def test(binary, arguments):
    if why := namespace.enter(all_users=True):
        return why
    if not all(map(shutil.which, ("mkfs.btrfs", "chattr"))):
        return "btrfs-progs or e2fsprogs is missing; run script/bootstrap slow"
    directory = harness.temporary_directory()
    image, disk = f"{directory}/image", f"{directory}/disk"
    os.mkdir(disk)
    with open(image, "wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.btrfs", "--quiet", image], check=True, stdout=subprocess.DEVNULL)
    if (mounted := harness.run(["mount", "-o", "loop", image, disk])).returncode != 0:
        return f"this machine cannot mount btrfs: {mounted.stderr.strip()}"
    try:
        for delete in disk_filling.flush_all, disk_filling.delete_most:
            disk_filling.filled_to_the_last_byte(binary, started_node(binary, disk), disk, delete)
        all_files_get_the_attribute(binary, disk)
        os.mkdir(f"{disk}/n1")  # as systemd does for StateDirectory=
        all_files_get_the_attribute(binary, disk)
        os.mkdir(f"{disk}/compressed")
        subprocess.run(["chattr", "+c", f"{disk}/compressed"], check=True)
        all_files_get_the_attribute(binary, f"{disk}/compressed")
        a_directory_with_other_files_stays_as_it_is(binary, disk)
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


harness.main(test, 120)
