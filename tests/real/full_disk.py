#!/usr/bin/python3
"""Tests that a node on a full disk refuses writes, serves reads and deletions, and recovers by itself.

    tests/real/full_disk.py build/release/mneme

The disk is a small tmpfs in a mount namespace of the test.
"""

import itertools
import os
import subprocess

import harness
from harness import Connection, Node, bulk, require
from support import namespace
from support.disk_filling import (FLAGS, MIB, OK, VALUE_BYTES, delete_most, filled_to_the_last_byte, flush_all,
                                  is_refusal, value_of)

DISK_BYTES = 64 * MIB


def require_only_reads(node, connection):
    for write in (["SET", "refused", "x"], ["HSET", "refused", "f", "x"], ["INCR", "refused"]):
        reply = connection.ask(*write)
        require(is_refusal(reply), f"{write} is refused with 'disk full', not {reply!r}")
    require(connection.ask("EXISTS", "refused") == b":0\r\n", "a refused write has no effect")
    require(bulk(connection.ask("GET", "key:0")) == value_of(0), "reads succeed")
    require(node.info("storage")["disk_full"] == "1", "INFO shows the full disk")


def filled_by_another_program(node, disk):
    connection = Connection(node.port)
    require(connection.ask_all([["SET", "key:0", value_of(0)], ["SET", "spare", "x"]]) == [OK, OK], "writes succeed")
    space = os.statvfs(disk)
    with open(f"{disk}/ballast", "wb") as ballast:
        ballast.write(bytes(space.f_bavail * space.f_frsize - MIB))
    harness.wait_until(lambda: node.info("storage")["disk_full"] == "1", 20, "the node notices the full disk")
    require_only_reads(node, connection)
    require(connection.ask("DEL", "spare") == b":1\r\n", "a deletion succeeds")
    os.remove(f"{disk}/ballast")
    harness.wait_until(lambda: connection.ask("SET", "spare", "x") == OK, 20, "writes succeed again")


def filled_by_the_node(node):
    connection = Connection(node.port)
    for count in itertools.count():
        reply = connection.ask("SET", f"key:{count}", value_of(count))
        # The node needs less room after a flush, so only a refusal that lasts counts.
        if is_refusal(reply) and node.info("storage")["cache_unflushed_bytes"] == "0":
            break
        if is_refusal(reply):
            harness.wait_until(lambda: node.info("storage")["cache_unflushed_bytes"] == "0", 20, "the node flushes")
            if is_refusal(reply := connection.ask("SET", f"key:{count}", value_of(count))):
                break
        require(reply == OK, f"write {count} succeeds or is refused with 'disk full', not {reply!r}: {node.output()}")
    require(count * VALUE_BYTES > DISK_BYTES / 4, f"the node uses a good part of the disk: {count} values")
    require("disk full" in node.whole_output(), f"the log reports the full disk: {node.output()}")

    node.kill()
    connection = Connection(node.started().port)
    kept = range(0, count, 10)
    deleted = [f"key:{number}" for number in range(count) if number not in kept]
    require(connection.ask("DEL", *deleted) == b":%d\r\n" % len(deleted), "deletions succeed")
    for number in range(count // 2):
        harness.wait_until(lambda: connection.ask("SET", f"new:{number}", value_of(number)) == OK, 30,
                           "the space of deleted keys is used again")
    for number in kept:
        require(bulk(connection.ask("GET", f"key:{number}")) == value_of(number), f"key:{number} has its value")
    print(f"  {count * VALUE_BYTES // MIB} MiB of values fitted on {DISK_BYTES // MIB} MiB", flush=True)


def test(binary, arguments):
    if why := namespace.enter():
        return why
    directory = harness.temporary_directory()
    disk = f"{directory}/n1"
    os.mkdir(disk)
    namespace.small_disk(disk, DISK_BYTES)
    try:
        for delete in flush_all, delete_most:
            node = Node(binary, disk, flags=FLAGS)
            node.log = f"{directory}/{delete.__name__}.log"
            filled_to_the_last_byte(binary, node.started(), disk, delete)
        node = Node(binary, directory, flags=FLAGS).started()
        filled_by_another_program(node, disk)
        filled_by_the_node(node)
        require(node.terminate() == 0, "SIGTERM ends the node")
        harness.require_intact(binary, disk)
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


if __name__ == "__main__":
    harness.main(test, 150)
