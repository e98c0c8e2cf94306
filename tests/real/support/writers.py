"""Clients that record their acknowledged writes, and the check that a node has all of them."""
import threading
import time

from harness import Closed, Connection, Failed, request, require


class Writer(threading.Thread):
    """Writes unique values one after the other. After an error it continues at another node with a new key."""

    def __init__(self, number, ports):
        super().__init__(daemon=True)
        self.number = number
        self.ports = ports
        self.acknowledged = []  # (time, key, value)
        self.unknown = 0
        self.refused = 0
        self.ending = False
        self.crash = None

    def run(self):
        try:
            self.work()
        except Exception as error:  # shown by the main thread
            self.crash = error

    def stop(self):
        self.ending = True
        self.join(30)

    def work(self):
        connection = None
        at = self.number
        n = 0
        while not self.ending:
            n += 1
            key, value = f"w{self.number}:{n}", f"{self.number}-{n}-{'x' * (n % 50)}"
            try:
                if connection is None:
                    connection = Connection(self.ports[at % len(self.ports)], 8)
                answer = connection.ask("SET", key, value)
            except (OSError, Closed):
                connection, at = None, at + 1
                self.unknown += 1
                time.sleep(0.02)
                continue
            if answer == b"+OK\r\n":
                self.acknowledged.append((time.monotonic(), key, value))
            elif answer.startswith((b"-UNCERTAIN", b"-CLUSTERDOWN", b"-LOADING")):
                self.unknown += answer.startswith(b"-UNCERTAIN")
                self.refused += not answer.startswith(b"-UNCERTAIN")
                connection.close()
                connection, at = None, at + 1
            else:
                raise Failed(f"unexpected reply to SET: {answer!r}")


def read_back(node, expected):
    connection = Connection(node.port, 30)
    for begin in range(0, len(expected), 500):
        part = expected[begin:begin + 500]
        connection.send(b"".join(request("GET", key) for _, key, _ in part))
        for _, key, value in part:
            got = connection.reply()[0]
            require(
                got == b"$%d\r\n%s\r\n" % (len(value), value.encode()),
                f"node {node.id} returns {got[:80]!r} for {key}, but the write of {value} was acknowledged",
            )
    connection.close()
