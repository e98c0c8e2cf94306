"""Tests that other users of a machine find no data in a node's directory, and no password in the list of processes."""
import os
import shutil
import socket
import stat
from pathlib import Path

import pytest

import harness
from harness import Node, wait_until

NOBODY = 65534


@pytest.fixture(autouse=True)
def permissive_umask():
    before = os.umask(0o002)
    yield
    os.umask(before)


def open_to_others(root):
    return sorted(str(path.relative_to(root)) for path in [Path(root), *Path(root).rglob("*")]
                  if path.stat().st_mode & 0o077)


def set_modes(root, of_directories, of_files):
    for path in [Path(root), *Path(root).rglob("*")]:
        path.chmod(of_directories if path.is_dir() else of_files)


def write_and_stop(node):
    client = node.started().connect(60)
    assert client.ask_all([("SET", "key", "value"), ("SAVE",)]) == [b"+OK\r\n"] * 2, "the node writes a sorted file"
    assert node.terminate() == 0, "SIGTERM ends the node"


def test_new_and_existing_directories_become_private(binary):
    parent = harness.temporary_directory() + "/of/all"
    node = Node(binary, harness.temporary_directory())
    node.data = node.command[node.command.index("--data") + 1] = parent + "/data/"
    write_and_stop(node)
    assert open_to_others(node.data) == [], f"a new directory is private: {open_to_others(node.data)}"
    assert stat.S_IMODE(os.stat(parent).st_mode) == 0o755, "its new parents are not"

    elsewhere = harness.temporary_directory() + "/log"
    shutil.move(node.data + "wal", elsewhere)
    os.symlink(elsewhere, node.data + "wal")
    for root in node.data, elsewhere:
        set_modes(root, 0o2775, 0o664)
    write_and_stop(node)
    assert open_to_others(node.data) + open_to_others(elsewhere) == [], "an existing one becomes private"

    set_modes(node.data, 0o755, 0o644)
    done = harness.run([binary, "cluster", "recover", "--dry-run", node.data])
    assert done.returncode == 0 and "identity" in open_to_others(node.data), f"a dry run changes nothing: {done}"
    done = harness.run([binary, "cluster", "recover", node.data])
    assert done.returncode == 0 and open_to_others(node.data) == [], f"a recovered directory is private: {done}"

    Path(node.data, "notes.txt").write_text("of somebody else")
    set_modes(node.data, 0o755, 0o644)
    write_and_stop(node)
    assert open_to_others(node.data) == [".", "notes.txt"], "in a shared directory, only the node's files change"
    assert "other users" not in node.whole_output(), f"there is no warning: {node.output()}"


@pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("setpriv"), reason="needs root and setpriv")
def test_files_are_private_in_a_volume_of_another_user(binary, directory):
    """As in Kubernetes with fsGroup: root owns the volume, and the node is in its group."""
    os.chmod(directory, 0o755)
    as_nobody = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    binary = shutil.copy(binary, directory)
    if "error while loading shared libraries" in harness.run([*as_nobody, binary, "--version"]).stderr:
        pytest.skip("needs libraries that other users may read")
    node = Node(binary, directory, wrapper=as_nobody)
    os.mkdir(node.data)
    os.chown(node.data, 0, NOBODY)
    for _ in "new", "mounted again":
        set_modes(node.data, 0o2775, 0o664)
        write_and_stop(node)
        assert open_to_others(node.data) == ["."], f"all in the volume is private: {open_to_others(node.data)}"
    assert "other users" not in node.whole_output(), f"there is no warning: {node.output()}"
    set_modes(node.data, 0o2775, 0o664)
    for path in Path(node.data).rglob("*"):
        os.chown(path, 0, NOBODY)
    node.started().kill()
    assert "chmod -R go=" in node.whole_output(), f"the node says what it cannot change: {node.output()}"


def shown(process):
    return Path(f"/proc/{process.pid}/cmdline").read_bytes().decode()


@pytest.mark.parametrize("flags", ["--requirepass sesame", "--requirepass=sesame"])
def test_the_list_of_processes_hides_the_password_of_a_node(binary, directory, flags):
    node = Node(binary, directory, flags=flags.split()).listening()
    assert "sesame" not in shown(node.process) and node.data in shown(node.process), shown(node.process)
    assert node.connect().ask("AUTH", "sesame") == b"+OK\r\n", "the node has the password all the same"


@pytest.mark.parametrize("command", [
    "client --node {address} -a sesame PING",
    "client --node {address} -asesame PING",
    "client --node {address} ACL SETUSER app >sesame",
    "cluster status --node {address} --password=sesame",
    "backup {folder} --node {address} --password sesame",
    "import --node {address} redis://app:sesame@{address}",
    "import --node {address} :sesame@{address}",
    "import --node {address} redis://{address} --source-password sesame",
])
def test_the_list_of_processes_hides_the_password_of_a_tool(binary, directory, command):
    with socket.create_server((harness.LOOPBACK, 0)) as silent:
        address = f"{harness.LOOPBACK}:{silent.getsockname()[1]}"
        words = [word.format(address=address, folder=harness.temporary_directory()) for word in command.split()]
        tool = harness.start([binary, *words], f"{directory}/log")
        silent.settimeout(60)
        with silent.accept()[0]:
            line = shown(tool)
        assert address in line and "sesame" not in line, f"the tool is shown as {line!r}"
        tool.kill()
        wait_until(lambda: tool.poll() is not None, 20, "the tool ends")
