"""Measures transactions over shards on three nodes: latency, rates, fairness, and pauses in failures and backups.

The nodes have 16 shards, and the clients know no slots. A transaction moves a number between two keys, which are in one
slot or in two shards; each client goes round 16 pairs of its own. With 50 clients on 10 keys, the longest wait of any
client shows whether one starves. During the backup of 200,000 keys, a client writes one key repeatedly. The killed node
leads shards and runs transactions; the time ends when another node has read all their keys. BullMQ passes empty jobs
under its default key names, 50 at a time.

This gives the figures of 30 contending clients, for any binary and without a build:

    MNEME_BENCH_BINARY=/usr/bin/mneme python3 tests/bench/main.py loans --only contended --turns 1 --scale 0.3
"""
import argparse
import binascii
import contextlib
import itertools
import json
import os
import pathlib
import random
import selectors
import socket
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence

from common import MNEME, Cluster, Figure, Problem, Report, Workspace, ask, run
from sharding import SLOTS, Prober, warm_cluster

APPS = pathlib.Path(__file__).resolve().parents[1] / "apps"

SHARDS = 16
CONTENDERS = 30
BULLMQ = APPS / "bullmq_throughput.js"
ECHO_END = b"ECHO end\r\n"
END = b"$3\r\nend\r\n"
Request = Callable[[int], bytes]  # for the number of a client or variant


