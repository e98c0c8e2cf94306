"""Tests a node whose collections are each larger than --max-memory, while it is killed again and again.

The node fills and drains a list and a stream of --queue each, and serves a hash and a sorted set of a quarter of that.
It loses nothing and stays within its memory, and so do backup, restore and verify. The long form is
--memory=256 --queue=4096 --rounds=50; each round is one kill.
"""

import os
import random
import time

import pytest

import harness
from harness import Node, request, require
from support.capped_nodes import cannot_be_capped, cpu_seconds

MIB = 1 << 20
ELEMENT_BYTES = 1000
STEP = 500  # elements in one command or transaction
NOISE = random.Random(1).randbytes(MIB)  # which cannot be compressed
LEAST_KEPT_BUDGET, CODE_AND_BUFFERS = 100, 32  # MiB; as in beyond_memory.py
TOOL_KIB = 128 * 1024


def element(number):
    at = number * 7919 % (MIB - ELEMENT_BYTES)
    return b"%012d" % number + NOISE[at:at + ELEMENT_BYTES - 12]


def bulk_of(number):
    return b"$%d\r\n%b\r\n" % (ELEMENT_BYTES, element(number))


def entry_of(number):
    name = b"1-%d" % number
    return b"*2\r\n$%d\r\n%b\r\n*2\r\n$1\r\nf\r\n%b" % (len(name), name, bulk_of(number))


def array_of(numbers, encode):
    return b"*%d\r\n" % len(numbers) + b"".join(map(encode, numbers))


ADD_ENTRIES = "for i = 2, #ARGV do redis.call('xadd', KEYS[1], '1-' .. ARGV[1] + i - 2, 'f', ARGV[i]) end return 1"
# By type: the command that counts; and for some numbers the commands, with their replies, that add and remove them.
LENGTHS = {"list": "LLEN", "stream": "XLEN", "hash": "HLEN", "sorted": "ZCARD"}
ADDS = {
    "list": lambda ns: [(["RPUSH", "list", *map(element, ns)], b":%d\r\n" % ns.stop)],
    "stream": lambda ns: [(["EVAL", ADD_ENTRIES, 1, "stream", ns.start, *map(element, ns)], b":1\r\n")],
    "hash": lambda ns: [(["HSET", "hash", *(word for n in ns for word in (n, element(n)))], b":%d\r\n" % STEP)],
    "sorted": lambda ns: [(["ZADD", "sorted", *(word for n in ns for word in (n, element(n)))], b":%d\r\n" % STEP)],
}
REMOVES = {
    "list": lambda ns: [(["LPOP", "list", STEP], array_of(ns, bulk_of))],
    "stream": lambda ns: [(["XRANGE", "stream", "-", "+", "COUNT", STEP], array_of(ns, entry_of)),
                          (["XTRIM", "stream", "MINID", f"1-{ns.stop}"], b":%d\r\n" % STEP)],
}


