"""Seeded migrations from a source that fails over, reshards and lags while it gets generated commands.

Each must end with equal data on both sides. Only after moved slots may the import fail, and it must then say why.
A seed fixes the commands and the faults, but not their timing. Even seeds have a Redis Cluster.
The seeds are 1 to 12. --seed=N runs only that one; with --rounds=COUNT it is the first of so many.
"""
import random
import time

import pytest

import harness
from harness import Connection, wait_until
from support import generators
from support.contents import READERS
from support.imports import Following
from support.random_commands import Generator
from support.redis_servers import (FLAGS, PATIENCE, Member, Redis, await_cluster, await_replica, info, knows, move_slot,
                                   replica_of)
from support.sample_data import YEAR_MS

SHORT_MS = 200
# Beside the commands of differential.py: short times, and commands that only some servers have.
TEMPLATES = """SET {s} {n} PX {ms}; PEXPIRE {s} {ms}; INCR {s}; SET {s} {n} IFNE 3; SET {s} {n} IFEQ 3; DELEX {s} IFNE 2
    INCREX {s} BYINT 2 PX {ms}; MSETEX 2 {s} 1 {s2} 2 PX {ms}; BITOP DIFF {s} {s2} {{t}}1; BITOP ONE {s} {s2} {{t}}2
    HSETEX {h} PX {ms} FIELDS 1 f{n} {n}; HPEXPIRE {h} {ms} FIELDS 2 f{n} f0; HPERSIST {h} FIELDS 1 f{n}
    HGETEX {h} PX {ms} FIELDS 1 f{n}; HINCRBY {h} f{n} 1; HSET {h} f{n} 1; HSETEX {h} FIELDS 1 f{n} 1 PX {ms}
    XADD {{t}}log MAXLEN ~ {n} LIMIT 500 * f v; XADD {{t}}log KEEPREF * f v; XADD {{t}}log DELREF MAXLEN 20 * f v
    SADD {{t}}ties m{n} n{ms}; SORT {{t}}ties BY {{t}}none* ALPHA STORE {{t}}sorted; RPOPLPUSH {{t}}sorted {{t}}taken
    GEOADD {{t}}places 1.{n} 2.{ms} p{n}; GEOSEARCHSTORE {{t}}near {{t}}places FROMLONLAT 1 2 BYRADIUS 90 km STOREDIST
    COPY {s} {s2} REPLACE; RPUSH {{t}}all {n}; INCR {{t}}count""".replace("\n", ";").split(";")

pytestmark = pytest.mark.usefixtures("server")


def years(ms):
    return ms if ms < 0 else min(round(ms / YEAR_MS), 7000)


def value_of(client, key):
    """Leaves out the counters of groups, which no replica learns exactly."""
    kind = client.call("TYPE", key)
    if kind == b"hash":
        wait_until(lambda: len(client.call("HKEYS", key)) == client.call("HLEN", key), PATIENCE,
                   "the server has deleted the expired fields")
    if not client.call("EXISTS", key):
        return None
    if kind == b"stream":
        groups = [(group[1], group[7], [one[:2] for one in client.call("XPENDING", key, group[1], "-", "+", 10**6)])
                  for group in client.call("XINFO", "GROUPS", key)]
        value = client.ask("XRANGE", key, "-", "+"), groups
    else:
        value = READERS[kind](client, key)
    if kind == b"string" and value.startswith(b"HYLL"):
        value = value[:8] + value[16:]  # without the cached count
    if kind == b"hash":
        times = client.call("HPTTL", key, "FIELDS", len(value), *value) if knows(client, "hpttl") else [-1] * len(value)
        value = value, {field: years(ms) for field, ms in zip(value, times)}
    return value, years(client.call("PTTL", key))


def data_of(client, databases, is_followed=False):
    data = {}
    for database in databases:
        client.call("SELECT", database)
        data |= {(database, key): value for key in client.call("KEYS", "*") if (value := value_of(client, key))}
    client.call("SELECT", 0)
    return {name: value for name, value in data.items() if not (is_followed and name[1].startswith(b"mneme:import:"))}


