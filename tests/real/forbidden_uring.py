"""A node uses threads if a filter of system calls forbids any one call of io_uring.

usage: forbidden_uring.py MNEME
"""

import harness
from harness import Connection, Node, bulk, require
from support import sickness

CONFIGURATION = 78
VALUE = bytes(range(256)) * 4096


def test(binary, arguments):
    forbid = sickness.build_forbid()
    if harness.run([forbid, "io_uring_setup", binary, "--version"]).returncode != 0:
        return "this machine allows no filter of system calls"
    for call in "io_uring_setup", "io_uring_register", "io_uring_enter":
        node = Node(binary, harness.temporary_directory(), wrapper=[forbid, call]).started()
        require(Connection(node.port).ask("SET", "k", VALUE) == b"+OK\r\n", f"without {call}, SET succeeds")
        node.kill()
        require(bulk(Connection(node.started().port).ask("GET", "k")) == VALUE, f"without {call}, the value lasts")
        require(node.terminate() == 0, "SIGTERM ends the node")
        done = harness.run([forbid, call, *node.command, "--io", "uring"])
        require(done.returncode == CONFIGURATION and "io_uring cannot be used here" in done.stderr,
                f"without {call}, --io uring is refused: {done}")
        print(f"  works without {call}", flush=True)


harness.main(test, 60)
