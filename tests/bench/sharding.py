"""Measures the cost of changing shards: splits, moves, failovers, forwarding and many shards, on three nodes.

A prober writes one key repeatedly on its own connection, while the key's shard splits, moves or loses its leader. The
figure is the longest time between two acknowledgements, as the median of the turns. A *frozen* leader gets SIGSTOP, so
the others notice only its silence.
"""
import binascii
import json
import os
import signal
import socket
import statistics
import threading
import time

from common import MNEME, Cluster, Figure, Node, Problem, Workspace, ask, run, span

RECORDS = 1_000_000
SLOTS = 16384


def key_in(low, high):
    """Returns a key whose slot is at least `low` and below `high`."""
    return next(key for key in (f"probe{i}" for i in range(100_000)) if low <= binascii.crc_hqx(key.encode(), 0) % SLOTS < high)


class Prober(threading.Thread):
    """A thread that sends one SET after the other and records when each was acknowledged."""

    def __init__(self, ports, key):
        super().__init__(daemon=True)
        self.ports, self.key = ports, key
        self.times = []
        self.refused = 0
        self.over = False
        self.start()

    def run(self):
        request = b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$100\r\n%s\r\n" % (len(self.key), self.key.encode(), b"x" * 100)
        turn = 0
        stream = None
        while not self.over:
            try:
                if stream is None:
                    stream = socket.create_connection(("127.0.0.1", self.ports[turn % len(self.ports)]), timeout=2)
                stream.sendall(request)
                answer = stream.recv(1000)
            except OSError:
                answer = b""
            if answer == b"+OK\r\n":
                self.times.append(time.monotonic())
                continue
            self.refused += 1
            if not answer:
                stream, turn = None, turn + 1
                time.sleep(0.002)

    def stop(self):
        self.over = True
        self.join(10)

    def longest_gap(self, begin, end):
        """Returns the longest time in ms between two acknowledgements that overlaps the time from `begin` to `end`."""
        gaps = [b - a for a, b in zip(self.times, self.times[1:]) if b > begin and a < end]
        if not gaps:
            raise Problem("no write of the prober was acknowledged")
        return max(gaps) * 1000


def warm_cluster(space, shards, *flags, binary=MNEME):
    """Returns three nodes whose shards all have a leader and have taken a write."""
    cluster = Cluster(space, shards, "--appear", "cluster", *flags, binary=binary)
    space.wait_until("a cluster", lambda: all(s["leader"] for s in cluster.status()["shards"]))
    step = SLOTS // min(shards, 16)
    for slot in range(0, SLOTS, step):
        space.wait_until("an answer", lambda: ask(cluster.ports[0], "SET", key_in(slot, slot + step), "1") == "+OK\r\n")
    return cluster


def bench(ports, connections, requests, mix="set", keys=100_000):
    """Runs `mneme bench` and returns its JSON output."""
    out, *_ = run([MNEME, "bench", "--nodes", ",".join(f"127.0.0.1:{p}" for p in ports), "--clients", str(connections),
                   "--requests", str(requests), "--mix", mix, "--keys", str(keys), "--json",
                   *(["--cluster"] if len(ports) > 1 else [])], 120)
    return json.loads(out)


