"""Measures what operating a node costs: TLS beside Valkey's, metrics, and a backup beside the disk.

One node has 50 connections. *Metrics* are histograms, the slow log and a scrape each second, switched on and off in
alternate turns; the turns vary by more than the cost to be measured. `redis-benchmark` limits the rates of GET.

The backup is a full one of 5 million keys times `--scale`, to the node's own disk. It competes with the node and the
load generator for the cores. The rows *on idle cores* run it as `chrt --idle 0 mneme backup`.
"""
import itertools
import os
import shutil
import statistics
import subprocess
import threading
import time
import urllib.request
from pathlib import Path

from common import MNEME, Figure, Node, Problem, Workspace, ask, compare, free_ports, run, start_node
from storage import KEYS, KEYS_PER_MSET, MIB, benchmark, pipe, write_load

HOT_KEYS = 100_000
SET = ("SET", "key:__rand_int__", "v" * 100)
GET = ("GET", "key:__rand_int__")
# name, command, pipelined requests, requests per turn
LOADS = [("SET 50", SET, 1, 80_000), ("GET 50", GET, 1, 120_000),
         ("SET 50 pipelined 16", SET, 16, 600_000), ("GET 50 pipelined 16", GET, 16, 1_500_000)]


def make_certificate(space):
    certificate, key = (os.path.join(space.path, name) for name in ("certificate", "key"))
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=n",
         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate])
    return certificate, key


def tls(report, flags, space):
    if not shutil.which("valkey-server"):
        return report.skip("operations", "TLS needs valkey-server on PATH")
    ours, theirs = free_ports(2)
    certificate, key = make_certificate(space)
    Node(MNEME, "mneme", space=space, port=ours,
         flags=["--tls-cert", certificate, "--tls-key", key, "--tls-ca", certificate]).start()
    space.start("valkey", ["valkey-server", "--port", "0", "--tls-port", str(theirs), "--bind", "127.0.0.1",
                           "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no",
                           "--appendonly", "yes", "--appendfsync", "always", "--save", ""])
    secure = ("--tls", "--cacert", certificate)
    for port in (ours, theirs):
        space.wait_until("a server", lambda: "OK" in run(["redis-cli", "-p", str(port), *secure, *SET],
                                                         accept=(0, 1))[0])
        benchmark(port, HOT_KEYS, 5 * HOT_KEYS, *secure, *SET)
    for name, command, pipeline, requests in LOADS:
        def load(port):
            return lambda part: benchmark(port, HOT_KEYS, int(requests * flags.scale * part), *secure, *command,
                                          pipeline=pipeline)
        compare(report, "operations", f"TLS, {name}", 1.0, load(ours), load(theirs), flags.turns, "valkey")


def metrics(report, flags, space):
    """One node, in turns with histograms, the slow log and a scrape each second, and without all three."""
    admin, = free_ports(1)
    port = start_node(space, "mneme", "--admin", f"127.0.0.1:{admin}").port
    benchmark(port, HOT_KEYS, 5 * HOT_KEYS, *SET)
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def scrape(done):
        while browser.open(f"http://127.0.0.1:{admin}/metrics").read() and not done.wait(1):
            pass

    def load(is_watched, part):
        reply = ask(port, "CONFIG", "SET", "latency-tracking", "yes" if is_watched else "no",
                    "slowlog-log-slower-than", "10000" if is_watched else "-1")
        if not reply.startswith("+OK"):
            raise Problem(reply)
        done = threading.Event()
        if is_watched:
            threading.Thread(target=scrape, args=(done,)).start()
        try:
            return benchmark(port, HOT_KEYS, int(requests * flags.scale * part), *command, pipeline=pipeline)
        finally:
            done.set()

    for name, command, pipeline, requests in LOADS[1:]:
        compare(report, "operations", f"metrics, {name}", 0.98, lambda part: load(True, part),
                lambda part: load(False, part), 2 * flags.turns + 1, "without")


def seconds_to_write(path, size):
    block = os.urandom(MIB)
    begin = time.monotonic()
    with open(path, "wb", buffering=0) as file:
        for _ in range(size // MIB):
            file.write(block)
        os.fsync(file.fileno())
    seconds = time.monotonic() - begin
    os.remove(path)
    return seconds


def p99_during(command, load):
    """Repeats a short load while the command runs. Returns the median of its 99th percentiles."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        found = [load().p99_us]
        while process.poll() is None:
            found.append(load().p99_us)
        if process.returncode != 0:
            raise Problem(process.stderr.read())
    return statistics.median(found[:-1] or found)  # the last load has outlasted the command


def backup(report, flags, space):
    """All backups are full ones, to the node's own disk."""
    keys = round(KEYS * flags.scale / KEYS_PER_MSET) * KEYS_PER_MSET
    port = start_node(space, "mneme").port
    scratch, folder = (os.path.join(space.path, name) for name in ("scratch", "backup"))
    write_load(scratch, keys)
    pipe(port, [scratch])
    os.remove(scratch)
    command = [MNEME, "backup", folder, "--node", f"127.0.0.1:{port}"]
    run(command)

    def forget():
        shutil.rmtree(folder)
        os.sync()

    rates = []
    for _ in range(flags.turns):
        forget()
        seconds = run(command)[1]
        size = sum(path.stat().st_size for path in Path(folder).rglob("*"))
        rates.append((size / MIB / seconds, size / MIB / seconds_to_write(scratch, size)))
    ours, disk = map(statistics.median, zip(*rates))
    report.add(Figure("operations", "backup", "x the disk", ours / disk, 0.5,
                      details={"keys": keys, "MiB": size / MIB, "MiB/s": ours, "disk's MiB/s": disk}))
    # Here the command competes with the node and the load generator for cores, unless it takes only idle ones.
    wrappers = [[]] if flags.published else [[], ["chrt", "--idle", "0"]]
    for words, wrapper in itertools.product((GET, SET), wrappers):
        def load():
            return benchmark(port, keys, 10_000, *words, pipeline=1)
        turns = []
        for _ in range(flags.turns):
            forget()
            turns.append((p99_during(["sleep", "1"], load), p99_during(wrapper + command, load)))
        calm, busy = map(statistics.median, zip(*turns))
        name = f"backup{' on idle cores' if wrapper else ''}, p99 of {words[0]}"
        report.add(Figure("operations", name, "x without", busy / calm, 2, at_most=True,
                          details={"us": busy, "us without": calm}))
    empty = Node(MNEME, "empty", space=space).started(30).port
    seconds = run([MNEME, "restore", folder, "--node", f"127.0.0.1:{empty}"])[1]
    if ask(empty, "DBSIZE") != ask(port, "DBSIZE"):
        raise Problem("the restored node has another number of keys")
    report.add(Figure("operations", "restore", "keys/s", keys / seconds))


def measure(report, flags):
    for part in (tls, backup) if flags.published else (tls, metrics, backup):
        if flags.only.lower() in part.__name__:
            with Workspace() as space:
                part(report, flags, space)
