"""Helpers for all parts of script/bench: Workspace runs servers, compare() measures load, Report collects figures."""
import contextlib
import ctypes
import json
import os
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time
from dataclasses import asdict, dataclass, field

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("MNEME_BENCH_BUILD") or os.path.join(ROOT, "build", "release")  # script/bench sets it
MNEME = os.environ.get("MNEME_BENCH_BINARY") or os.path.join(BUILD, "mneme")  # set it to measure another build

sys.path.append(os.path.join(ROOT, "tests", "real"))
import harness  # noqa: E402

Problem = harness.Failed  # a measurement has failed; the message says why
free_ports = harness.free_ports


@dataclass
class Figure:
    part: str
    name: str
    unit: str
    value: float  # compared with the target; a ratio if another system was measured, too
    target: float | None = None
    at_most: bool = False  # the target is an upper bound
    details: dict = field(default_factory=dict)

    def reached(self):
        if self.target is None:
            return None
        return self.value <= self.target if self.at_most else self.value >= self.target

    def json(self):
        return {**asdict(self), "reached": self.reached()}


def number(x):
    if x >= 1000:
        return f"{x:,.0f}"
    return f"{x:.1f}" if x >= 100 else f"{x:.2f}" if x >= 1 else f"{x:.3g}"


def span(values):
    """Returns a text such as "0.85..1.10", which tables.select() reads as two numbers."""
    return f"{number(min(values))}..{number(max(values))}"


class Report:
    def __init__(self, as_json):
        self.as_json = as_json
        self.figures = []
        self.skipped = []

    def say(self, text):
        if not self.as_json:
            print(text, flush=True)

    def add(self, figure):
        self.figures.append(figure)
        if self.as_json:
            return
        verdict = ""
        if figure.target is not None:
            sign = "at most" if figure.at_most else "at least"
            verdict = f"{sign} {number(figure.target)}: "
            if figure.reached():
                verdict += "reached"
            else:
                verdict += f"SHORT by {abs(figure.value / figure.target - 1):.0%}" if figure.target else "SHORT"
        notes = ", ".join(f"{k} {number(v) if isinstance(v, (int, float)) else v}" for k, v in figure.details.items())
        print(f"  {figure.name:<34} {number(figure.value):>10} {figure.unit:<16} {verdict:<28} {notes}", flush=True)

    def skip(self, part, why):
        self.skipped.append({"part": part, "why": why})
        self.say(f"  not measured: {why}")

    def finish(self):
        if self.as_json:
            print(json.dumps({"figures": [f.json() for f in self.figures], "skipped": self.skipped}))
            return
        judged = [f for f in self.figures if f.target is not None]
        short = [f for f in judged if not f.reached()]
        print(f"{len(judged) - len(short)} of {len(judged)} targets reached"
              + ("; short: " + ", ".join(f"{f.part} {f.name}" for f in short) if short else ""))


class Workspace:
    """A temporary directory on the disk of the build, and the servers that run in it. Both are removed at the end."""

    def __enter__(self):
        self.mark = harness.mark()
        os.makedirs(os.path.join(ROOT, "build"), exist_ok=True)
        self.path = harness.temporary_directory("bench-", os.path.join(ROOT, "build"))
        self.servers = []
        return self

    def __exit__(self, *exc):
        with contextlib.suppress(subprocess.TimeoutExpired):
            harness.terminate_all(self.servers, 10)
        harness.clean_up(self.mark)
        return False

    def start(self, name, command):
        server = harness.start(command, os.path.join(self.path, name + ".log"), cwd=self.path,
                               preexec_fn=die_with_parent)
        server.name = name
        self.servers.append(server)
        return server

    def log(self, name):
        with open(os.path.join(self.path, name + ".log"), errors="replace") as log:
            return log.read()[-2000:]

    def wait_until(self, what, ready, seconds=30):
        def supervised():
            for server in self.servers:
                if server.poll() is not None:
                    raise Problem(f"{server.name} ended with {server.returncode}: {self.log(server.name)}")
            with contextlib.suppress(OSError):
                return ready()
        return harness.wait_until(supervised, seconds, f"{what} is ready", interval=0.05)


def die_with_parent():
    """Ends this process when its parent dies, so that a killed benchmark leaves no server behind."""
    ctypes.CDLL(None).prctl(1, signal.SIGTERM)  # PR_SET_PDEATHSIG


def run(command, seconds=300, accept=(0,), **options):
    """Runs a command to its end. Returns stdout, wall time and CPU time in seconds, and the peak memory in KiB."""
    begin = time.monotonic()
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                               text=True, preexec_fn=die_with_parent, **options)
    timer_fired = []
    timer = threading.Timer(seconds, lambda: (timer_fired.append(1), process.kill()))
    timer.daemon = True  # or an interrupted benchmark would wait for it
    timer.start()
    errors = []
    reader = threading.Thread(target=lambda: errors.append(process.stderr.read()))
    reader.start()
    out = process.stdout.read()
    reader.join()
    _, status, usage = os.wait4(process.pid, 0)
    timer.cancel()
    process.returncode = os.waitstatus_to_exitcode(status)
    wall = time.monotonic() - begin
    if timer_fired:
        raise Problem(f"{os.path.basename(command[0])} took longer than {seconds} s")
    if process.returncode not in accept:
        raise Problem(f"{' '.join(command[:6])} ended with {process.returncode}: {(errors[0] or out)[-500:]}")
    return out, wall, usage.ru_utime + usage.ru_stime, usage.ru_maxrss


