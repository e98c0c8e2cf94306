"""Compares a cluster of three Mneme nodes with one of three etcd nodes, on loopback. For each measurement both get the
same load in turns, at their leaders. Mneme has one shard.

etcd's clients use gRPC: `h2load` sends Put and Range requests, with one stream per connection. It repeats the same
bytes and so the same key, so `redis-benchmark` sends Mneme a single key, too.
"""
import json
import os
import struct

from common import Cluster, Figure, Load, Problem, Workspace, ask, compare, free_ports, redis_benchmark, run, wait_for

# Command; connections; the least ratio of request rates, Mneme's to etcd's; requests per turn to Mneme, and to etcd.
MEASUREMENTS = [("set", 1, 2.5, 4_000, 2_000), ("set", 50, 6.0, 80_000, 16_000), ("get", 50, 5.0, 100_000, 20_000),
                ("set", 1000, 5.0, 120_000, 25_000)]
MIN_REQUESTS = 10  # of a connection in a turn; with fewer, the turn would measure the handshakes of HTTP/2
MAX_P99_RATIO = 0.25  # target for the ratio of the 99th percentiles of the latency, Mneme's to etcd's
VALUE_BYTES = 100
LEADS_SHARD = "group2:role=leader"  # INFO has this if the node leads the only shard; group 1 holds the shard map
KEY = b"key:000000000042"


def protobuf_field(number, data):
    """Encodes a length-delimited protobuf field."""
    length = len(data)
    out = bytes([number << 3 | 2])
    while length > 127:
        out += bytes([length & 127 | 128])
        length >>= 7
    return out + bytes([length]) + data


def grpc_frame(message):
    """Encodes a gRPC message: a byte 0 for "not compressed", the length in 4 bytes, and the protobuf message."""
    return b"\0" + struct.pack(">I", len(message)) + message


class Etcd:
    """A cluster of three etcd nodes in a Workspace, which ends them."""

    def __init__(self, space):
        self.space = space
        ports = free_ports(6)
        self.client_ports, peer_ports = ports[:3], ports[3:]
        members = ",".join(f"e{i}=http://127.0.0.1:{peer_ports[i]}" for i in range(3))
        for i in range(3):
            client, peer = f"http://127.0.0.1:{self.client_ports[i]}", f"http://127.0.0.1:{peer_ports[i]}"
            space.start(f"e{i}", ["etcd", "--name", f"e{i}", "--data-dir", os.path.join(space.path, f"e{i}"),
                                  "--listen-client-urls", client, "--advertise-client-urls", client,
                                  "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                                  "--initial-cluster", members, "--logger", "zap", "--log-level", "error"])
        self.leader = space.wait_until("etcd's leader", self.find_leader)
        self.request_files = {}
        key, value = protobuf_field(1, KEY), protobuf_field(2, b"x" * VALUE_BYTES)
        for test, body in (("set", key + value), ("get", key)):
            self.request_files[test] = os.path.join(space.path, f"request-{test}")
            with open(self.request_files[test], "wb") as f:
                f.write(grpc_frame(body))
        self.load("set", 1, 10)  # creates the key for "get"

    def status(self):
        endpoints = ",".join(f"http://127.0.0.1:{p}" for p in self.client_ports)
        out, *_ = run(["etcdctl", "--endpoints", endpoints, "endpoint", "status", "-w", "json"], 20,
                      env={**os.environ, "ETCDCTL_API": "3"})
        return json.loads(out)

    def find_leader(self):
        try:
            for endpoint in self.status():
                if endpoint["Status"].get("leader") == endpoint["Status"]["header"]["member_id"]:
                    return endpoint["Endpoint"]
        except Problem:
            return None

    def revision(self):
        return max(endpoint["Status"]["header"]["revision"] for endpoint in self.status())

    def load(self, test, connections, requests):
        """Sends requests to the leader with h2load. `test`: "set" or "get"."""
        before = self.revision() if test == "set" else 0
        log = os.path.join(self.space.path, "h2load")
        if os.path.exists(log):
            os.remove(log)
        method = "Put" if test == "set" else "Range"
        out, wall, cpu, _ = run(["h2load", "-t", "1", "-c", str(connections), "-m", "1", "-n", str(requests), "-d",
                                 self.request_files[test], "--log-file", log, "-H", "content-type: application/grpc",
                                 "-H", "te: trailers", f"{self.leader}/etcdserverpb.KV/{method}"], 120)
        rate = next((float(line.split()[3]) for line in out.splitlines() if line.startswith("finished in")), None)
        totals = next((line for line in out.splitlines() if line.startswith("requests:")), "")
        if rate is None or " 0 failed" not in totals or " 0 errored" not in totals:
            raise Problem(f"unexpected output of h2load: {totals or out[-300:]}")
        # h2load counts refused Puts as successful, so the revision of the store must prove that all were executed.
        if test == "set" and self.revision() - before != requests:
            raise Problem(f"etcd executed {self.revision() - before} of {requests} puts")
        # Each line of the log has the start of a request, its HTTP status, and its latency in microseconds.
        with open(log) as f:
            times = sorted(int(line.split()[2]) for line in f)
        return Load(rate, times[len(times) // 2], times[len(times) * 99 // 100], cpu / wall)


def start_cluster(space):
    """Starts three nodes of Mneme with one shard and without balancing. Returns the port of the leader."""
    port = Cluster(space, 1).leader().port
    wait_for(space, port)
    return port


def measure(report, flags):
    with Workspace() as space:
        ours = start_cluster(space)
        theirs = Etcd(space)
        # Warm up both, and create the key for "get" in Mneme.
        redis_benchmark(ours, "set", 50, 50_000)
        theirs.load("set", 50, 5_000)
        for test, connections, target, our_requests, their_requests in MEASUREMENTS:
            name = f"{test.upper()} {connections}"
            if flags.only not in name:
                continue

            # The number of requests for this part of a turn, the same for each connection.
            def count(requests, part):
                return max(int(requests * flags.scale * part) // connections, int(MIN_REQUESTS * part)) * connections
            p99 = compare(report, "cluster", name, target,
                          lambda part: redis_benchmark(ours, test, connections, count(our_requests, part),
                                                       size=VALUE_BYTES),
                          lambda part: theirs.load(test, connections, count(their_requests, part)),
                          flags.turns, "etcd")
            report.add(Figure("cluster", f"{name}, p99", "x etcd's", p99[0] / p99[1], MAX_P99_RATIO, at_most=True))
            if LEADS_SHARD not in ask(ours, "INFO", "consensus"):
                raise Problem("the leader of Mneme changed during the measurement")
