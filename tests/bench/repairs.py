"""Measures how a cluster gets a replica back while clients write, and what a distant follower costs a cache.

Three nodes with one shard hold 5 GB times `--scale`, in values of 10 kB that do not compress. Eight clients overwrite
them, together 20 MB a second if they can. One follower is killed, an empty node joins, and `mneme cluster replace`
runs. Beside it, a Valkey primary that syncs every write and has one replica gets a second one; that time ends when the
new replica has loaded its copy. The bytes are what the leader sends for the new replica. Valkey sends the writes of the
meantime afterwards, so its time and bytes lack them.

The cache is full and gets new keys from 50 clients. A proxy delays all that is sent to one follower.
"""
import argparse
import asyncio
import contextlib
import os
import random
import re
import shutil
import threading
import time
import urllib.request

from common import MNEME, Cluster, Figure, Node, Report, Workspace, ask, free_ports, harness, redis_benchmark, run
from common import make_leader, wait_for

VALUE_BYTES = 10_000
CLIENTS = 8
WRITES_PER_SECOND = 2_000
SECONDS_BEFORE = 3  # of writes without a repair, for the usual rate
NOISE = random.randbytes(1 << 24)


def set_key(number):
    begin = random.randrange(len(NOISE) - VALUE_BYTES)
    return ["SET", f"key:{number}", NOISE[begin:begin + VALUE_BYTES]]


def fill(port, keys):
    connection = harness.Connection(port, 120)
    for begin in range(0, keys, 200):
        replies = connection.ask_all([set_key(number) for number in range(begin, begin + 200)])
        harness.require(set(replies) == {b"+OK\r\n"}, f"the load succeeds: {set(replies)}")


def beside_writes(port, keys, work):
    """Returns the seconds that work() takes, and the latencies of the writes meanwhile, in ms and sorted."""
    stops, latencies, errors = threading.Event(), [], []

    def write():
        connection, due = harness.Connection(port, 120), time.monotonic()
        while not stops.wait(max(0, due - time.monotonic())):
            begun = time.monotonic()
            if (reply := connection.ask(*set_key(random.randrange(keys)))) != b"+OK\r\n":
                errors.append(reply)
            latencies.append(1000 * (time.monotonic() - begun))
            due = max(due + CLIENTS / WRITES_PER_SECOND, time.monotonic() - 0.1)

    threads = [threading.Thread(target=write) for _ in range(CLIENTS)]
    for thread in threads:
        thread.start()
    begun = time.monotonic()
    try:
        work()
    finally:
        stops.set()
        seconds = time.monotonic() - begun
        for thread in threads:
            thread.join()
    harness.require(not errors, f"the writes succeed: {errors[:3]}")
    return seconds, sorted(latencies)


def field(text, name):
    return int(re.search(rf"^{name}[: ](\d+)", text, re.M)[1])


def replace_node(keys):
    with Workspace() as space:
        cluster = Cluster(space, 1, "--max-memory", "2gb")
        admin_ports = free_ports(3)
        cluster.kill()
        for node, port in zip(cluster.nodes, admin_ports):
            node.command += ["--admin", f"127.0.0.1:{port}"]
        leader = cluster.start().leader()
        fill(leader.port, keys)
        before = beside_writes(leader.port, keys, lambda: time.sleep(SECONDS_BEFORE))
        leader = cluster.leader()
        lost = next(node for node in cluster.nodes if node is not leader)
        lost.kill()
        shutil.rmtree(lost.data)
        Node(MNEME, "new", 4, space=space, join=leader.address, flags=["--max-memory", "2gb", "--no-balance"]).started()
        replace = [MNEME, "cluster", "replace", f"n{lost.id}", "--node", leader.address]
        during = beside_writes(leader.port, keys, lambda: run(replace, 600))
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        pages = [browser.open(f"http://127.0.0.1:{port}/metrics").read().decode()
                 for node, port in zip(cluster.nodes, admin_ports) if node is not lost]
        return before, during, sum(field(page, "mneme_catch_up_sent_bytes_total") for page in pages)


