"""Measures the CPU time that a server takes for a command, and compares that of two servers.

The speed of a shared machine changes from second to second. So a comparison has many short turns, and both servers get
the same commands in each.
"""
import itertools
import random
import socket
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import BinaryIO

from common import Problem

PIPELINE = 16
CONNECTIONS = 32
REST = 2.2  # seconds, after which an idle node has begun to flush what it has gathered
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
        if line[:1] in b"*~%":
            count += max(int(line[1:]), 0) * (2 if line[:1] == b"%" else 1)
        elif line[:1] == b"$" and line[1:2] != b"-":
            line = reader.read(int(line[1:]) + 2)
    return line[:-2]


def reactor_seconds(pid: int) -> float:
    """The CPU time of the main thread."""
    with open(f"/proc/{pid}/task/{pid}/schedstat") as file:
        return int(file.read().split()[0]) / 1e9


class Server:
    def __init__(self, pid: int, port: int, connections: int = CONNECTIONS) -> None:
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

    def send(self, commands: Sequence[bytes], connections: int = CONNECTIONS, pipeline: int = PIPELINE) -> None:
        """Each connection sends one pipeline, and then all wait for their replies."""
        batches = [commands[first:first + pipeline] for first in range(0, len(commands), pipeline)]
        for first in range(0, len(batches), connections):
            turn = batches[first:first + connections]
            for connection, batch in zip(self.sockets, turn):
                connection.sendall(b"".join(batch))
            for reader, batch in zip(self.readers, turn):
                read_replies(reader, len(batch))


@dataclass
class Comparison:
    """Microseconds of CPU time for a command, in each turn."""
    ours: list[float]
    theirs: list[float]

    def ratio(self) -> float:
        return sum(self.ours) / sum(self.theirs)

    def interval(self) -> tuple[float, float]:
        """The ratio lies within these bounds for 95 % of the samples that are drawn from the turns."""
        draw = random.Random(1)
        turns = list(zip(self.ours, self.theirs))
        samples = (draw.choices(turns, k=len(turns)) for _ in range(1000))
        ratios = sorted(sum(a for a, _ in sample) / sum(b for _, b in sample) for sample in samples)
        return ratios[25], ratios[-26]

    def details(self) -> dict[str, object]:
        return {"interval": "{:.3g} to {:.3g}".format(*self.interval()), "ours us": sum(self.ours) / len(self.ours),
                "theirs us": sum(self.theirs) / len(self.theirs)}


def compare_cpu(servers: Sequence[Server], command: Callable[[int], Command], counts: tuple[int, int], turns: int,
                pipeline: int = PIPELINE, connections: int = CONNECTIONS, rest: float = 0) -> Comparison:
    """`counts`: commands in one turn of each server. Work in the background counts towards the turn that precedes it.
    `rest`: seconds after the last turn, in which such work may still begin."""
    for server in servers:
        server.settle()
    readings = [[server.cpu_seconds()] for server in servers]
    for turn in range(turns):
        commands = [encoded(command(turn * counts[0] + i)) for i in range(counts[0])]
        for side in (0, 1) if turn % 2 == 0 else (1, 0):
            if turn > 0:
                readings[side].append(servers[side].cpu_seconds())
            servers[side].send(commands[:counts[side]], connections, pipeline)
    time.sleep(rest)
    for server, own in zip(servers, readings):
        server.settle()
        own.append(server.cpu_seconds())
    return Comparison(*([(end - begin) * 1e6 / count for begin, end in itertools.pairwise(own)]
                        for own, count in zip(readings, counts)))
