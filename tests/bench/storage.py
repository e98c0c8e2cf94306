"""Compares the storage engine with Valkey while all keys fit into memory, and with Kvrocks when a fifth of them do.

One node has 5 million keys times `--scale`, of 16 + 100 bytes, whose values do not compress. Files stay in the page
cache of the operating system, so no figure is that of a cold disk. The rows *small* are those beside Kvrocks. There
Mneme's `--max-memory` is a fifth of what Valkey needs, and at least 100 MiB; Kvrocks gets about as much, with 16
workers and LZ4. Kvrocks reads files on all cores, and Mneme on one.

Skewed keys follow Zipf's law, and each turn draws them anew. Written bytes are those that reach the device. A restart
replays up to 100,000 keys from files, so its time depends on the age of the last checkpoint.
"""
import os
import random
import shutil
import socket
import subprocess
import threading
import time

from common import (MNEME, Figure, Load, Node, Problem, Workspace, ask, compare, free_ports, redis_benchmark, run,
                    start_node, wait_for)

KEYS = 5_000_000
STRIDE = 1_000_003  # a prime, so that i * STRIDE % keys visits all keys, far from sorted
KEYS_PER_MSET = 100
PIPES = 8  # connections of a skewed load
MIB = 1 << 20
BYTES_PER_KEY = 172  # of Valkey; the small budget is a fifth of that
PUBLISHED_TURN = 0.2  # of the requests of a full turn


def key(number):
    """Names a key as redis-benchmark does: 16 bytes."""
    return b"$16\r\nkey:%012d\r\n" % number


def write_load(path, keys):
    """Writes MSET commands for all keys. A value is 100 random hexadecimal digits, which LZ4 cannot compress."""
    chance = random.Random(1)
    with open(path, "wb") as file:
        for first in range(0, keys, KEYS_PER_MSET):
            digits = chance.randbytes(50 * KEYS_PER_MSET).hex().encode()
            file.write(b"*%d\r\n$4\r\nMSET\r\n" % (1 + 2 * KEYS_PER_MSET) + b"".join(
                key((first + i) * STRIDE % keys) + b"$100\r\n" + digits[100 * i:100 * i + 100] + b"\r\n"
                for i in range(KEYS_PER_MSET)))