def add_valkey_replica(keys):
    with Workspace() as space:
        primary, *replicas = free_ports(3)

        def start(port, *flags):
            os.mkdir(f"{space.path}/{port}")
            space.start(f"valkey{port}", [
                "valkey-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", f"{space.path}/{port}",
                "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
                "--repl-diskless-sync-delay", "0", "--client-output-buffer-limit", "replica 0 0 0", *flags])

        def add(count):
            start(replicas[count - 1], "--replicaof", "127.0.0.1", str(primary))
            connection = harness.Connection(primary, 600)
            replies = connection.ask_all([["SET", "mark", count], ["WAIT", count, 590_000]])
            harness.require(replies[1] == b":%d\r\n" % count, f"the replica arrives: {replies}")

        def sent():
            return field(harness.Connection(primary, 120).ask("INFO", "stats").decode(), "total_net_repl_output_bytes")

        start(primary)
        wait_for(space, primary)
        add(1)
        fill(primary, keys)
        before, sent_before = beside_writes(primary, keys, lambda: time.sleep(SECONDS_BEFORE)), sent()
        during = beside_writes(primary, keys, lambda: add(2))
        return before, during, sent() - sent_before - len(during[1]) * VALUE_BYTES  # less those for the first replica


def replacement(report, flags):
    keys = int(500_000 * flags.scale)
    rows = []
    for measure_one in replace_node, add_valkey_replica:
        (usual_seconds, usual), (seconds, latencies), sent = measure_one(keys)
        rows.append({"s": seconds, "ms": latencies[len(latencies) * 99 // 100],
                     "bytes": sent / ((keys + len(latencies)) * VALUE_BYTES),
                     "rate": len(latencies) / seconds / (len(usual) / usual_seconds)})
    ours, theirs = rows
    report.add(Figure("repair", "replace a node: data", "MB", keys * VALUE_BYTES // 10**6))
    for name, unit in (("time", "s"), ("p99 of writes", "ms")):
        report.add(Figure("repair", f"replace a node: {name}", "x valkey", ours[unit] / theirs[unit],
                          details={f"ours {unit}": ours[unit], f"theirs {unit}": theirs[unit]}))
    report.add(Figure("repair", "replace a node: bytes sent", "x data and writes", ours["bytes"], 1.5, True,
                      {"theirs": theirs["bytes"]}))
    report.add(Figure("repair", "replace a node: rate of writes", "x before", ours["rate"], 0.5,
                      details={"theirs": theirs["rate"]}))


class DelayingProxy(threading.Thread):
    def __init__(self, port, target):
        super().__init__(daemon=True)
        self.port, self.target, self.seconds = port, target, 0

    def run(self):
        async def serve():
            await (await asyncio.start_server(self.connect, "127.0.0.1", self.port)).serve_forever()
        asyncio.run(serve())

    async def connect(self, reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.target)
            await asyncio.gather(self.forward(reader, far_writer, True), self.forward(far_reader, writer, False))

    async def forward(self, reader, writer, is_delayed):
        loop = asyncio.get_running_loop()

        def deliver(data):
            if not writer.is_closing():
                writer.write(data)

        while data := await reader.read(1 << 20):
            loop.call_later(self.seconds * is_delayed, deliver, data)
        loop.call_later(self.seconds * is_delayed, writer.close)


def distant_follower(report, flags):
    with Workspace() as space:
        ports = free_ports(4)
        members = ",".join(f"{id}=127.0.0.1:{port}" for id, port in zip((1, 2, 3), (ports[0], ports[1], ports[3])))
        proxy = DelayingProxy(ports[3], ports[2])
        proxy.start()
        nodes = [Node(MNEME, "cache", id, ports[id - 1], members, space=space, flags=["--no-balance"])
                 for id in (1, 2, 3)]
        for node in nodes:
            node.start()
        wait_for(space, ports[0])
        for shard in 1, 2:
            make_leader(space, nodes[0], shard)
        ask(ports[0], "CONFIG", "SET", "max-data", "20mb", "maxmemory-policy", "allkeys-lru")

        def rate():
            return redis_benchmark(ports[0], "set", 50, int(150_000 * flags.scale), 1, 2 * 10**9).rate

        redis_benchmark(ports[0], "set", 50, 300_000, 50, 2 * 10**9)
        rates = {}
        for ms in 80, 300:
            proxy.seconds = ms / 1000
            rates[ms] = rate()
        nodes[2].kill()
        dead = rate()
        for ms, far in rates.items():
            report.add(Figure("repair", f"full cache, a follower {ms} ms away", "x dead follower", far / dead, 0.8,
                              details={"ours/s": far}))


def measure(report: Report, flags: argparse.Namespace) -> None:
    if flags.only in "full cache" and not flags.published:
        distant_follower(report, flags)
    if not shutil.which("valkey-server"):
        report.skip("repair", "valkey-server is not on PATH")
    elif flags.only in "replace a node":
        replacement(report, flags)