class Migration:
    def __init__(self, binary, seed):
        self.r = random.Random(seed)
        self.generator = Generator(seed, list(generators.load(None, None)), False)
        self.is_cluster = seed % 2 == 0
        if self.is_cluster:  # the tag {t} is in the upper half
            self.steady = [Member([], slots=(0, 8191))]
            self.master = Member(self.steady, slots=(8192, 16383))
        else:
            self.steady, self.master = [], Redis(*FLAGS)
        self.add_replica()
        self.writes = set(self.master.call("ACL", "CAT", "write")) - set(self.master.call("ACL", "CAT", "blocking"))
        self.writes |= {b"xgroup", b"select"}
        self.writes -= {b"flushall", b"flushdb"} if self.is_cluster or seed % 4 == 1 else set()
        self.target = harness.Cluster(binary, shards=self.r.choice([1, 16])).start()
        self.write()
        self.following = Following(self.target.nodes[0], self.master.url)

    def add_replica(self):
        if self.is_cluster:
            self.replica = Member([*self.steady, self.master], master=self.master)
            await_cluster([*self.steady, self.master, self.replica])
        else:
            self.replica = replica_of(self.master)

    def write(self):
        r = self.r
        for _ in range(10):
            commands = [words for words in (self.generator.command(may_spoil=False) for _ in range(40))
                        if words[0].lower() in self.writes and self.generator.is_comparable(words)]
            commands += [r.choice(TEMPLATES).format(
                s=f"{{t}}S{r.randrange(6)}", s2=f"{{t}}S{r.randrange(6)}", h=f"{{t}}H{r.randrange(3)}",
                n=r.randrange(6), ms=r.choice([r.randrange(1, SHORT_MS), YEAR_MS])).split() for _ in range(20)]
            r.shuffle(commands)
            self.master.ask_all(commands)
            for other in self.steady:
                other.call("RPUSH", "{b}all", r.random())
            time.sleep(0.02)

    def planned_failover(self):
        def is_promoted():
            if info(self.replica)["role"] == "master":
                return True
            if self.is_cluster:
                self.replica.ask("CLUSTER", "FAILOVER")
                time.sleep(0.5)
        if not self.is_cluster:
            self.master.call("FAILOVER")
        wait_until(is_promoted, PATIENCE, "the replica is the master")
        self.master, self.replica = self.replica, self.master
        await_replica(self.replica, self.master)

    def crash_of_the_master(self):
        """The replica lacks the last writes, which the import may have. The new copy would hide earlier errors."""
        self.settle()
        self.compare(is_followed=True)
        self.replica.pipeline([["CONFIG", "SET", "masterauth", "wrong"], ["CLIENT", "KILL", "TYPE", "master"]])
        self.write()
        self.master.process.kill()
        self.master = self.replica
        self.master.pipeline([["CLUSTER", "FAILOVER", "TAKEOVER"] if self.is_cluster else ["REPLICAOF", "NO", "ONE"],
                              ["CONFIG", "SET", "masterauth", ""]])
        self.add_replica()

    def lag(self):
        with self.following.paused():
            self.write()
            if self.r.random() < 0.5:
                self.master.call("CLIENT", "KILL", "TYPE", "replica")
            self.write()
            await_replica(self.replica, self.master)

    def failover_during_lag(self):
        with self.following.paused():
            self.write()
            self.planned_failover()
            self.write()

    def crash_of_the_import(self):
        """Not during a copy or a FLUSHALL, after which an import must begin again."""
        self.following.catches_up(self.master)
        writes, self.writes = self.writes, self.writes - {b"flushall", b"flushdb", b"swapdb"}
        self.write()
        self.following.process.kill()
        self.writes = writes
        self.write()
        self.following = self.following.restarted(self.master.url)

    def crash_of_a_node(self):
        node = self.r.choice(self.target.nodes)
        node.kill()
        self.write()
        node.started(PATIENCE)

    def run(self, moves_slots):
        faults = [self.planned_failover, self.crash_of_the_master, self.lag, self.failover_during_lag,
                  self.crash_of_the_import, self.crash_of_a_node]
        for fault in self.r.sample(faults, len(faults)):
            print(f"  {fault.__name__}", flush=True)
            self.write()
            fault()
        self.write()
        if moves_slots:
            taker = Member([*self.steady, self.master, self.replica])
            await_cluster([taker])
            move_slot(self.master, taker, self.master.call("CLUSTER", "KEYSLOT", "t"), self.r.random() < 0.5)
            self.following.ends(69, "slots")
            return "the import has named the moved slots"
        self.settle()
        self.following.finish()
        return self.compare(is_followed=False)

    def settle(self):
        """Waits until the short times have passed, and the import has the deletions that they cause."""
        time.sleep(SHORT_MS / 1000)
        self.following.catches_up(self.master)
        ours = Connection(self.target.nodes[0].port)
        for database in [0] if self.is_cluster else range(16):  # KEYS hides an expired key, but only a read deletes it
            ours.call("SELECT", database)
            self.master.ask_all([["SELECT", database], *(["EXISTS", key] for key in ours.call("KEYS", "{t}*"))])
        data_of(self.master, [0] if self.is_cluster else range(16))
        self.following.catches_up(self.master)
        self.following.wait_for(lambda _: b"{t}" not in self.following.marker())  # no key is stale

    def compare(self, is_followed):
        ours, theirs = data_of(Connection(self.target.nodes[0].port), range(16), is_followed), {}
        for master in (self.master, *self.steady):
            theirs |= data_of(master, [0] if self.is_cluster else range(16))
        # A replica of Redis repeats SORT, and orders ties in its own way. So a failover changes these two keys without
        # a write, and the import rightly keeps what the former master has.
        for database, key in [name for name in theirs if name[1] in (b"{t}sorted", b"{t}taken")]:
            if ours.get((database, key)) != theirs[database, key]:
                print(f"  {key} of database {database} is compared with the former master")
                self.master.call("WAIT", 1, 1000 * PATIENCE)
                self.replica.call(*["READONLY"] if self.is_cluster else ["SELECT", database])
                theirs[database, key] = value_of(self.replica, key)
        wrong = [f"{key}: {str(ours.get(key))[:400]}, not {str(theirs.get(key))[:400]}"
                 for key in {*ours, *theirs} if ours.get(key) != theirs.get(key)]
        assert theirs and not wrong, "\n".join([*wrong, self.following.log.read_text()])
        return f"{len(theirs)} keys are equal"


def pytest_generate_tests(metafunc):
    first, count = map(metafunc.config.getoption, ("seed", "rounds"))
    first, count = (1, count or 12) if first is None else (first, count or 1)
    metafunc.parametrize("seed", range(first, first + count))


def test_an_import_ends_with_equal_data_or_names_the_moved_slots(binary, seed):
    print(Migration(binary, seed).run(moves_slots=seed % 6 == 0))
