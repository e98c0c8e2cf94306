"""Sends the same commands through each interface of one node and of Valkey, and compares their CPU times.

Each load runs at a usual size, with values of 100 bytes or 20 elements, and at ten times that. Both servers have
200,000 keys in memory, and sync every write. 32 connections send pipelines of 16. In a *script*, EVALSHA calls the
command. Valkey has no S-expressions, so its side of those rows is RESP2. The result is the worse of the two ratios.
"""
import argparse
import os
import shutil
import socket
import ssl
import struct
from collections.abc import Callable, Iterator, Sequence

from common import Figure, Problem, Report, Workspace, free_ports, start_node, wait_for
from cpu_load import CONNECTIONS, PIPELINE, REST, Command, Server, compare_cpu
from operations import make_certificate
from values import below, digits

KEYS = 200_000
VALUES = 200  # of each type and size
SCALES = (1, 10)
MAX_RATIO = 3
COMMANDS_IN_TURN = 1024
CALL = "return redis.call(unpack(ARGV))"
NOT_IN_SCRIPTS = {"SCAN"}  # of Mneme and Valkey, whose cursors differ

# Each gets the scale.
LOADS: dict[str, Callable[[int], Command]] = {
    "GET": lambda scale: ("GET", f"string{scale}:{below(VALUES)}"),
    "SET": lambda scale: ("SET", f"written:{below(VALUES)}", digits(100 * scale)),
    "MGET": lambda scale: ("MGET", *(f"key:{below(KEYS)}" for _ in range(20 * scale))),
    "HGETALL": lambda scale: ("HGETALL", f"hash{scale}:{below(VALUES)}"),
    "ZRANGE WITHSCORES": lambda scale: ("ZRANGE", f"zset{scale}:{below(VALUES)}", 0, -1, "WITHSCORES"),
    "XADD": lambda scale: ("XADD", f"stream:{below(VALUES)}", "MAXLEN", "~", 100, "*", "field", digits(100 * scale)),
    "RPOP of an empty list": lambda scale: ("RPOP", f"empty:{below(VALUES)}", scale),
    "PUBLISH": lambda scale: ("PUBLISH", "news", digits(100 * scale)),
    "SCAN": lambda scale: ("SCAN", 0, "COUNT", 10 * scale),
}


def data() -> Iterator[Command]:
    for first in range(0, KEYS, 100):
        yield "MSET", *(word for key in range(first, first + 100) for word in (f"key:{key}", digits(100)))
    for scale in SCALES:
        elements = range(20 * scale)
        for value in range(VALUES):
            yield "SET", f"string{scale}:{value}", digits(100 * scale)
            yield "HSET", f"hash{scale}:{value}", *(word for n in elements for word in (f"field{n}", digits(10)))
            yield "ZADD", f"zset{scale}:{value}", *(word for n in elements for word in (n / 8, f"member{n}"))


class Scanning(Server):
    """Each connection follows its cursor in place of sending the SCANs as they are."""

    def send(self, commands: Sequence[bytes], connections: int = CONNECTIONS, pipeline: int = PIPELINE) -> None:
        cursor = getattr(self, "cursor", b"0")
        for command in commands:
            self.sockets[0].sendall(command.replace(b"$1\r\n0\r\n", b"$%d\r\n%s\r\n" % (len(cursor), cursor), 1))
            lines = [self.readers[0].readline() for _ in range(4)]
            for _ in range(2 * int(lines[3][1:])):
                self.readers[0].readline()
            cursor = self.cursor = lines[2].strip()


class Symbolic(Server):
    """Sends GET and SET as S-expressions, a pipeline in each frame."""

    def send(self, commands: Sequence[bytes], connections: int = CONNECTIONS, pipeline: int = PIPELINE) -> None:
        words = [command.split(b"\r\n")[2::2] for command in commands]
        calls = [b"(%s %s)" % (name.title(), b" ".join(b"(String %s)" % one for one in rest)) for name, *rest in words]
        bodies = [b"(%s)" % b"".join(calls[first:first + pipeline]) for first in range(0, len(calls), pipeline)]
        for first in range(0, len(bodies), connections):
            turn = bodies[first:first + connections]
            for connection, body in zip(self.sockets, turn):
                connection.sendall(struct.pack(">I", len(body)) + body)
            for reader, _ in zip(self.readers, turn):
                if not (answer := reader.read(*struct.unpack(">I", reader.read(4)))).startswith((b"((Got", b"((Save")):
                    raise Problem(f"the node answers {answer[:100]!r}")


