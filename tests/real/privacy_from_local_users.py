#!/usr/bin/python3
"""Tests that other users of a machine find no data in a node's directory, and no password in the list of processes.

usage: privacy_from_local_users.py MNEME [PART...]
"""
import os
import shutil
import socket
import stat
from pathlib import Path

import harness
from harness import Connection, Node, require, wait_until

NOBODY = 65534


def open_to_others(root):
    return sorted(str(path.relative_to(root)) for path in [Path(root), *Path(root).rglob("*")]
                  if path.stat().st_mode & 0o077)


def set_modes(root, of_directories, of_files):
    for path in [Path(root), *Path(root).rglob("*")]:
        path.chmod(of_directories if path.is_dir() else of_files)


def write_and_stop(node):
    client = node.started().connect(60)
    require(client.ask_all([("SET", "key", "value"), ("SAVE",)]) == [b"+OK\r\n"] * 2, "the node writes a sorted file")
    require(node.terminate() == 0, "SIGTERM ends the node")


def new_and_existing_directories(binary):
    os.umask(0o002)
    parent = harness.temporary_directory() + "/of/all"
    node = Node(binary, harness.temporary_directory())
    node.data = node.command[node.command.index("--data") + 1] = parent + "/data/"
    write_and_stop(node)
    require(open_to_others(node.data) == [], f"a new directory is private: {open_to_others(node.data)}")
    require(stat.S_IMODE(os.stat(parent).st_mode) == 0o755, "its new parents are not")

    elsewhere = harness.temporary_directory() + "/log"
    shutil.move(node.data + "wal", elsewhere)
    os.symlink(elsewhere, node.data + "wal")
    for root in node.data, elsewhere:
        set_modes(root, 0o2775, 0o664)
    write_and_stop(node)
    require(open_to_others(node.data) + open_to_others(elsewhere) == [], "an existing one becomes private")

    set_modes(node.data, 0o755, 0o644)
    done = harness.run([binary, "cluster", "recover", "--dry-run", node.data])
    require(done.returncode == 0 and "identity" in open_to_others(node.data), f"a dry run changes nothing: {done}")
    done = harness.run([binary, "cluster", "recover", node.data])
    require(done.returncode == 0 and open_to_others(node.data) == [], f"a recovered directory is private: {done}")

    Path(node.data, "notes.txt").write_text("of somebody else")
    set_modes(node.data, 0o755, 0o644)
    write_and_stop(node)
    require(open_to_others(node.data) == [".", "notes.txt"], "in a shared directory, only the node's files change")
    require("other users" not in node.whole_output(), f"there is no warning: {node.output()}")


def volume_of_another_user(binary):
    """As in Kubernetes with fsGroup: root owns the volume, and the node is in its group."""
    if os.geteuid() != 0 or not shutil.which("setpriv"):
        return print("  volume_of_another_user needs root and setpriv")
    directory = harness.temporary_directory()
    os.chmod(directory, 0o755)
    as_nobody = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    binary = shutil.copy(binary, directory)
    if "error while loading shared libraries" in harness.run([*as_nobody, binary, "--version"]).stderr:
        return print("  volume_of_another_user needs libraries that other users may read")
    node = Node(binary, directory, wrapper=as_nobody)
    os.mkdir(node.data)
    os.chown(node.data, 0, NOBODY)
    for _ in "new", "mounted again":
        set_modes(node.data, 0o2775, 0o664)
        write_and_stop(node)
        require(open_to_others(node.data) == ["."], f"all in the volume is private: {open_to_others(node.data)}")
    require("other users" not in node.whole_output(), f"there is no warning: {node.output()}")
    set_modes(node.data, 0o2775, 0o664)
    for path in Path(node.data).rglob("*"):
        os.chown(path, 0, NOBODY)
    node.started().kill()
    require("chmod -R go=" in node.whole_output(), f"the node says what it cannot change: {node.output()}")


def shown(process):
    return Path(f"/proc/{process.pid}/cmdline").read_bytes().decode()


def list_of_processes(binary):
    for flags in ["--requirepass", "sesame"], ["--requirepass=sesame"]:
        node = Node(binary, harness.temporary_directory(), flags=flags).listening()
        require("sesame" not in shown(node.process) and node.data in shown(node.process), shown(node.process))
        require(Connection(node.port).ask("AUTH", "sesame") == b"+OK\r\n", "the node has the password all the same")
        node.kill()
    for words in (["client", "--node", "@", "-a", "sesame", "PING"], ["client", "--node", "@", "-asesame", "PING"],
                  ["client", "--node", "@", "ACL", "SETUSER", "app", ">sesame"],
                  ["cluster", "status", "--node", "@", "--password=sesame"],
                  ["backup", harness.temporary_directory(), "--node", "@", "--password", "sesame"],
                  ["import", "--node", "@", "redis://app:sesame@@"], ["import", "--node", "@", ":sesame@@"],
                  ["import", "--node", "@", "redis://@", "--source-password", "sesame"]):
        with socket.create_server((harness.LOOPBACK, 0)) as silent:
            address = f"{harness.LOOPBACK}:{silent.getsockname()[1]}"
            command = [word[:-1] + address if word.endswith("@") else word for word in words]
            tool = harness.start([binary, *command], harness.temporary_directory() + "/log")
            silent.settimeout(60)
            with silent.accept()[0]:
                line = shown(tool)
            require(address in line and "sesame" not in line, f"{words} is shown as {line!r}")
            tool.kill()
            wait_until(lambda: tool.poll() is not None, 20, "the tool ends")


def test(binary, arguments):
    for part in new_and_existing_directories, volume_of_another_user, list_of_processes:
        if not arguments or part.__name__ in arguments:
            part(binary)


if __name__ == "__main__":
    harness.main(test, 100)
