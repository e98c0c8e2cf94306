"""Makes a replica diverge by changing a value in the memory of its node, as faulty hardware would."""
import contextlib
import re
from pathlib import Path

from harness import Connection, wait_until

VALUE, CHANGED = b"what-all-replicas-have-stored", b"what-one-replica-has-mistaken"
SECONDS = 60  # of each wait


def change_memory(node):
    """Replaces VALUE in the anonymous memory of the node's process."""
    mappings = Path(f"/proc/{node.process.pid}/maps").read_text()
    with open(f"/proc/{node.process.pid}/mem", "r+b", buffering=0) as memory:
        for begin, end in re.findall(r"(?m)^(\w+)-(\w+) rw-p \w+ \S+ 0 *(?:\[heap\])?$", mappings):
            begin, end = int(begin, 16), int(end, 16)
            with contextlib.suppress(OSError):  # the mapping has gone meanwhile, or begins with a guard page
                memory.seek(begin)
                for found in re.finditer(VALUE, memory.read(end - begin) if end - begin < 1 << 28 else b""):
                    memory.seek(begin + found.start())
                    memory.write(CHANGED)


def read_locally(node):
    return Connection(node.port).ask_all([["READONLY"], ["GET", "key"]])[1]


def store_value(writer, readers):
    client = Connection(writer.port)
    wait_until(lambda: client.ask("SET", "key", VALUE) == b"+OK\r\n", SECONDS, "the value is written")
    for node in readers:
        wait_until(lambda: VALUE in read_locally(node), SECONDS, f"node {node.id} has the value")


def spoil_value(writer, odd):
    change_memory(odd)
    client = Connection(writer.port)
    wait_until(lambda: client.ask("SETRANGE", "key", len(VALUE), "!").startswith(b":"), SECONDS, "the value is used")


def make_odd(writer, odd):
    """Leaves the node `odd` with another value than the others."""
    store_value(writer, [odd])
    spoil_value(writer, odd)
