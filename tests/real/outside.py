"""Runs Redis's cluster clients while shards split and move and nodes are killed, and checks the recorded history.

Three kinds of clients run at the same time: RedisCluster of python3-redis, `redis-cli -c` and
`redis-benchmark --cluster`. Meanwhile this test splits shards, moves replicas, transfers leadership, and kills or
terminates nodes, in an order drawn from the seed. Then it checks the history of the RedisCluster clients with
`mneme check` and by counts, and reads all data back from every node. At the end it falsifies copies of the history, and
each falsified copy must fail the checks.

A run of redis-benchmark must succeed while shards are split or moved and leadership is transferred. It may fail or hang
if a node was stopped meanwhile. If redis-benchmark notices a lost connection while it reads, it exits with an error. If
it notices that while it writes, it drops the connection silently and waits forever for the replies. It also exits after
any error reply except MOVED and CLUSTERDOWN.
"""

import itertools
import logging
import os
import random
import re
import select
import shutil
import subprocess
import threading
import time
import traceback

import pytest

import harness
from harness import require
from support.cluster_operator import Operator
from support.history import OPERATIONS, History, is_done, is_open, linearizable, lost_writes, recording, wrong_counters
from support.writers import read_back

SHARDS = 8
LIBRARY_CLIENTS = 5  # of RedisCluster
CLI_SESSIONS = 2  # of redis-cli
TIME_LIMIT = 20  # time limit in seconds for single operations
STUCK_AFTER = 4  # seconds after a node was stopped until a running redis-benchmark counts as stuck

# Prefixes of keys. All clients share a few keys of the first three kinds. A key with ONCE is written only once.
CONTENDED, APPENDED, COUNTER, ONCE = "contended:", "appended:", "counter:", "once:"
# The calls of a LibraryClient, with their weights; see random_call().
CALLS = {"set": 3, "get": 6, "delete": 1, "append": 2, "get appended": 1, "incr": 3, "set once": 4}
# What redis-benchmark may print if a node was stopped during its run.
ERRORS_AFTER_STOP = re.compile(
    r"Error: (Server closed the connection|Connection reset by peer|Broken pipe)"
    r"|Could not connect to Redis at \S+ Connection refused"
    r"|Could not connect to server \S+"
    r"|Error from server( \S+)?: (CLUSTERDOWN|UNCERTAIN) .*"
)


class Background(threading.Thread):
    """A thread that calls step() repeatedly until finish() is called, and then close()."""

    def __init__(self):
        super().__init__(daemon=True)
        self.stopping = threading.Event()
        self.exception = None

    def run(self):
        try:
            while not self.stopping.is_set():
                self.step()
            self.close()
        except Exception as error:
            self.exception = error

    def close(self):
        pass

    def finish(self):
        """Ends the thread, waits for it, and raises the exception that has ended it, if any."""
        self.stopping.set()
        self.join(60)
        require(not self.is_alive(), f"the {type(self).__name__} thread must end within 60 s")
        if self.exception:
            raise self.exception


