"""On btrfs, a new data directory has no copy-on-write, so the node survives a full disk.

The disk is an image file in a mount namespace of the test. Mounting it needs root.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

import harness
from harness import Node
from support import disk_filling

DISK_BYTES = 256 << 20

pytestmark = pytest.mark.namespace(all_users=True)


@pytest.fixture
def disk(disk_image):
    if not all(map(shutil.which, ("mkfs.btrfs", "chattr"))):
        pytest.skip("btrfs-progs or e2fsprogs is missing; run script/bootstrap slow")
    return disk_image("btrfs", DISK_BYTES)


def copies_on_write(path):
    return "C" not in subprocess.check_output(["lsattr", "-d", path], text=True).split()[0]


def started_node(binary, parent):
    node = Node(binary, parent, flags=disk_filling.FLAGS)
    node.log = f"{harness.temporary_directory()}/log"
    return node.started()


def require_no_copy_on_write(binary, parent):
    node = started_node(binary, parent)
    assert node.terminate() == 0, "SIGTERM ends the node"
    copied = [path for path in (node.data, *Path(node.data).rglob("*")) if copies_on_write(path)]
    assert not copied, f"these have copy-on-write: {copied}"
    assert copies_on_write(parent), "the parent stays as it was"


@pytest.mark.parametrize("delete", [disk_filling.flush_all, disk_filling.delete_most])
def test_deletions_free_a_disk_that_is_full_to_the_last_byte(binary, disk, delete):
    disk_filling.filled_to_the_last_byte(binary, started_node(binary, disk), disk, delete)


def test_a_new_directory_has_no_copy_on_write(binary, disk):
    require_no_copy_on_write(binary, disk)


def test_an_empty_directory_loses_copy_on_write(binary, disk):
    os.mkdir(f"{disk}/n1")  # as systemd does for StateDirectory=
    require_no_copy_on_write(binary, disk)


def test_a_directory_in_a_compressed_one_has_no_copy_on_write(binary, disk):
    os.mkdir(f"{disk}/compressed")
    subprocess.run(["chattr", "+c", f"{disk}/compressed"], check=True)
    require_no_copy_on_write(binary, f"{disk}/compressed")


def test_a_directory_with_other_files_stays_as_it_is(binary, disk):
    Path(disk, "n1").mkdir()
    Path(disk, "n1/notes.txt").touch()
    node = started_node(binary, disk)
    assert node.terminate() == 0 and copies_on_write(node.data), "files of other programs keep their checksums"
