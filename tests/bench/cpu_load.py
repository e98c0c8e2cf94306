"""Measures the CPU time that a server takes for a command: all its threads, with pipelines of 16."""
import itertools
import socket
import time
from collections.abc import Callable, Iterable, Sequence
from typing import BinaryIO

from common import Problem

PIPELINE = 16
Command = Sequence[object]  # its words, or its encoding


def encoded(command: Command) -> bytes:
    if isinstance(command, bytes):
        return command
    words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def read_replies(reader: BinaryIO, count: int) -> bytes:
    """Returns the last string or line. An error reply is a Problem."""
    line = b""
    while count > 0:
        line = reader.readline()
        count -= 1
        if line[:1] in b"-":
            raise Problem(f"the server answers {line.decode(errors='replace').strip() or 'nothing'}")
        if line[:1] == b"*":
            count += max(int(line[1:]), 0)
        elif line[:1] == b"$" and line[1:2] != b"-":
            line = reader.read(int(line[1:]) + 2)
    return line[:-2]


class Server:
    def __init__(self, pid: int, port: int, connections: int = 32) -> None:
        self.pid = pid
        self.sockets = [socket.create_connection(("127.0.0.1", port), timeout=120) for _ in range(connections)]
        self.readers = [one.makefile("rb") for one in self.sockets]

    def cpu_seconds(self) -> float:
        return time.clock_gettime(~self.pid << 3 | 2)  # as clock_getcpuclockid() computes it

    def call(self, *command: object) -> bytes:
        self.sockets[0].sendall(encoded(command))
        return read_replies(self.readers[0], 1)

    def load(self, commands: Iterable[Command]) -> None:
        rest = iter(commands)
        while batch := list(itertools.islice(rest, PIPELINE)):
            self.sockets[0].sendall(b"".join(map(encoded, batch)))
            read_replies(self.readers[0], len(batch))

    def settle(self) -> None:
        """Waits until flushes and merges have ended."""
        before = 0.0
        while (now := self.cpu_seconds()) > before + 0.002:
            before = now
            time.sleep(0.03)

    def microseconds_per_command(self, command: Callable[[int], Command], count: int, connections: int = 32) -> float:
        """Sends command(0) to command(count - 1). Includes the flushes and merges that they begin."""
        batches = [[encoded(command(i)) for i in range(first, min(first + PIPELINE, count))]
                   for first in range(0, count, PIPELINE)]
        before = self.cpu_seconds()
        for first in range(0, len(batches), connections):
            turn = batches[first:first + connections]
            for connection, batch in zip(self.sockets, turn):
                connection.sendall(b"".join(batch))
            for reader, batch in zip(self.readers, turn):
                read_replies(reader, len(batch))
        if self.cpu_seconds() > before + 0.1:  # otherwise the wait would cost more than what it finds
            self.settle()
        return (self.cpu_seconds() - before) * 1e6 / count