def ask(port, *words):
    """Sends one RESP request and returns the raw reply as text."""
    with socket.create_connection(("127.0.0.1", port), timeout=5) as s:
        s.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w.encode()) for w in words))
        return s.recv(65536).decode(errors="replace")


def cpu_seconds_of(pid):
    """Returns the user and system time that a process has used so far, with all its threads."""
    with open(f"/proc/{pid}/stat") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@dataclass
class Load:
    rate: float  # requests per second
    p50_us: float
    p99_us: float
    generator: float  # CPU time of the load generator per second, in cores


def redis_benchmark(port, test, connections, requests, pipeline=1, keys=None, size=100):
    command = ["redis-benchmark", "-p", str(port), "-t", test, "-d", str(size), "-n", str(requests), "-c",
               str(connections), "-P", str(pipeline), "--csv"]
    if keys:
        command += ["-r", str(keys)]
    out, wall, cpu, _ = run(command, 120)
    rows = [line.replace('"', "").split(",") for line in out.splitlines() if line.startswith('"')]
    if len(rows) != 2 or rows[0][1] != "rps":
        raise Problem(f"unexpected output of redis-benchmark: {out[-300:]}")
    row = dict(zip(rows[0], rows[1]))
    return Load(float(row["rps"]), float(row["p50_latency_ms"]) * 1000, float(row["p99_latency_ms"]) * 1000, cpu / wall)


def mneme_bench(port, test, connections, requests, size=100, keys=1, options=()):
    """Measures with `mneme bench`, which needs less CPU time than redis-benchmark and so leaves more to the servers."""
    out, wall, cpu, _ = run([MNEME, "bench", "-p", str(port), "--mix", test, "--clients", str(connections), "--requests",
                             str(requests), "--size", str(size), "--keys", str(keys), "--json", *options], 120)
    done = json.loads(out)
    if done["errors"] or done["lost_connections"]:
        raise Problem(f"mneme bench reported errors: {done['errors']}, {done['lost_connections']} lost connections")
    return Load(done["per_second"], done["latency_ns"]["p50"] / 1000, done["latency_ns"]["p99"] / 1000, cpu / wall)


def compare(report, part, name, target, ours, theirs, turns, peer):
    """Measures both systems in turns, beginning with each alternately. `ours` and `theirs` return a Load. Reports the
    ratio of the median rates, and returns the median 99th percentiles of both, in us."""
    loads = ([], [])
    ours(0.2)
    theirs(0.2)
    for turn in range(turns):
        order = (0, 1) if turn % 2 == 0 else (1, 0)
        for side in order:
            loads[side].append((ours, theirs)[side](1.0))
    rate = [statistics.median(l.rate for l in side) for side in loads]
    ratios = [own.rate / other.rate for own, other in zip(*loads)]
    report.add(Figure(part, name, f"x {peer}", rate[0] / rate[1], target, details={
        "ours/s": rate[0], "theirs/s": rate[1],
        "p50 us": "/".join(number(statistics.median(l.p50_us for l in side)) for side in loads),
        "p99 us": "/".join(number(statistics.median(l.p99_us for l in side)) for side in loads),
        "generator's CPU": "/".join(f"{100 * statistics.median(l.generator for l in side):.0f}%" for side in loads),
        "turns": span(ratios)}))
    return [statistics.median(l.p99_us for l in side) for side in loads]


class Node(harness.Node):
    """A node in a Workspace. The waits of the Workspace fail if the node ends without kill()."""

    def __init__(self, binary, directory, *place, space, flags=(), **options):
        directory = os.path.join(space.path, directory)
        os.makedirs(directory, exist_ok=True)
        super().__init__(binary, directory, *place, flags=["--log", "warn", *flags], listen=True, **options)
        self.space = space

    def start(self):
        self.process = self.space.start(os.path.relpath(self.data, self.space.path), self.wrapper + self.command)

    def kill(self):
        self.space.servers.remove(self.process)
        super().kill()


class Cluster(harness.Cluster):
    """A cluster in a Workspace. The nodes serve when the constructor returns."""

    def __init__(self, space, shards, *flags, binary=MNEME, **options):
        super().__init__(binary, harness.temporary_directory("cluster-", space.path), shards=shards, flags=flags,
                         make_node=Node, space=space, **options)
        self.space = space
        self.start(version=1)  # the binary may be of any release

    def operate(self, *words, port=None):
        out, *_ = run([MNEME, "cluster", *words, "--node", f"127.0.0.1:{port or self.ports[0]}", "--json"], 100,
                      accept=(0, 1) if words == ("status",) else (0,))  # 1: a replica is missing
        return json.loads(out)

    def status(self):
        try:
            return self.operate("status")
        except Problem:
            return {"shards": [{"leader": 0}]}


def wait_for(space, port):
    space.wait_until(f"a server on port {port}", lambda: ask(port, "SET", "ready", "1").startswith("+OK"))


def make_leader(space: Workspace, node: Node, shard: int) -> None:
    def leads() -> bool:
        run([MNEME, "cluster", "transfer", str(shard), f"n{node.id}", "--node", node.address], accept=(0, 69))
        status = json.loads(run([MNEME, "cluster", "status", "--json", "--node", node.address], accept=(0, 1))[0])
        return any(one["group"] == shard and one["leader"] == node.id for one in status["shards"])

    space.wait_until(f"n{node.id} as the leader of shard {shard}", leads)


def start_node(space, name, *flags, binary=MNEME, **options):
    """Returns a single node that has taken a write. A later node with the same name has the same data."""
    node = Node(binary, name, space=space, flags=flags, **options)
    node.start()
    wait_for(space, node.port)
    return node