class Pair:
    """A node and Valkey, which both have a plain port, TLS and a Unix socket."""

    def __init__(self, space: Workspace) -> None:
        ours, theirs, secure = free_ports(3)
        certificate, key = make_certificate(space)
        self.paths = [os.path.join(space.path, name) for name in ("ours", "theirs")]
        self.ports, self.secure_ports = [ours, theirs], [ours, secure]
        self.tls = ssl.create_default_context(cafile=certificate)
        node = start_node(space, "mneme", "--tls-cert", certificate, "--tls-key", key, "--tls-ca", certificate,
                          "--tls-mode", "allow", "--unixsocket", self.paths[0], port=ours)
        valkey = space.start("valkey", [
            "valkey-server", "--port", str(theirs), "--tls-port", str(secure), "--unixsocket", self.paths[1],
            "--bind", "127.0.0.1", "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no",
            "--appendonly", "yes", "--appendfsync", "always", "--save", ""])
        wait_for(space, theirs)
        self.pids = [node.pid, valkey.pid]

    def connect(self, interface: str, side: int) -> socket.socket:
        if interface == "Unix socket":
            local = socket.socket(socket.AF_UNIX)
            local.connect(self.paths[side])
            return local
        ports = self.secure_ports if interface == "TLS" else self.ports
        connection = socket.create_connection(("127.0.0.1", ports[side]), timeout=120)
        return self.tls.wrap_socket(connection, server_hostname="127.0.0.1") if interface == "TLS" else connection

    def servers(self, interface: str, load: str) -> list[Server]:
        kind = Scanning if load == "SCAN" else Server
        kinds = [Symbolic if interface == "S-expressions" else kind, kind]
        servers = [kinds[side](self.pids[side], 0, 0) for side in (0, 1)]
        for side, server in enumerate(servers):
            server.sockets = [self.connect(interface, side) for _ in range(CONNECTIONS)]
            server.readers = [one.makefile("rb") for one in server.sockets]
            if interface == "RESP3":
                Server.send(server, [b"HELLO 3\r\n"] * CONNECTIONS, pipeline=1)
        return servers


def compare(pair: Pair, interface: str, load: str, turns: int) -> Figure:
    servers = pair.servers(interface, load)
    before: Command = ()
    if interface == "script":
        before = ("EVALSHA", [server.call("SCRIPT", "LOAD", CALL) for server in servers][0], 1, "key:0")
    compare_cpu(servers, lambda _: (*before, *LOADS[load](1)), (COMMANDS_IN_TURN,) * 2, 1)  # the connections are new
    times = [compare_cpu(servers, lambda _: (*before, *LOADS[load](scale)), (COMMANDS_IN_TURN,) * 2, turns)
             for scale in SCALES]
    details = {name: ", ".join(f"{one.details()[name]:.1f}" for one in times) for name in ("ours us", "theirs us")}
    return Figure("interfaces", f"{load}, {interface}", "x Valkey", max(one.ratio() for one in times), MAX_RATIO,
                  at_most=True, details=details)


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not shutil.which("valkey-server"):
        report.skip("interfaces", "valkey-server is not on PATH")
        return
    rows = [(load, interface) for interface in ("RESP2", "RESP3", "TLS", "Unix socket") for load in LOADS]
    rows += [(load, "script") for load in LOADS if load not in NOT_IN_SCRIPTS]
    rows += [(load, "S-expressions") for load in ("GET", "SET")]
    if flags.published:  # the usual interface, and the two rows of the others that have been slowest
        rows = [*((load, "RESP2") for load in LOADS), ("PUBLISH", "script"), ("GET", "S-expressions")]
    with Workspace() as space:
        pair = Pair(space)
        commands = list(data())
        for server in (servers := pair.servers("RESP2", "")):
            server.load(commands)
        compare_cpu(servers, lambda _: ("PING",), (1, 1), 1, rest=2 * REST)  # until the node has flushed
        for load, interface in rows:
            if flags.only in f"{load}, {interface}":
                report.add(compare(pair, interface, load, flags.turns))
