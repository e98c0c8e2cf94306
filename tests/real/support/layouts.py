"""A store with 1 shard or with 16, and keys that lie in chosen shards. See the fixture `store` in conftest.py."""
import binascii
import contextlib
import itertools

import pytest

import harness
from support.text_clients import text_connection

SHARDS = 16
# A busy machine causes neither UNCERTAIN nor an election, which may lose events. The budget allows long commands.
FLAGS = ["--request-timeout", "30000", "--election-timeout", "3000", "--max-memory", "2gb"]

# Decorates a costly test with the fixture `store` that is about the work between shards. One shard is only its control.
one_shard_is_nightly = pytest.mark.parametrize(
    "shared_store", [pytest.param(1, marks=pytest.mark.nightly), SHARDS], indirect=True, ids="shards={}".format)


def key_in(shard, prefix):
    names = (f"{prefix}:{n}" for n in itertools.count())
    return next(name for name in names if binascii.crc_hqx(name.encode(), 0) % 16384 * SHARDS // 16384 == shard)


def key_per_shard(prefix):
    return [key_in(shard, prefix) for shard in range(SHARDS)]


KEYS = key_per_shard("key")
A, B = KEYS[:2]


def mset(keys, value):
    return ["MSET", *(word for key in keys for word in (key, value))]


class Store:
    """Three nodes with `shards` shards, or with None one Valkey, for which `cluster` is None."""

    def __init__(self, binary, shards):
        self.cluster = shards and harness.Cluster(binary, shards=shards, flags=FLAGS).start()
        self.ports = self.cluster.ports if shards else [harness.start_redis(harness.temporary_directory(), binary)[1]]
        self.open_clients = []

    def client(self, node=0):
        self.open_clients.append(text_connection(self.ports[node % len(self.ports)]))
        return self.open_clients[-1]

    def clients(self, count):
        return [self.client(node) for node in range(count)]

    @contextlib.contextmanager
    def emptied(self):
        """Yields the empty store to one test. First restarts the nodes that an earlier test has ended."""
        nodes = self.cluster.nodes if self.cluster else []
        ended = [node.listening() for node in nodes if not node.alive()]
        for node in ended:
            node.wait_ready(60)
        try:
            self.client().pipeline([["CONFIG", "SET", "notify-keyspace-events", ""], ["FLUSHALL"]])
            yield self
        finally:
            while self.open_clients:
                self.open_clients.pop().close()
            for node in nodes:
                node.require_alive()
