"""Tests that a node on a full disk refuses writes, serves reads and deletions, and recovers by itself.

The disk is a small tmpfs in a mount namespace of the test.
"""

import itertools
import os

import pytest

import harness
from harness import Connection, Node
from support.disk_filling import (FLAGS, MIB, OK, VALUE_BYTES, delete_most, filled_to_the_last_byte, flush_all,
                                  is_refusal, value_of)

DISK_BYTES = 64 * MIB

pytestmark = pytest.mark.namespace


@pytest.fixture
def node(binary, directory, small_disk):
    """A started node whose data directory is the whole disk."""
    small_disk(f"{directory}/n1", DISK_BYTES)
    return Node(binary, directory, flags=FLAGS).started()


def stop_and_verify(binary, node):
    assert node.terminate() == 0, "SIGTERM ends the node"
    harness.require_intact(binary, node.data)


def require_only_reads(node, connection):
    for write in (["SET", "refused", "x"], ["HSET", "refused", "f", "x"], ["INCR", "refused"]):
        reply = connection.ask(*write)
        assert is_refusal(reply), f"{write} is refused with 'disk full', not {reply!r}"
    assert connection.ask("EXISTS", "refused") == b":0\r\n", "a refused write has no effect"
    assert connection.call("GET", "key:0") == value_of(0), "reads succeed"
    assert node.info("storage")["disk_full"] == "1", "INFO shows the full disk"


def test_writes_are_refused_while_another_program_fills_the_disk(binary, node):
    disk = node.data
    connection = Connection(node.port)
    assert connection.ask_all([["SET", "key:0", value_of(0)], ["SET", "spare", "x"]]) == [OK, OK], "writes succeed"
    space = os.statvfs(disk)
    with open(f"{disk}/ballast", "wb") as ballast:
        ballast.write(bytes(space.f_bavail * space.f_frsize - MIB))
    harness.wait_until(lambda: node.info("storage")["disk_full"] == "1", 20, "the node notices the full disk")
    require_only_reads(node, connection)
    assert connection.ask("DEL", "spare") == b":1\r\n", "a deletion succeeds"
    os.remove(f"{disk}/ballast")
    harness.wait_until(lambda: connection.ask("SET", "spare", "x") == OK, 20, "writes succeed again")
    stop_and_verify(binary, node)


def test_a_node_that_has_filled_its_disk_reuses_the_space_of_deleted_keys(binary, node):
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
        assert reply == OK, f"write {count} succeeds or is refused with 'disk full', not {reply!r}: {node.output()}"
    assert count * VALUE_BYTES > DISK_BYTES / 4, f"the node uses a good part of the disk: {count} values"
    assert "disk full" in node.whole_output(), f"the log reports the full disk: {node.output()}"

    node.kill()
    connection = Connection(node.started().port)
    kept = range(0, count, 10)
    deleted = [f"key:{number}" for number in range(count) if number not in kept]
    assert connection.ask("DEL", *deleted) == b":%d\r\n" % len(deleted), "deletions succeed"
    for number in range(count // 2):
        harness.wait_until(lambda: connection.ask("SET", f"new:{number}", value_of(number)) == OK, 30,
                           "the space of deleted keys is used again")
    for number in kept:
        assert connection.call("GET", f"key:{number}") == value_of(number), f"key:{number} has its value"
    print(f"  {count * VALUE_BYTES // MIB} MiB of values fitted on {DISK_BYTES // MIB} MiB", flush=True)
    stop_and_verify(binary, node)


@pytest.mark.parametrize("delete", [flush_all, delete_most])
def test_deletions_free_a_disk_that_is_full_to_the_last_byte(binary, directory, small_disk, delete):
    disk = small_disk(f"{directory}/disk", DISK_BYTES)
    node = Node(binary, disk, flags=FLAGS)
    node.log = f"{directory}/log"
    filled_to_the_last_byte(binary, node.started(), disk, delete)
