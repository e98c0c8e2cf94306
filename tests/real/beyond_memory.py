"""Tests a node that has five times more data than --max-memory.

The node loses no acknowledged write when it is killed again and again, and stays within its memory. Deleting keys
frees disk space. A hash of long values outgrows the memory. The long form is --memory=100 --rounds=200.
"""

import os
import random
import time

import pytest

import harness
from harness import Closed, Connection, bulk, request

MIB = 1 << 20
OK = b"+OK\r\n"
VALUE_BYTES = 2000
FIELDS = 500  # of the large hash
PIPELINE = 100
# A node keeps to a budget from this size on. Below it, code and buffers may come on top of the budget.
LEAST_KEPT_BUDGET = 100 * MIB
CODE_AND_BUFFERS = 32 * MIB


class Workload:
    """Writes to a node, and knows the values that each place may have. A place is a key, or a field of the hash."""

    def __init__(self, node, memory, seed):
        self.node = node
        self.memory = memory
        self.most_memory = memory + (0 if memory >= LEAST_KEPT_BUDGET else CODE_AND_BUFFERS)
        self.random = random.Random(seed)
        self.noise = self.random.randbytes(MIB)  # which cannot be compressed
        self.keys = [("GET", f"key:{i}") for i in range(5 * memory // VALUE_BYTES + 1)]
        self.fields = [("HGET", "hash", f"field:{i}") for i in range(FIELDS)]
        self.possible = {}  # by the command that reads the place: a set of versions; None: absent
        self.versions = 0
        self.counted = self.counts_sent = 0  # acknowledged and sent INCRs
        self.peak_kib = 0

    def value(self, version):
        if version is None:
            return None
        at = version * 7919 % (MIB - VALUE_BYTES)
        return b"%012d" % version + self.noise[at:at + VALUE_BYTES - 12]

    def write(self, connection, places, deleted=0.0, before_replies=None):
        """Writes or deletes each of the different places, in one pipeline with an INCR."""
        changes, commands = [], []
        for place in places:
            self.versions += 1
            version = None if self.random.random() < deleted else self.versions
            prefix = "H" if place[0] == "HGET" else ""
            commands.append([prefix + "SET", *place[1:], self.value(version)] if version else
                            [prefix + "DEL", *place[1:]])
            changes.append((place, version))
            self.possible.setdefault(place, {None}).add(version)
        self.counts_sent += 1
        connection.send(b"".join(request(*words) for words in [*commands, ["INCR", "counter"]]))
        if before_replies:
            before_replies()
        for place, version in changes:
            reply = connection.reply()[0]
            assert reply in (OK, b":0\r\n", b":1\r\n"), f"a write of {place} is answered by {reply!r}"
            self.possible[place] = {version}
        reply = connection.reply()[0]
        assert reply == b":%d\r\n" % self.counts_sent, f"INCR number {self.counts_sent} is answered by {reply!r}"
        self.counted = self.counts_sent

    def write_all(self, places, deleted=0.0):
        connection = Connection(self.node.port)
        for begin in range(0, len(places), PIPELINE):
            self.write(connection, places[begin:begin + PIPELINE], deleted)
        connection.close()

    def check(self, places):
        connection = Connection(self.node.port)
        for begin in range(0, len(places), PIPELINE):
            part = places[begin:begin + PIPELINE]
            for place, reply in zip(part, connection.ask_all(part)):
                value = bulk(reply)
                version = value and int(value[:12])
                assert version in self.possible[place] and (value is None or value == self.value(version)), (
                    f"{place} has version {version}, but may have only {self.possible[place]}")
                self.possible[place] = {version}
        count = int(bulk(connection.ask("GET", "counter")))
        assert self.counted <= count <= self.counts_sent, f"the counter is {count} after {self.counted} INCRs"
        self.counted = self.counts_sent = count
        connection.close()

    def check_all(self):
        self.check(self.keys + self.fields)
        expected = sum(self.possible[key] != {None} for key in self.keys) + 2
        size = Connection(self.node.port).ask("DBSIZE")
        assert size == b":%d\r\n" % expected, f"there are {expected} keys, but DBSIZE replies {size!r}"

    def check_memory(self):
        self.peak_kib = max(self.peak_kib, self.node.resident_kib(peak=True))
        assert self.peak_kib * 1024 <= self.most_memory, (
            f"the node took {self.peak_kib} KiB instead of at most {self.most_memory // 1024}")

    def write_until_killed(self):
        """Kills the node while it has writes that it has not acknowledged. Returns all written places."""
        def kill():
            self.check_memory()
            time.sleep(self.random.random() * 0.003)
            self.node.kill()

        connection, written = Connection(self.node.port), set()
        # Up to half of the memory is written, so the kill meets flushes and compactions in any phase.
        for left in range(self.random.randrange(self.memory // 2 // (PIPELINE * VALUE_BYTES)), -1, -1):
            places = self.random.sample(self.keys, PIPELINE) + self.random.sample(self.fields, 3)
            written.update(places)
            try:
                self.write(connection, places, 0.02, None if left else kill)
            except Closed:
                assert left == 0, f"the node has closed the connection: {self.node.output()}"
        connection.close()
        return sorted(written)


def kills_lose_nothing(binary, workload, rounds):
    node = workload.node
    workload.write_all(workload.keys + workload.fields)
    for number in range(rounds):
        written = workload.write_until_killed()
        if number % 20 == 0:
            harness.require_intact(binary, node.data)
        node.started(60)
        workload.check(written + workload.random.sample(workload.keys, 500))
        if (number + 1) % 20 == 0:
            print(f"  {number + 1} of {rounds} kills", flush=True)
    workload.check_all()
    workload.check_memory()
    storage = node.info("storage")
    assert int(storage["cached_keys"]) < len(workload.keys) / 4, f"most keys are only on disk: {storage}"
    print(f"  {rounds} kills, {workload.versions} writes, at most {workload.peak_kib // 1024} MiB resident", flush=True)


def sorted_bytes(node):
    total = 0
    for entry in os.scandir(f"{node.data}/sorted"):
        try:
            total += entry.stat().st_size
        except FileNotFoundError:
            pass  # compaction has removed the file
    return total


def deleting_frees_space(workload):
    node, data = workload.node, 5 * workload.memory
    assert sorted_bytes(node) > 0.8 * data, f"the files have the data: {sorted_bytes(node)} of {data} bytes"
    workload.write_all([key for i, key in enumerate(workload.keys) if i % 10 != 0], deleted=1)
    harness.wait_until(lambda: sorted_bytes(node) < 0.4 * data, 60, "the files shrink after 90 % of the keys are gone")
    workload.write_all(workload.keys[:1000])
    workload.check_all()
    workload.check_memory()


def hash_outgrows_memory(workload):
    connection, value = Connection(workload.node.port), workload.noise[:50_000]
    for field in range(workload.memory // len(value) + 1):
        assert connection.ask("HSET", "growing", field, value) == b":1\r\n", f"the hash takes field {field}"
    assert bulk(connection.ask("HGET", "growing", 0)) == value, "the hash can be read"
    # The large values do not fit into the gaps that evicted keys leave, so the node exceeds its budget for a moment.
    harness.wait_until(lambda: workload.node.resident_kib() * 1024 <= workload.most_memory, 20,
                       "the node returns to its budget")


@pytest.mark.timeout(0)  # the options scale the test
def test_a_node_serves_five_times_its_memory(binary, start_node, option):
    memory_mib = option("memory", 24)
    memory = memory_mib * MIB
    flags = ["--max-memory", f"{memory_mib}mb", "--no-balance"]
    if memory < LEAST_KEPT_BUDGET:
        flags += ["--segment", "8"]  # a start reads a whole segment into memory
    node = start_node(*flags)
    workload = Workload(node, memory, option("seed", 1))
    kills_lose_nothing(binary, workload, option("rounds", 3))
    deleting_frees_space(workload)
    hash_outgrows_memory(workload)
    assert Connection(node.port).ask("FLUSHALL") == OK, "FLUSHALL succeeds"
    harness.wait_until(lambda: sorted_bytes(node) < MIB, 60, "the files are removed after FLUSHALL")
    assert node.terminate() == 0, "SIGTERM ends the node"
    harness.require_intact(binary, node.data)