class LibraryClient(Background):
    """A client of the library redis-py. Its connections record all calls in `history`."""

    def __init__(self, number, seed, nodes, history):
        super().__init__()
        self.number = number
        self.random = random.Random(f"{seed}:{number}")
        self.nodes = nodes
        self.history = history
        self.client = None
        self.values = itertools.count(1)
        self.calls = 0
        self.errors = {}  # number of exceptions that RedisCluster has raised, by class

    def connect(self):
        """Returns a RedisCluster, or None if no node could be used."""
        import redis
        from redis.cluster import ClusterNode, RedisCluster

        for node in self.random.sample(self.nodes, len(self.nodes)):
            try:
                return RedisCluster(
                    startup_nodes=[ClusterNode("127.0.0.1", n.port) for n in self.nodes],
                    url=f"redis://127.0.0.1:{node.port}",
                    connection_class=recording(self.history, self.number),
                    read_from_replicas=self.number % 2 == 1,  # half of the clients
                    socket_timeout=5,
                )
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                self.count_error(error)
        return None

    def count_error(self, error):
        name = type(error).__name__
        if "cluster support disabled" in str(error) or "Cluster mode is not enabled" in str(error):
            self.history.strange.append(f"{name}: {error}")
        self.errors[name] = self.errors.get(name, 0) + 1

    def step(self):
        import redis

        if self.client is None:
            self.client = self.connect()
            if self.client is None:
                time.sleep(0.1)
                return
        try:
            self.calls += 1
            self.random_call(self.client)
        except redis.ResponseError as error:
            self.count_error(error)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            self.count_error(error)
            self.client = None  # connect again, as an application would
        except IndexError as error:
            # redis-py's round robin overruns a list of replicas that has shrunk, also with Redis (its issue 3238). The
            # command has not been sent then.
            if traceback.extract_tb(error.__traceback__)[-1].name != "get_node_from_slot":
                raise
            self.count_error(error)
            self.client = None
        time.sleep(0.002)

    def random_call(self, client):
        value = f"{self.number}.{next(self.values)}"
        key = CONTENDED + str(self.random.randrange(4))
        kind = self.random.choices(list(CALLS), list(CALLS.values()))[0]
        if kind == "set":
            client.set(key, value)
        elif kind == "get":
            client.get(key)
        elif kind == "delete":
            client.delete(key)
        elif kind == "append":
            client.append(APPENDED + str(self.random.randrange(2)), value + ";")
        elif kind == "get appended":
            client.get(APPENDED + str(self.random.randrange(2)))
        elif kind == "incr":
            client.incr(COUNTER + str(self.random.randrange(3)))
        else:
            client.set(f"{ONCE}{value}", value)