def write_skewed(folder, keys, requests):
    """Writes files of GET commands. The key of rank r has a probability proportional to 1/r (Zipf)."""
    chance = random.Random()  # a repeated sequence would come from the cache
    paths = [os.path.join(folder, f"skewed-{n}") for n in range(PIPES)]
    for path in paths:
        with open(path, "wb") as file:
            file.write(b"".join(b"*2\r\n$3\r\nGET\r\n" + key(int(keys ** chance.random()) * 7919 % keys)
                                for _ in range(requests // PIPES)))
    return paths


def pipe(port, paths):
    """Sends each file on a connection of its own. Returns the seconds until all replies have come."""
    begin = time.monotonic()
    clients = []
    for path in paths:
        with open(path, "rb") as file:
            clients.append(subprocess.Popen(["redis-cli", "-p", str(port), "--pipe", "--pipe-timeout", "120"],
                                            stdin=file, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
    for out in [client.communicate()[0] for client in clients]:
        if "errors: 0," not in out:
            raise Problem(f"redis-cli --pipe reports: {out[-300:]}")
    return time.monotonic() - begin


def benchmark(port, keys, requests, *command, pipeline=16):
    out, wall, cpu, _ = run(["redis-benchmark", "-p", str(port), "-n", str(requests), "-r", str(keys), "-c", "50",
                             "-P", str(pipeline), "--csv", *command], 120)
    row = out.splitlines()[-1].strip('"').split('","')
    return Load(float(row[1]), float(row[4]) * 1000, float(row[6]) * 1000, cpu / wall)


def field_of(pid, file, name):
    with open(f"/proc/{pid}/{file}", encoding="ascii") as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith(name))


def settle(server):
    """Waits until the server has written nothing for two seconds, so its compactions are done."""
    written = -1
    while written != (written := field_of(server.pid, "io", "write_bytes")):
        time.sleep(2)


def start_valkey(space, port):
    folder = os.path.join(space.path, "valkey")
    os.mkdir(folder)
    return space.start("valkey", ["valkey-server", "--port", str(port), "--bind", "127.0.0.1", "--appendonly", "yes",
                                  "--appendfsync", "always", "--save", "", "--dir", folder, "--loglevel", "warning"])


def start_kvrocks(space, port, budget):
    """A worker waits for its own syncs, so Kvrocks needs many workers for group commit."""
    buffer = max(budget // MIB // 6, 4)
    settings = {"port": port, "bind": "127.0.0.1", "dir": os.path.join(space.path, "kvrocks"), "workers": 16,
                "log-level": "warning", "rocksdb.write_options.sync": "yes", "rocksdb.compression": "lz4",
                "rocksdb.write_buffer_size": buffer, "rocksdb.max_write_buffer_number": 2,
                "rocksdb.block_cache_size": 3 * buffer}
    path = os.path.join(space.path, "kvrocks.conf")
    with open(path, "w", encoding="ascii") as file:
        file.writelines(f"{name} {value}\n" for name, value in settings.items())
    return space.start("kvrocks", ["kvrocks", "-c", path])


def written_to_disk(folder):
    """Returns the MiB written to the folder's device so far, or None. A process's own counter is too high with large
    folios, which count whole whenever a part of them changes."""
    os.sync()
    device = os.stat(folder).st_dev
    try:
        with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat", encoding="ascii") as file:
            return int(file.read().split()[6]) * 512 / MIB
    except OSError:
        return None


def load_both(space, servers, ports, path):
    """Returns the seconds that each server needs to load the file, and the MiB that reach the disk."""
    seconds, written = [], []
    for server, port in zip(servers, ports):
        wait_for(space, port)
        before = written_to_disk(space.path)
        seconds.append(pipe(port, [path]))
        settle(server)
        if before is not None:
            written.append(written_to_disk(space.path) - before)
    return seconds, written


def compare_loads(report, flags, ports, peer, lines):
    share = min(flags.scale, PUBLISHED_TURN) if flags.published else flags.scale
    for name, target, requests, load in lines:
        if flags.only in name:
            ours, theirs = [lambda part, port=port: load(port, int(requests * share * part)) for port in ports]
            compare(report, "storage", name, target, ours, theirs, flags.turns, peer)


def restart(report, space, node, port, keys):
    node.kill()
    restarted = Node(MNEME, "mneme", space=space, port=port)  # with default flags
    begin = time.monotonic()
    restarted.start()
    while time.monotonic() < begin + 60:
        try:
            if ask(port, "GET", f"key:{keys // 2:012d}").startswith("$100"):
                report.add(Figure("storage", "first GET after kill -9", "s", time.monotonic() - begin, 0.5, True))
                return
        except OSError:
            pass
        time.sleep(0.005)
    raise Problem("the node did not answer within a minute after its restart")


def beside_valkey(report, flags, keys, path):
    with Workspace() as space:
        ports = free_ports(2)
        servers = [start_node(space, "mneme", port=ports[0]), start_valkey(space, ports[1])]
        seconds, _ = load_both(space, servers, ports, path)
        report.add(Figure("storage", "bulk load by MSET", "x valkey", seconds[1] / seconds[0], 1.0,
                          details={"ours/s": keys / seconds[0], "theirs/s": keys / seconds[1], "keys": keys}))

        def compare_memory(name):
            for server in servers:
                settle(server)
            resident = [field_of(server.pid, "status", "VmRSS") / 1024 for server in servers]
            report.add(Figure("storage", name, "x valkey", resident[0] / resident[1], 1.0, True,
                              {"ours MiB": resident[0], "theirs MiB": resident[1]}))
        compare_memory("memory with all keys cached")
        field = ("hash:__rand_int__", "field")
        compare_loads(report, flags, ports, "valkey", [
            ("GET 50 pipelined 16", 1.0, 1_000_000, lambda port, n: redis_benchmark(port, "get", 50, n, 16, keys)),
            ("SET 50", 1.2, 120_000, lambda port, n: redis_benchmark(port, "set", 50, n, 1, keys)),
            ("SET 1000", 1.1, 120_000, lambda port, n: redis_benchmark(port, "set", 1000, n, 1, keys)),
            ("SET 50 pipelined 16", 1.2, 600_000, lambda port, n: redis_benchmark(port, "set", 50, n, 16, keys)),
            ("HSET 50 pipelined 16", 1.0, 600_000,
             lambda port, n: benchmark(port, 100_000, n, "HSET", *field, "v" * 20)),
            ("HGET 50 pipelined 16", 1.0, 1_000_000, lambda port, n: benchmark(port, 100_000, n, "HGET", *field))])
        compare_memory("memory after these writes")
        redis_benchmark(ports[0], "set", 50, 250_000, 16, keys)  # so that the log has entries to replay
        restart(report, space, servers[0], ports[0], keys)


def beside_kvrocks(report, flags, keys, path):
    budget = max(keys * BYTES_PER_KEY // 5, 100 * MIB)
    with Workspace() as space:
        ports = free_ports(2)
        servers = [start_node(space, "mneme", "--max-memory", f"{budget // MIB}mb", port=ports[0]),
                   start_kvrocks(space, ports[1], budget)]
        seconds, written = load_both(space, servers, ports, path)
        report.add(Figure("storage", "small: bulk load by MSET", "x kvrocks", seconds[1] / seconds[0],
                          details={"ours/s": keys / seconds[0], "theirs/s": keys / seconds[1]}))
        if written:
            report.add(Figure("storage", "small: bytes written by the load", "x kvrocks", written[0] / written[1], 0.8,
                              True, {"ours MiB": written[0], "theirs MiB": written[1]}))

        def skewed(port, requests):
            return Load(requests / pipe(port, write_skewed(space.path, keys, requests)), 0, 0, 0)
        compare_loads(report, flags, ports, "kvrocks", [
            ("small: GET uniform", 1.2, 200_000, lambda port, n: redis_benchmark(port, "get", 50, n, 16, keys)),
            ("small: GET skewed", 2.0, 400_000, skewed),
            ("small: SET 50", 3.0, 60_000, lambda port, n: redis_benchmark(port, "set", 50, n, 1, keys))])
        peaks = [field_of(server.pid, "status", "VmHWM") / 1024 for server in servers]
        report.add(Figure("storage", "small: peak memory", "x budget", peaks[0] * MIB / budget, 1.0, True,
                          {"ours MiB": peaks[0], "theirs MiB": peaks[1], "budget MiB": budget / MIB}))


def longest_wait(port, work):
    """Returns the longest time, in ms, that a client waits for a GET while work() runs."""
    done = threading.Event()
    waits = []

    def ask_on():
        with socket.create_connection(("127.0.0.1", port), timeout=30) as connection:
            while not done.wait(0.001):
                begin = time.monotonic()
                connection.sendall(b"GET absent\r\n")
                connection.recv(100)
                waits.append(time.monotonic() - begin)
    client = threading.Thread(target=ask_on)
    client.start()
    try:
        work()
    finally:
        done.set()
        client.join()
    return max(waits) * 1000


def stalls(report, keys, path):
    with Workspace() as space:
        node = start_node(space, "mneme")
        port = node.port
        load_both(space, [node], [port], path)

        def flush_all():
            ask(port, "FLUSHALL")
            time.sleep(3)

        def add(name, work):
            report.add(Figure("storage", f"longest wait: {name}", "ms", longest_wait(port, work), 20, True))
        add("flushes, compaction", lambda: run(["redis-benchmark", "-p", str(port), "-n", "1500000", "-r", str(keys),
                                                "-c", "4", "-P", "50", "-t", "set", "-d", "100", "-q"]))
        settle(node)
        add("FLUSHALL", flush_all)
        at = time.time() + 8
        benchmark(port, 10 ** 9, 400_000, "SET", "expiring:__rand_int__", "v", "PXAT", str(int(at * 1000)))
        time.sleep(max(at - time.time() - 0.5, 0))
        add("400,000 keys expire", lambda: time.sleep(4))


def measure(report, flags):
    keys = round(KEYS * flags.scale / KEYS_PER_MSET) * KEYS_PER_MSET
    with Workspace() as space:
        path = os.path.join(space.path, "load")
        write_load(path, keys)
        for peer, beside in (("valkey-server", beside_valkey), ("kvrocks", beside_kvrocks)):
            if shutil.which(peer):
                beside(report, flags, keys, path)
            else:
                report.skip("storage", f"{peer} is not on PATH")
        if not flags.published:
            stalls(report, keys, path)