def splits(report, flags):
    """Splits a shard with a million values in the middle, while one prober writes to each half."""
    stalls = {"stays": [], "goes": []}
    records = int(RECORDS * flags.scale)
    for _ in range(flags.turns):
        with Workspace() as space:
            cluster = warm_cluster(space, 1)
            leader = cluster.leader().port
            run([MNEME, "bench", "-p", str(leader), "--clients", "50", "--pipeline", "64", "--requests", str(3 * records),
                 "--keys", str(records), "--size", "100", "--json"], 200)
            probers = {"stays": Prober([leader], key_in(0, SLOTS // 2)), "goes": Prober([leader], key_in(SLOTS // 2, SLOTS))}
            time.sleep(2)
            begin = time.monotonic()
            cluster.operate("split", "2", "--at", str(SLOTS // 2), port=leader)
            time.sleep(2.5)
            end = time.monotonic()
            for name, prober in probers.items():
                prober.stop()
                usual = prober.longest_gap(begin - 1.5, begin - 0.1)
                stalls[name].append((prober.longest_gap(begin, end), usual, prober.refused))
    for name, what in (("stays", "of keys that stay"), ("goes", "of keys that go")):
        report.add(Figure("sharding", f"split of {records:,}: {what}", "ms", statistics.median(s[0] for s in stalls[name]), 50,
                          at_most=True, details={"all ms": "/".join(f"{s[0]:.0f}" for s in stalls[name]),
                                                 "without a split ms": "/".join(f"{s[1]:.0f}" for s in stalls[name]),
                                                 "refused": sum(s[2] for s in stalls[name])}))


def moves(report, flags):
    """Moves a replica of a shard with a million values to a fourth node, while one prober writes to the shard."""
    gaps = []
    records = int(RECORDS * flags.scale)
    with Workspace() as space:
        cluster = warm_cluster(space, 1)
        Node(MNEME, "fourth", space=space, join=cluster.nodes[0].address, flags=["--no-balance"]).start()
        space.wait_until("a fourth node", lambda: len(cluster.status().get("nodes", [])) == 4)
        leader = cluster.leader().port
        run([MNEME, "bench", "-p", str(leader), "--clients", "50", "--pipeline", "64", "--requests", str(3 * records),
             "--keys", str(records), "--size", "100", "--json"], 200)
        prober = Prober([leader], "probe")
        time.sleep(2)
        other = next(i + 1 for i in range(3) if cluster.ports[i] != leader)
        here, there = other, 4
        for _ in range(flags.turns):
            begin = time.monotonic()
            cluster.operate("move", "2", str(here), str(there), port=leader)
            gaps.append((prober.longest_gap(begin, time.monotonic()), prober.longest_gap(begin - 1.5, begin),
                         time.monotonic() - begin))
            here, there = there, here
            time.sleep(2)
        prober.stop()
    report.add(Figure("sharding", f"move of {records:,}: writes", "ms", statistics.median(g[0] for g in gaps), None, details={
        "all ms": "/".join(f"{g[0]:.0f}" for g in gaps), "without a move ms": "/".join(f"{g[1]:.0f}" for g in gaps),
        "it took s": "/".join(f"{g[2]:.1f}" for g in gaps), "refused": prober.refused}))


def failovers(report, flags):
    """Measures the time from the failure of the leader to the next acknowledged write, with default timeouts."""
    with Workspace() as space:
        cluster = warm_cluster(space, 1)
        for how, target in (("killed", 1.0), ("frozen", None)):
            times = [failover(space, cluster, how) for _ in range(flags.turns)]
            report.add(Figure("sharding", f"leader {how} to first write", "s", statistics.median(times), target,
                              at_most=True, details={"turns": span(times)}))


def failover(space, cluster, how):
    victim = cluster.leader()
    others = [p for p in cluster.ports if p != victim.port]
    prober = Prober(others, "probe")
    time.sleep(0.5)
    space.wait_until("the prober", lambda: prober.times)
    begin = time.monotonic()
    if how == "killed":
        victim.kill()
    else:
        victim.process.send_signal(signal.SIGSTOP)
    space.wait_until("a new leader", lambda: prober.times[-1] > begin + 0.3)  # later than replies that were under way
    prober.stop()
    seconds = prober.longest_gap(begin, time.monotonic()) / 1000
    if victim.alive():
        victim.kill()
    victim.start()
    space.wait_until("three nodes", lambda: all(n["answers"] for n in cluster.operate(
        "status", port=others[0])["nodes"]))
    time.sleep(1)
    return seconds


def forwarding(report, flags):
    """Compares single commands to the leader with the same commands to a node that forwards them."""
    with Workspace() as space:
        cluster = warm_cluster(space, 1)
        leader = cluster.leader().port
        other = next(p for p in cluster.ports if p != leader)
        for test, requests in (("set", 4000), ("get", 12_000)):
            medians = ([], [])
            for port in (leader, other):
                bench([port], 1, requests // 4, test, 1000)
            for turn in range(flags.turns):
                for side in ((0, 1) if turn % 2 == 0 else (1, 0)):
                    done = bench([(leader, other)[side]], 1, requests, test, 1000)
                    medians[side].append(done["latency_ns"]["p50"] / 1000)
            here, there = (statistics.median(m) for m in medians)
            report.add(Figure("sharding", f"forwarding adds, {test.upper()} 1", "us", there - here, 100, at_most=True,
                              details={"leader p50 us": here, "forwarded p50 us": there}))


def many_shards(report, flags):
    """Compares sixteen shards, led by all three nodes, with one shard. The generator sends each key to its owner."""
    with Workspace() as space:
        clusters = [warm_cluster(space, shards) for shards in (16, 1)]
        clusters[0].operate("rebalance")
        for connections, requests in ((50, 60_000), (256, 100_000)):
            rates = ([], [])
            for cluster in clusters:
                bench(cluster.ports, connections, requests // 4)
            for turn in range(flags.turns):
                for side in ((0, 1) if turn % 2 == 0 else (1, 0)):
                    rates[side].append(bench(clusters[side].ports, connections, int(requests * flags.scale))["per_second"])
            ours, theirs = (statistics.median(r) for r in rates)
            report.add(Figure("sharding", f"16 shards, SET {connections}", "x one shard", ours / theirs, 1.0,
                              details={"16/s": ours, "1/s": theirs}))


def measure(report, flags):
    for part in (failovers,) if flags.published else (splits, moves, failovers, forwarding, many_shards):
        if flags.only in part.__name__:
            try:
                part(report, flags)
            except Problem as problem:
                report.skip(part.__name__, str(problem))