class CliSession(Background):
    """A `redis-cli -c` session that increments its own key.

    When redis-cli loses its connection, it reconnects and repeats the command. So for each lost connection, one INCR
    may have been executed twice. Only a stopped node may cause a lost connection.
    """

    LOST = ("Could not connect to Redis", "Error: Server closed the connection", "Error: Connection reset by peer")

    def __init__(self, number, port):
        super().__init__()
        # The sessions begin on different nodes and use one slot, so one is redirected whichever node leads.
        self.key = f"{{cli}}:{number}"
        self.process = subprocess.Popen(
            ["redis-cli", "-c", "-p", str(port)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        )  # fmt: skip
        harness.adopt(self.process)
        self.buffer = b""
        self.last = 0
        self.acknowledged = self.unknown = self.refused = self.redirected = self.commands = 0

    def read_line(self):
        while b"\n" not in self.buffer:
            require(select.select([self.process.stdout], [], [], TIME_LIMIT)[0],
                    f"redis-cli must print a line within {TIME_LIMIT} s: {self.buffer}")
            got = os.read(self.process.stdout.fileno(), 65536)
            require(got, f"redis-cli must not end: {self.buffer}")
            self.buffer += got
        line, self.buffer = self.buffer.split(b"\n", 1)
        return line.decode()

    def send(self, words):
        self.process.stdin.write(words.encode() + b"\n")
        self.process.stdin.flush()

    def exchange(self, words):
        """Sends a command and returns the lines that redis-cli prints for it.

        redis-cli does not mark the end of a reply. So an ECHO with a unique text follows each command. It is sent again
        if the connection was lost.
        """
        self.commands += 1
        end = f"end-{self.commands}"
        self.send(words)
        self.send(f"ECHO {end}")
        lines = []
        while (line := self.read_line()) != end:
            lines.append(line)
            if line.startswith(self.LOST):
                time.sleep(0.1)
                self.send(f"ECHO {end}")
        return lines

    def step(self):
        if self.commands % 50 == 0:
            self.exchange("CLUSTER NODES")  # nodes send MOVED only on connections that have read the slot map
        for line in self.exchange(f"INCR {self.key}"):
            self.count_line(line)
        time.sleep(0.005)

    def count_line(self, line):
        if line.isdigit():
            require(int(line) > self.last, f"{self.key} must increase: {line} after {self.last}")
            self.last = int(line)
            self.acknowledged += 1
        elif line.startswith("-> Redirected"):
            self.redirected += 1
        elif line.startswith("UNCERTAIN"):
            self.unknown += 1
        elif line.startswith(("CLUSTERDOWN", "LOADING", *self.LOST)):
            self.refused += 1
        else:  # a repeated ECHO may have been executed twice
            require(line == "" or line.startswith("end-"), f"unexpected output of redis-cli: {line!r}")

    def close(self):
        self.process.stdin.close()
        require(self.process.wait(TIME_LIMIT) == 0, "redis-cli must end with exit code 0")


class Benchmark(Background):
    """Runs `redis-benchmark --cluster` repeatedly. Each run begins while all nodes are up."""

    def __init__(self, cluster, disruptions):
        super().__init__()
        self.cluster = cluster
        self.disruptions = disruptions
        self.flawless = 0  # runs without an error
        self.through_changes = 0  # of these: runs during which shards changed, but no node was stopped
        self.failed = 0  # runs that ended with an error after a node was stopped
        self.stuck = 0  # runs that did not end after a node was stopped

    def step(self):
        self.stopping.wait(0.2)
        before = self.disruptions.counts()
        if before.down:
            return
        text, code = self.benchmark(self.cluster.nodes[0].port)
        after = self.disruptions.counts()
        errors = [line for line in text.splitlines() if "rror" in line or "Could not" in line or "Invalid" in line]
        rates = dict(re.findall(r'"(SET|GET)","([0-9.]+)"', text))
        if code == 0 and not errors and set(rates) == {"SET", "GET"}:
            self.flawless += 1
            self.through_changes += before.stops == after.stops and before.changes != after.changes
            return
        if "Invalid cluster: 1 node(s)" in text:
            return  # one node leads all shards, which redis-benchmark does not accept as a cluster
        require(before.stops != after.stops, f"redis-benchmark: exit code {code}, and no node was stopped: {text}")
        for line in errors:
            require(ERRORS_AFTER_STOP.fullmatch(line.strip()), f"unexpected error of redis-benchmark: {line!r}: {text}")
        self.failed += code is not None
        self.stuck += code is None

    def benchmark(self, port):
        """Runs redis-benchmark. Returns its output and exit code; None instead of the code: it did not end."""
        options = ["-t", "set,get", "-n", "10000", "-c", "12", "-r", "1000", "--csv"]
        process = subprocess.Popen(
            ["redis-benchmark", "--cluster", "-p", str(port), *options],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip
        harness.adopt(process)
        begun = time.monotonic()
        stops, stopped_at = self.disruptions.stops, None
        while time.monotonic() - begun < TIME_LIMIT:
            try:
                return process.communicate(timeout=0.2)[0], process.returncode
            except subprocess.TimeoutExpired:
                pass
            if self.disruptions.stops != stops:
                stopped_at = stopped_at or time.monotonic()
                if time.monotonic() - stopped_at > STUCK_AFTER:
                    break
        process.kill()
        return process.communicate()[0], None


class DisruptionCounts:
    """The counters of Disruptions at one moment, and whether a node is down."""

    def __init__(self, changes, stops, down):
        self.changes, self.stops, self.down = changes, stops, down


class Disruptions:
    """Changes shards and stops nodes in random order, and counts both."""

    def __init__(self, binary, cluster, random_numbers):
        self.binary = binary
        self.cluster = cluster
        self.random = random_numbers
        self.changes = self.stops = 0
        self.down = False

    def counts(self):
        return DisruptionCounts(self.changes, self.stops, self.down)

    def operator(self):
        """Returns an Operator that sends its commands to a random running node."""
        return Operator(self.binary, self.random.choice([n for n in self.cluster.nodes if n.alive()]).port)

    def shard(self):
        """Returns a random shard, as `mneme cluster status` reports it. Group 1 holds the shard map and no keys."""
        shards = self.operator().status()["shards"]
        return self.random.choice([s for s in shards if s["group"] != 1])

    def change(self, *words):
        """Runs a command of `mneme cluster` and waits until the change is done."""
        answer = self.operator().json(*words, "--wait", f"{TIME_LIMIT}s")
        require(answer["outcome"] == "done", f"{' '.join(words)}: {answer}")
        self.changes += 1

    def split(self):
        self.change("split", str(self.shard()["group"]))

    def transfer(self, transferee=None):
        """Transfers leadership of a random shard, to a random node by default."""
        shard = self.shard()
        if shard["leader"] == transferee:
            return
        transferee = transferee or self.random.choice([n.id for n in self.cluster.nodes if n.id != shard["leader"]])
        self.change("transfer", str(shard["group"]), f"n{transferee}")

    def move(self):
        """Moves a replica from one node to another.

        Every node has a replica of every shard. So the target's replica is removed first, and the source gets a new one
        afterwards.
        """
        group = str(self.shard()["group"])
        source, target = self.random.sample([n.id for n in self.cluster.nodes], 2)
        self.change("remove", f"n{target}", "--shard", group)
        self.change("move", group, f"n{source}", f"n{target}")
        self.change("add", group, f"n{source}")

    def stop(self, stop_node):
        """Stops a random node with stop_node(node), and restarts it when the other nodes lead all shards."""
        victim = self.random.choice(self.cluster.nodes)
        print(f"  node {victim.id}", flush=True)
        self.stops += 1
        self.down = True
        stop_node(victim)
        self.wait_until_led({0, victim.id})
        time.sleep(0.5)
        victim.start()
        victim.wait_ready(TIME_LIMIT)
        self.wait_until_led({0})
        harness.wait_until(lambda: self.operator().status()["wrong"] == [], TIME_LIMIT, "status reports no problem")
        self.down = False
        # A node that leads no shard is not a master, so cluster clients would send it no writes.
        self.transfer(victim.id)

    def wait_until_led(self, excluded):
        """Waits until no shard's leader is in `excluded`. Leader 0 means that the shard has none."""
        def led():
            done = self.operator().run("status", "--json")
            status = harness.as_json(done.stdout)
            return status and all(s["leader"] not in excluded for s in status["shards"])

        harness.wait_until(led, TIME_LIMIT, "all shards have a leader")

    def kill(self):
        self.stop(lambda victim: victim.kill())

    def terminate(self):
        def terminate(victim):
            require(victim.terminate(TIME_LIMIT) == 0, f"SIGTERM must end the node: {victim.output()}")

        self.stop(terminate)

    def run(self):
        steps = [self.split] * 3 + [self.move] * 3 + [self.transfer] * 4 + [self.kill] * 2 + [self.terminate]
        self.random.shuffle(steps)
        for step in steps:
            print(step.__name__, flush=True)
            step()
            time.sleep(0.3)

    def change_until(self, is_enough):
        """Moves replicas and leadership, and stops no node, until is_enough() is true or the time is up."""
        deadline = time.monotonic() + 2 * TIME_LIMIT
        while not is_enough() and time.monotonic() < deadline:
            self.random.choice([self.move, self.transfer])()
            time.sleep(0.3)


def read_all(history, nodes):
    """Reads every key from its leader with a new client, which it returns. The history records these reads, too."""
    reader = LibraryClient(LIBRARY_CLIENTS, 0, nodes, history)
    reader.number = LIBRARY_CLIENTS + 1 - (LIBRARY_CLIENTS + 1) % 2  # an even number reads from leaders
    client = harness.wait_until(reader.connect, TIME_LIMIT, "a client connects")
    for key in sorted({o["key"] for o in history.operations}):
        client.get(key)
    return client


def check_whole_keyspace(client, nodes, keys):
    """Checks KEYS, DBSIZE and SCAN, then removes all keys with FLUSHALL. Returns how many keys there were.

    `client` is a RedisCluster, which sends these commands to all masters. A single node replies for all shards, too.
    """
    import redis

    everything = {k.decode() for k in client.keys()}
    require(keys <= everything, f"KEYS must return all keys, but lacks {sorted(keys - everything)[:5]}")
    require(client.dbsize() == len(everything), f"DBSIZE is {client.dbsize()}, but there are {len(everything)} keys")
    scanned = {k.decode() for k in client.scan_iter(count=1000)}
    require(scanned == everything, f"scan_iter must return {len(everything)} keys, not {len(scanned)}")
    for node in nodes:
        plain = redis.Redis(host="127.0.0.1", port=node.port)
        require(plain.dbsize() == len(everything),
                f"node {node.id}: DBSIZE is {plain.dbsize()} instead of {len(everything)}")
        scanned = [k.decode() for k in plain.scan_iter(count=1000)]
        require(sorted(scanned) == sorted(everything),
                f"node {node.id}: SCAN must return each of {len(everything)} keys once")
    client.flushall()
    require(client.dbsize() == 0 and client.keys() == [], "FLUSHALL on every master must remove all keys")
    return len(everything)


def find_errors(binary, path, operations):
    """Checks a history in three ways. Returns the errors that each check has found, by its name."""
    is_linearizable, output = linearizable(binary, path, operations)
    return {
        "mneme check": [] if is_linearizable else [output],
        "the count of INCRs": wrong_counters(operations, COUNTER),
        "the list of SETs": lost_writes(operations, ONCE),
    }


def check_history(binary, path, history):
    kinds = {o["op"] for o in history.operations if is_done(o)}
    require(kinds == set(OPERATIONS.values()), f"every kind of operation must be recorded: {kinds}")
    require(history.strange == [], f"clients got errors that nodes must never send: {history.strange[:5]}")
    begun = time.monotonic()
    for name, found in find_errors(binary, path, history.operations).items():
        require(found == [], f"{name}: {found[:5]}")
    print(f"history checked in {time.monotonic() - begun:.2f} s", flush=True)


class Falsifier:
    """Checks that the checks work: each falsified copy of a correct history must fail one of them.

    A copy has only the operations on one key, so that the checks take little time.
    """

    def __init__(self, binary, path, operations):
        self.binary, self.path, self.operations = binary, path, operations

    def last(self, op, prefix, fits=lambda o: True):
        """Returns the operation `op` that returned last, of those that are done and for which fits() is true."""
        mine = (o for o in self.operations if o["op"] == op and o["key"].startswith(prefix) and is_done(o))
        return max(filter(fits, mine), key=lambda o: o["return"])

    def of_key(self, operation):
        return [o for o in self.operations if o["key"] == operation["key"]]

    def check_without(self, operation):
        """Removes an acknowledged operation; `mneme check` must notice."""
        rest = [o for o in self.of_key(operation) if o is not operation]
        require(not linearizable(self.binary, self.path, rest)[0],
                f"mneme check does not detect that this operation is missing: {operation}")

    def check_with_result(self, operation, result, check, prefix):
        """Replaces the result of a read; the function `check` must notice."""
        rest = [{**o, "result": result} if o is operation else o for o in self.of_key(operation)]
        require(check(rest, prefix) != [], f"{check.__name__} accepts {result} as the result of {operation}")

    def check_all_detected(self):
        read_values = {o.get("result") for o in self.operations if o["op"] == "get"}
        self.check_without(self.last("set", ONCE))
        self.check_without(self.last("set", CONTENDED, lambda o: o["value"] in read_values))
        self.check_without(self.last("append", APPENDED))
        self.check_with_result(self.last("get", ONCE), None, lost_writes, ONCE)
        counted = self.last("get", COUNTER)
        unknown = sum(o["op"] == "incr" and is_open(o) for o in self.of_key(counted))
        for wrong in (-unknown - 1, unknown + 1):
            self.check_with_result(counted, str(int(counted["result"]) + wrong), wrong_counters, COUNTER)


def missing_tools():
    """Returns why the test must be skipped, or None."""
    missing = [name for name in ("redis-cli", "redis-benchmark") if not shutil.which(name)]
    if missing:
        return f"{' and '.join(missing)} not found (apt install redis-tools)"
    try:
        from redis.cluster import RedisCluster  # noqa: F401
    except ImportError:
        return "python3-redis 4.1 or later not found (apt install python3-redis)"
    return None


@pytest.mark.filterwarnings("ignore:.*ClusterNode.__del__")  # this destructor of redis-py may fail
def test_cluster_clients_see_a_linearizable_history(binary, directory, option, caplog, request):
    if missing := missing_tools():
        pytest.skip(missing)
    caplog.set_level(logging.CRITICAL, "redis")  # redis-py logs every redirection with a stack trace
    seed = option("seed", 1)
    cluster = harness.Cluster(binary, directory, shards=SHARDS).start()
    disruptions = Disruptions(binary, cluster, random.Random(seed))
    disruptions.operator().json("init", "--wait", f"{TIME_LIMIT}s")
    disruptions.operator().json("copies", "2")  # so that move() may first remove a replica
    history = History()
    begun = time.monotonic()
    library_clients = [LibraryClient(i, seed, cluster.nodes, history) for i in range(LIBRARY_CLIENTS)]
    sessions = [CliSession(i, cluster.nodes[i % 3].port) for i in range(CLI_SESSIONS)]
    benchmark = Benchmark(cluster, disruptions)
    for one in (*library_clients, *sessions, benchmark):
        one.start()
        request.addfinalizer(one.stopping.set)
    disruptions.run()
    disruptions.change_until(lambda: have_progressed(history, sessions))
    # On a slow machine, every run of redis-benchmark so far may have met a stopped node.
    disruptions.change_until(lambda: benchmark.through_changes > 0)
    for one in (*library_clients, *sessions, benchmark):
        one.finish()
    print(f"clients ran for {time.monotonic() - begun:.1f} s", flush=True)

    client = read_all(history, cluster.nodes)
    path = os.path.join(directory, "history.jsonl")
    check_history(binary, option("keep", path), history)
    Falsifier(binary, path, history.operations).check_all_detected()
    report(history, library_clients, sessions, benchmark)
    for session in sessions:
        value = int(client.get(session.key))
        # After UNCERTAIN, and for each lost connection, one more INCR may have been executed.
        most = session.acknowledged + session.unknown + disruptions.stops
        require(session.acknowledged <= value <= most,
                f"{session.key} is {value}, not from {session.acknowledged} to {most}")
    sets = [o for o in history.operations if o["op"] == "set" and o["key"].startswith(ONCE) and is_done(o)]
    written = [(0, o["key"], o["value"]) for o in sets]
    for node in cluster.nodes:
        read_back(node, written)
    count = check_whole_keyspace(client, cluster.nodes, {key for _, key, _ in written})
    print(f"{len(written)} acknowledged SETs read back from every node; {count} keys by KEYS, DBSIZE and SCAN")
    for node in cluster.nodes:
        require(node.terminate() == 0, f"SIGTERM must end node {node.id} with exit code 0: {node.output()}")


def have_progressed(history, sessions):
    return sum(map(is_done, history.operations)) > 1000 and all(s.acknowledged > 100 for s in sessions)


def report(history, library_clients, sessions, benchmark):
    done = sum(map(is_done, history.operations))
    unknown = sum(map(is_open, history.operations))
    errors = {}
    for client in library_clients:
        for name, count in client.errors.items():
            errors[name] = errors.get(name, 0) + count
    print(
        f"RedisCluster: {sum(c.calls for c in library_clients)} calls, {done} operations done, {unknown} unknown, "
        f"{len(history.operations) - done - unknown} refused; errors {errors}"
    )
    for s in sessions:
        print(
            f"redis-cli -c: {s.acknowledged} acknowledged, {s.unknown} unknown, {s.refused} refused, "
            f"{s.redirected} redirected"
        )
    print(
        f"redis-benchmark: {benchmark.flawless} runs without an error, {benchmark.through_changes} of them while "
        f"shards changed; {benchmark.failed} failed after a node was stopped, {benchmark.stuck} did not end"
    )
    require(have_progressed(history, sessions), "the clients must make progress")
    require(sum(s.redirected for s in sessions) > 0, "redis-cli must follow MOVED at least once")
    require(benchmark.through_changes > 0, "one run of redis-benchmark must succeed while shards change")
