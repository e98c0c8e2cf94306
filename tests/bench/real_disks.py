"""Compares three nodes with a Valkey primary and two replicas, on disks and links that are as slow as a cloud's.

Each sync of either system takes 0.5, 2 or 4 ms longer than on this machine (`tests/bench/slow_syncs.cc`). In rows with
*apart*, a proxy delays each direction between the servers by 0.25 ms, as between two zones. Clients get no delay.

The nodes have default settings. The result compares them with `appendfsync always`, where a failover can lose
acknowledged writes. With *WAITAOF*, Valkey's writers also wait for one replica's sync, which is nearer to Mneme's
promise. With *everysec*, which most people run, a crash loses the last second or two.

For *reads* and *writes*, 16 connections send `GET`s of 1 kB while 16 others send `SET`s of 100 bytes. The other loads
have 32 connections, as in the part `three`. Latencies are those of Mneme, always, WAITAOF and everysec, in that order.
*turns* is the range of the ratio to always.
"""
import argparse
import os
import shutil
from collections.abc import Sequence
from dataclasses import dataclass

from common import BUILD, MNEME, Figure, Node, Report, Workspace, ask, free_ports, make_leader, run, span, wait_for
from three_nodes import GENERATOR, Servers, results_of, start_valkey, turn_seconds

TOOLS = os.path.join(BUILD, "tests", "bench")
MIXED = {"reads": "GET of 1 kB", "writes": "SET of 100 bytes"}
WRITING = ["GET and SETEX", "MULTI, one key", "MULTI with an index", "script with a counter", "script with JSON",
           "MSET of 20 keys", "LPUSH, BLMOVE, LREM", "LPUSH, BLMOVE, LREM in one pipeline", "SET of 50 kB"]
# One of each kind, with those that have been the fastest and the slowest beside Valkey.
PUBLISHED_WRITING = ["GET and SETEX", "MULTI with an index", "script with JSON", "LPUSH, BLMOVE, LREM", "SET of 50 kB"]
PEERS = ["always", "WAITAOF", "everysec"]
TARGETS = {"reads": 10, "writes": 0.85}  # on the usual disk
TARGET_BESIDE_WAITAOF = 1.6

Result = dict[str, float]  # of the generator, for one load


@dataclass(frozen=True)
class Place:
    sync_ms: float
    link_ms: float = 0

    def __str__(self) -> str:
        return f"{self.sync_ms:g} ms{', apart' * bool(self.link_ms)}"

    def wrapper(self) -> list[str]:
        return ["env", f"LD_PRELOAD={TOOLS}/libbench_slow_syncs.so", f"SYNC_DELAY_US={self.sync_ms * 1000:.0f}"]

    def reach(self, space: Workspace, ports: Sequence[int]) -> Sequence[int]:
        """Returns the ports at which servers reach those that listen on `ports`."""
        if not self.link_ms:
            return ports
        proxies = free_ports(len(ports))
        space.start(f"link{ports[0]}", [f"{TOOLS}/bench_slow_link", f"{self.link_ms * 1000:.0f}",
                                        *(str(port) for pair in zip(proxies, ports, strict=True) for port in pair)])
        return proxies


USUAL = Place(2)
PLACES = [Place(0.5), USUAL, Place(4), Place(2, 0.25)]


def start_nodes(space: Workspace, place: Place) -> Servers:
    ports = free_ports(3)
    members = ",".join(f"{id}=127.0.0.1:{port}" for id, port in enumerate(place.reach(space, ports), 1))
    nodes = [Node(MNEME, "nodes", id, port, members, space=space, wrapper=place.wrapper())
             for id, port in enumerate(ports, 1)]
    for node in nodes:
        node.start()
    wait_for(space, ports[0])
    run([MNEME, "cluster", "init", "--node", nodes[0].address])
    make_leader(space, nodes[0], 2)
    return Servers(ports[0], [node.pid for node in nodes])


def turn(servers: Servers, peer: str, loads: Sequence[str], seconds: float) -> list[Result]:
    if servers.is_valkey:
        ask(servers.port, "CONFIG", "SET", "appendfsync", "everysec" if peer == "everysec" else "always")
    mode = ["waitaof"] if peer == "WAITAOF" else []
    out, wall, *_ = run([GENERATOR, str(servers.port), "+".join(loads), str(seconds), *mode])
    servers.settle()
    return results_of(out, wall)


def rate(result: Result) -> float:
    return result["rate"]


def figure(name: str, place: Place, turns: Sequence[Sequence[Result]]) -> Figure:
    """`turns`: in each, the result of the nodes, and then those of PEERS."""
    medians = [sorted(side, key=rate)[len(side) // 2] for side in zip(*turns, strict=True)]
    ours, always, waiting, everysec = map(rate, medians)
    ratios = [rate(one[0]) / rate(one[1]) for one in turns]
    details = {"x always": ours / always, "x WAITAOF": ours / waiting, "x everysec": ours / everysec, "ours/s": ours,
               **{f"{part} ms": "/".join(f"{one[f'{part}_ms']:.2f}" for one in medians) for part in ("p50", "p99")},
               "turns": span(ratios)}
    unit, target = ("x always", TARGETS[name]) if name in MIXED else ("x WAITAOF", TARGET_BESIDE_WAITAOF)
    value = ours / (always if name in MIXED else waiting)
    return Figure("real", f"{name}, {place}", unit, value, target if place == USUAL else None, details=details)


def measure_place(report: Report, flags: argparse.Namespace, place: Place) -> None:
    writing = PUBLISHED_WRITING if flags.published else WRITING
    mixes = [MIXED, *({load: load} for load in writing if place == USUAL)]
    mixes = [mix for mix in mixes if any(flags.only in f"{name}, {place}" for name in mix)]
    if not mixes:
        return
    with Workspace() as space:
        nodes = start_nodes(space, place)
        valkey = start_valkey(space, place.wrapper(), lambda port: place.reach(space, [port])[0])
        for mix in mixes:
            loads = list(mix.values())
            for servers in nodes, valkey:
                ask(servers.port, "FLUSHALL")
                servers.prepare(loads[0])
                turn(servers, "always", loads, 0.3)
            sides = [(nodes, ""), *((valkey, peer) for peer in PEERS)]
            seconds = turn_seconds(loads[0], flags)
            turns = [[turn(servers, peer, loads, seconds) for servers, peer in sides] for _ in range(flags.turns)]
            for at, name in enumerate(mix):
                report.add(figure(name, place, [[results[at] for results in one] for one in turns]))


def measure(report: Report, flags: argparse.Namespace) -> None:
    if not shutil.which("valkey-server"):
        report.skip("real", "valkey-server is not on PATH")
        return
    for place in PLACES:
        measure_place(report, flags, place)