class Trial:
    def __init__(self, node, steps, kills):
        self.node, self.random = node, random.Random(1)
        self.kill_at = set(self.random.sample(range(steps), kills))
        self.steps = self.peak_mib = self.earlier_cpu = 0
        self.connect()

    def connect(self):
        self.node.started(120)
        self.connection = self.node.connect(60)

    def cpu(self):
        return self.earlier_cpu + cpu_seconds(self.node)

    def note_peak(self):
        self.peak_mib = max(self.peak_mib, self.node.resident_kib(peak=True) // 1024)

    def send(self, exchanges):
        self.connection.send(b"".join(request(*words) for words, _ in exchanges))

    def expect(self, exchanges):
        self.send(exchanges)
        for words, expected in exchanges:
            reply = self.connection.reply()[0]
            require(reply == expected, f"{words[0]} gets another reply than {expected[:40]}: {reply[:200]}")

    def change(self, key, exchanges, before, after):
        """Takes the length of the key from `before` to `after`. If the node is killed, that happens whole or not."""
        self.steps += 1
        if self.steps - 1 not in self.kill_at:
            return self.expect(exchanges)
        self.send(exchanges)
        time.sleep(self.random.uniform(0, 0.01))
        self.note_peak()
        cpu = self.cpu()
        self.node.kill()
        self.connect()
        self.earlier_cpu = cpu - cpu_seconds(self.node)  # without the replay
        length = self.connection.call(LENGTHS[key], key)
        assert length in (before, after), f"after a kill, the {key} has {length} elements, not {before} or {after}"
        self.expect(exchanges if length == before else [])

    def fill(self, key, count):
        begun = time.monotonic()
        for first in range(0, count, STEP):
            self.change(key, ADDS[key](range(first, first + STEP)), first, first + STEP)
        self.note_peak()
        print(f"{key}: {count:,} elements in {time.monotonic() - begun:.0f} s; peak {self.peak_mib} MiB", flush=True)

    def drain(self, key, count):
        tenths = []
        for tenth in range(10):
            begun = self.cpu()
            for first in range(count // 10 * tenth, count // 10 * (tenth + 1), STEP):
                self.change(key, REMOVES[key](range(first, first + STEP)), count - first, count - first - STEP)
            tenths.append(f"{self.cpu() - begun:.1f}")
        self.expect([([LENGTHS[key], key], b":0\r\n")])
        print(f"{key}: drained, with these CPU seconds for each tenth: {' '.join(tenths)}", flush=True)

    def look_up(self, count):
        self.expect([([LENGTHS[key], key], b":%d\r\n" % count) for key in ("hash", "sorted")])
        for n in self.random.sample(range(count), count // 200):
            self.expect([(["HGET", "hash", n], bulk_of(n)), (["ZRANK", "sorted", element(n)], b":%d\r\n" % n),
                         (["ZRANGE", "sorted", n, n], array_of([n], bulk_of))])


def run_capped(binary, *arguments):
    cap = [] if cannot_be_capped(binary) else ["sh", "-c", f'ulimit -d {TOOL_KIB} && exec "$@"', "sh"]
    done = harness.run([*cap, binary, *arguments], None)
    assert done.returncode == 0, f"{arguments[0]} ends with {done.returncode}: {done.stderr[-500:]}"


@pytest.mark.timeout(0)  # the options scale the test
def test_collections_larger_than_the_memory_survive_kills_and_a_restore(binary, directory, option):
    memory_mib, queue_mib, kills = option("memory", 16), option("queue", 76), option("rounds", 4)
    is_small = memory_mib < LEAST_KEPT_BUDGET
    node = Node(binary, directory, flags=["--max-memory", f"{memory_mib}mb", *["--segment", "8"] * is_small])
    count = -(-queue_mib * MIB // (ELEMENT_BYTES * 20 * STEP)) * 20 * STEP
    trial = Trial(node, count // STEP * 9 // 2, kills)
    for key in REMOVES:
        trial.fill(key, count)
        trial.drain(key, count)
    trial.fill("hash", count // 4)
    trial.fill("sorted", count // 4)
    trial.look_up(count // 4)
    trial.expect([(["SETBIT", "bits", 2**32 - 1, 1], b":0\r\n")])
    for verb in ("backup", "restore"):
        trial.expect([(["FLUSHALL"], b"+OK\r\n")] * (verb == "restore"))
        run_capped(binary, verb, os.path.join(directory, "backup"), "--node", f"127.0.0.1:{node.port}")
    trial.look_up(count // 4)
    trial.expect([(["BITPOS", "bits", 1], b":%d\r\n" % (2**32 - 1))])
    trial.note_peak()
    print(f"{kills} kills; the peak was {trial.peak_mib} MiB")
    assert node.terminate() == 0, "SIGTERM ends the node"
    run_capped(binary, "verify", node.data)
    assert cannot_be_capped(binary) or trial.peak_mib <= memory_mib + CODE_AND_BUFFERS * is_small, (
        "the node has exceeded its memory")
