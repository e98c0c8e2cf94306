"""Compares an echo server on `mneme::runtime` with one on Asio: one thread each, and the same load generator.

The generator does as much work as a server, so it can limit both rates; the servers' CPU time is compared, too. With
100 connections the generator takes a whole core, and the turns of either server vary by a quarter.
"""
import functools
import os
import socket

from common import BUILD, Figure, Load, Workspace, compare, cpu_seconds_of, free_ports, run

ECHO = os.path.join(BUILD, "tests", "bench", "bench_echo")
TARGET = 0.9
LOADS = ((1, 64), (100, 64), (100, 16384))  # connections, and bytes of a block
TURN_SECONDS = 2


class Server:
    def __init__(self, space, name, port, command):
        self.port = port
        self.process = space.start(name, command)
        self.round_trips = 0
        space.wait_until(name, lambda: socket.create_connection(("127.0.0.1", port))).close()

    def load(self, connections, size, seconds, share):
        out, wall, cpu, _ = run([ECHO, "load", str(connections), str(size), str(int(seconds * share * 1000)),
                                 "--cluster", f"127.0.0.1:{self.port}"])
        load = Load(*map(float, out.split()), cpu / wall)
        self.round_trips += load.rate * seconds * share
        return load

    def cpu_us(self):
        """Returns the CPU time of a round trip."""
        return cpu_seconds_of(self.process.pid) * 1e6 / self.round_trips


def measure(report, flags):
    for connections, size in LOADS:
        name = f"{size} bytes, {connections} at a time"
        if flags.only not in name:
            continue
        with Workspace() as space:
            ports = free_ports(2)
            ours = Server(space, "mneme", ports[0], [ECHO, "serve", "--cluster", f"127.0.0.1:{ports[0]}"])
            asio = Server(space, "asio", ports[1], [f"{ECHO}_asio", str(ports[1])])
            loads = [functools.partial(one.load, connections, size, TURN_SECONDS * flags.scale) for one in (ours, asio)]
            compare(report, "echo", name, TARGET, *loads, flags.turns, "Asio")
            report.add(Figure("echo", f"{name}: CPU", "us/round trip", ours.cpu_us(), details={"Asio": asio.cpu_us()}))