def key_of(shard: int, name: str) -> str:
    """Returns a key of one of 16 equal shards, counted from 0."""
    keys = (f"{name}:{i}" for i in range(10_000))
    return next(key for key in keys if binascii.crc_hqx(key.encode(), 0) % SLOTS * SHARDS // SLOTS == shard % SHARDS)


def transfer(source: str, target: str) -> bytes:
    return f"MULTI\r\nDECR {source}\r\nINCR {target}\r\nEXEC\r\n".encode()


def latencies(ports: Sequence[int], clients: int, request: Request, seconds: float,
              variants: int = 1) -> list[list[float]]:
    """Each client goes round its variants of the request, one at a time. Returns the seconds of each, by client."""
    requests = [itertools.cycle([request(variants * client + one) for one in range(variants)])
                for client in range(clients)]
    return latencies_of(ports, requests, seconds)


def latencies_of(ports: Sequence[int], requests: Sequence[Iterator[bytes]], seconds: float) -> list[list[float]]:
    """Like latencies(), with an endless source of requests for each client."""
    clients = len(requests)
    taken: list[list[float]] = [[] for _ in requests]
    streams = [socket.create_connection(("127.0.0.1", ports[client % len(ports)])) for client in range(clients)]
    sent_at, replies = [time.monotonic()] * clients, [b""] * clients
    with selectors.DefaultSelector() as selector:
        for client, stream in enumerate(streams):
            selector.register(stream, selectors.EVENT_READ, client)
            stream.sendall(next(requests[client]) + ECHO_END)
        end = time.monotonic() + seconds
        while selector.get_map():
            ready = selector.select(20)
            if not ready:
                raise Problem("no reply within 20 s")
            for key, _ in ready:
                client = key.data
                received = streams[client].recv(65536)
                replies[client] += received
                if not received or b"\n-" in b"\n" + replies[client]:
                    raise Problem(f"a request has failed: {replies[client][:200]!r}")
                if not replies[client].endswith(END):
                    continue
                now = time.monotonic()
                taken[client].append(now - sent_at[client])
                sent_at[client], replies[client] = now, b""
                if now < end:
                    streams[client].sendall(next(requests[client]) + ECHO_END)
                else:
                    selector.unregister(streams[client])
                    streams[client].close()
    return taken


def compare(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    def within(client: int) -> bytes:
        return transfer(f"{{{key_of(client, 'a')}}}from{client}", f"{{{key_of(client, 'a')}}}to{client}")

    def across(client: int) -> bytes:
        return transfer(key_of(client, f"from{client}"), key_of(client + 1, f"to{client}"))

    def measured(clients: int, request: Request) -> list[float]:
        return [one for some in latencies(cluster.ports, clients, request, 2 * flags.scale, 16) for one in some]

    times = [[statistics.median(measured(1, request)) * 1e6 for request in (within, across)]
             for _ in range(flags.turns)]
    alone, borrowed = (statistics.median(side) for side in zip(*times))
    report.add(Figure("loans", "MULTI over two shards, latency", "x one shard", borrowed / alone, 2.5, at_most=True,
                      details={"two us": borrowed, "one us": alone}))
    rates = [[len(measured(50, request)) / (2 * flags.scale) for request in (within, across)]
             for _ in range(flags.turns)]
    alone, borrowed = (statistics.median(side) for side in zip(*rates))
    report.add(Figure("loans", "MULTI over two shards, 50 clients", "x one shard", borrowed / alone, 0.3,
                      details={"two/s": borrowed, "one/s": alone}))


def fight(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    def request(client: int) -> bytes:
        return transfer(key_of(client % 10, "hot"), key_of((client + 1 + client // 10) % 10, "hot"))

    seconds = 5 * flags.scale
    taken = latencies(cluster.ports, 50, request, seconds)
    counts = [len(some) for some in taken]
    report.add(Figure("loans", "50 clients on 10 keys, longest wait", "ms", 1000 * max(map(max, taken)), 250, True,
                      details={"transactions/s": sum(counts) / seconds, "fewest of a client": min(counts),
                               "most": max(counts)}))


def backup(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    run([MNEME, "bench", "-p", str(cluster.ports[0]), "--clients", "50", "--pipeline", "16", "--requests", "200000",
         "--keys", "200000", "--size", "100", "--json"], 200)
    prober = Prober(cluster.ports, "probe")
    pauses, gaps = [], []
    for turn in range(flags.turns):
        time.sleep(0.5)
        begin = time.monotonic()
        out, *_ = run([MNEME, "backup", os.path.join(cluster.space.path, f"backup{turn}"), "--node",
                       f"127.0.0.1:{cluster.ports[0]}", "--json"], 100)
        pauses.append(json.loads(out)["paused_ms"])
        gaps.append(prober.longest_gap(begin, time.monotonic()))
    prober.stop()
    report.add(Figure("loans", "backup, longest wait of a write", "ms", statistics.median(gaps), 100, at_most=True,
                      details={"all ms": "/".join(f"{gap:.0f}" for gap in gaps),
                               "paused ms": "/".join(map(str, pauses))}))


def death(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    """Kills a node that leads homes and coordinates loans, and times one read of all keys that those use."""
    times = []
    for turn in range(flags.turns):
        victim, keys = turn % 3, [key_of(shard, "dying") for shard in range(SHARDS)]
        port, other = cluster.ports[victim], cluster.ports[(victim + 1) % 3]

        def load(port: int = port, keys: Sequence[str] = keys) -> None:
            try:
                latencies([port], SHARDS // 2, lambda client: transfer(*keys[2 * client:2 * client + 2]), 30)
            except (Problem, OSError):
                pass  # the node is dead

        loader = threading.Thread(target=load, daemon=True)
        loader.start()
        time.sleep(1)
        node = cluster.nodes[victim]
        begin = time.monotonic()
        node.kill()
        while not ask(other, "EXISTS", *keys).startswith(":"):
            if time.monotonic() > begin + 30:
                raise Problem("keys are still locked 30 s after a node was killed")
        times.append(time.monotonic() - begin)
        loader.join(30)
        node.start()
        cluster.space.wait_until("three nodes", lambda: all(n["answers"] for n in cluster.status().get("nodes", [{
            "answers": False}])))
        time.sleep(2)
        cluster.operate("rebalance")
    report.add(Figure("loans", "node killed to all keys free", "s", statistics.median(times), 2.0, at_most=True,
                      details={"all s": "/".join(f"{one:.2f}" for one in sorted(times))}))


def bullmq(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    def rate(port: int, jobs: int) -> float:
        return float(run(["node", str(BULLMQ), str(port), str(int(jobs * flags.scale))], 300)[0])

    report.add(Figure("loans", "BullMQ on 16 shards", "jobs/s", rate(cluster.ports[0], 2000), 300))
    cluster.terminate()
    with Workspace() as space:
        ruled, single = warm_cluster(space, SHARDS, "--together", "bull:*:"), warm_cluster(space, 1)
        # On both sides the client is at the leader of the queue's shard.
        port = ruled.leader().port
        for group in range(3, SHARDS + 2):
            if ruled.leader(group=group).port != port:
                ruled.operate("transfer", str(group), str(ruled.ports.index(port) + 1))
        rates = [(rate(port, 10_000), rate(single.leader().port, 10_000)) for _ in range(flags.turns)]
    ours, theirs = (statistics.median(side) for side in zip(*rates))
    report.add(Figure("loans", "BullMQ on 16 shards with a rule", "x one shard", ours / theirs, 0.9,
                      details={"16/s": ours, "1/s": theirs}))


def beside_one_shard(cluster: Cluster, turns: int, measured: Callable[[Cluster], float]) -> list[float]:
    """Measures the cluster and a new one with one shard in turns. Returns the median of each."""
    single = warm_cluster(cluster.space, 1)
    pairs = [(measured(cluster), measured(single)) for _ in range(turns)]
    return [statistics.median(side) for side in zip(*pairs)]


def contended_rate(flags: argparse.Namespace, cluster: Cluster, name: str, target: float,
                   requests: Iterator[bytes], greeting: bytes = b"") -> Figure:
    generator = []  # CPU time of this process per second

    def rate(side: Cluster) -> float:
        begin, cpu_before = time.monotonic(), time.process_time()
        sources = [itertools.chain([greeting + next(requests)], requests) for _ in range(CONTENDERS)]
        taken = latencies_of(side.ports, sources, 3 * flags.scale)
        seconds = time.monotonic() - begin
        generator.append((time.process_time() - cpu_before) / seconds)
        return sum(map(len, taken)) / seconds

    ours, theirs = beside_one_shard(cluster, flags.turns, rate)
    return Figure("loans", f"{name}, {CONTENDERS} clients", "x one shard", ours / theirs, target,
                  details={"16/s": ours, "1/s": theirs, "generator's CPU": f"{max(generator):.0%}"})


def contended_index(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    requests = (b"MULTI\r\nHSET object:%d name value\r\nZADD index %d %d\r\nEXEC\r\n" % (number, number, number)
                for number in itertools.count())
    report.add(contended_rate(flags, cluster, "MULTI with one index", 0.35, requests))


def contended_counter(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    script = b"return redis.call('SET', 'item:' .. redis.call('INCR', KEYS[1]), 'value')"
    requests = itertools.repeat(b'EVAL "%s" 1 counter\r\n' % script)
    report.add(contended_rate(flags, cluster, "script with a counter", 0.3, requests))


def random_writes(form: Callable[[list[bytes]], bytes], keys: int) -> Iterator[bytes]:
    """Requests of so many keys each, out of a million. They are made in advance, so the generator costs little."""
    chance = random.Random(1)
    return itertools.cycle([form([b"key:%d" % chance.randrange(10**6) for _ in range(keys)]) for _ in range(20_000)])


def pipeline_of(keys: list[bytes]) -> bytes:
    return b"".join(b"SET %s value\r\n" % key for key in keys)


def spread_pipelines(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    report.add(contended_rate(flags, cluster, "pipelines of 30 writes", 0.35, random_writes(pipeline_of, 30)))
    report.add(contended_rate(flags, cluster, "the same with CLIENT NO-ORDER", 0.8, random_writes(pipeline_of, 30),
                              greeting=b"CLIENT NO-ORDER ON\r\n"))


def spread_mset(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    requests = random_writes(lambda keys: b"MSET %s value\r\n" % b" value ".join(keys), 20)
    report.add(contended_rate(flags, cluster, "MSET of 20 keys", 0.35, requests))


def spread_queue(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    waiting, active = key_of(0, "waiting"), key_of(8, "active")
    job = f"LPUSH {waiting} job\r\nBLMOVE {waiting} {active} RIGHT LEFT 1\r\nLREM {active} 1 job\r\n".encode()
    report.add(contended_rate(flags, cluster, "LPUSH, BLMOVE and LREM on two lists", 0.5, itertools.repeat(job)))


def job_microseconds(flags: argparse.Namespace, cluster: Cluster, library: str, push: bool) -> float:
    # Imported here, so that no published row depends on the tests of applications.
    sys.path.append(str(APPS))
    from applications import Deployment
    from backlog import Backlog, Case

    # After a failure Deployment prints its log, which must not mix with the output of --json.
    with contextlib.redirect_stdout(sys.stderr), Deployment() as deployment:
        backlog = Backlog(Case(library.lower(), jobs=int(5000 * flags.scale)), cluster, deployment)
        try:
            return backlog.run(push)["server_cpu_us_per_job"]
        except Problem as problem:
            raise Problem(f"{library}: {problem}; errors: {backlog.distinct_errors()}")


def cpu_per_job(flags: argparse.Namespace, cluster: Cluster, library: str, target: float, push: bool = False) -> Figure:
    ours, theirs = beside_one_shard(cluster, flags.turns, lambda side: job_microseconds(flags, side, library, push))
    return Figure("loans", f"{library}, server CPU per job", "x one shard", ours / theirs, target, at_most=True,
                  details={"16 shards us": ours, "one us": theirs})


def contended_bullmq(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    report.add(cpu_per_job(flags, cluster, "BullMQ", 5))


def contended_sidekiq(report: Report, flags: argparse.Namespace, cluster: Cluster) -> None:
    """Sidekiq moves delayed jobs with one thread per process, so only producers make 30 transactions contend."""
    report.add(cpu_per_job(flags, cluster, "Sidekiq", 2.5, push=True))


def measure(report: Report, flags: argparse.Namespace) -> None:
    published = [compare, fight, backup, death, bullmq]
    further = [spread_pipelines, spread_mset, spread_queue, contended_index, contended_counter, contended_bullmq,
               contended_sidekiq]
    for part in published if flags.published else published + further:
        if flags.only not in part.__name__:
            continue
        try:
            with Workspace() as space:
                cluster = warm_cluster(space, SHARDS)
                cluster.operate("rebalance")
                part(report, flags, cluster)
        except Problem as problem:
            report.skip(part.__name__, str(problem))
