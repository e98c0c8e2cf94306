"""Fills a node's disk to the last byte, and requires that deletions free the space again."""
import errno
import os
import random
import shutil

import harness
from harness import Connection, require

MIB = 1 << 20
VALUE_BYTES = 20_000
FLAGS = ["--segment", "2", "--checkpoint", "4"]
OK = b"+OK\r\n"


def value_of(number):
    return random.Random(number).randbytes(VALUE_BYTES)


def is_refusal(reply):
    """A write that had waited for space would get UNCERTAIN instead."""
    return reply.startswith(b"-OOM disk full")


def take_last_byte(disk):
    with open(f"{disk}/ballast", "ab", buffering=0) as ballast:
        try:
            while True:
                ballast.write(bytes(MIB))
        except OSError as error:
            require(error.errno == errno.ENOSPC, f"the disk fills: {error}")


def filled_to_the_last_byte(binary, node, disk, delete):
    """The other program never gives its space back. delete(connection, count) must remove most values."""
    count = 12 * MIB // VALUE_BYTES
    connection = Connection(node.port)
    for number in range(count):
        require(connection.ask("SET", f"key:{number}", value_of(number)) == OK, "writes succeed")
    harness.wait_until(lambda: int(node.info("storage")["disk_needed_bytes"]) <= 2 * MIB, 30, "the reserve is whole")

    def is_full():
        require(connection.ask("SAVE") == OK, "the node saves")
        take_last_byte(disk)
        return is_refusal(connection.ask("SET", "spare", "x"))

    take_last_byte(disk)
    harness.wait_until(is_full, 30, "writes are refused")
    node.kill()
    take_last_byte(disk)
    connection = Connection(node.started().port)
    require(connection.ask("DEL", "key:1") == b":1\r\n", "a deletion succeeds")
    done = harness.run([binary, "backup", harness.temporary_directory(), "--node", f"127.0.0.1:{node.port}"], None)
    require(done.returncode == 0, f"a backup succeeds on the full disk: {done.stderr}")

    delete(connection, count)
    for number in range(count // 2):
        harness.wait_until(lambda: connection.ask("SET", f"new:{number}", value_of(number)) == OK, 30,
                           "the space of deleted keys is used again")
    require(node.terminate() == 0, "SIGTERM ends the node")
    harness.require_intact(binary, node.data)
    os.remove(f"{disk}/ballast")
    shutil.rmtree(node.data)


def flush_all(connection, _count):
    require(connection.ask("FLUSHALL") == OK, "FLUSHALL succeeds")


def delete_most(connection, count):
    require(connection.ask("DEL", *(f"key:{n}" for n in range(count) if n % 10)).startswith(b":"), "DEL succeeds")
