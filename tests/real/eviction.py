"""Fills a cache far beyond max-data, with each kind of policy, and through Django's cache on a small disk."""
import os

import pytest

import harness
from harness import Connection, wait_until

MIB = 1 << 20
DISK_BYTES = 128 * MIB
FLAGS = ["--maxmemory-policy", "allkeys-lru", "--segment", "2", "--checkpoint", "4"]  # a log that suits this disk


def write(client, prefix, count, *options):
    """Each value has a KiB."""
    for first in range(0, count, 50):
        client.pipeline([["SET", f"{prefix}:{n}", os.urandom(1024), *options] for n in range(first, first + 50)])


def test_the_policy_decides_which_keys_are_evicted(start_cluster):
    cluster = start_cluster("--max-data", "1mb", shards=3)
    first, second, third = (Connection(port, 60) for port in cluster.ports)
    wait_until(lambda: third.call("CONFIG", "GET", "max-data")[1] == b"%d" % MIB, 30, "the flag has set the bound")
    assert third.call("CONFIG", "GET", "maxmemory-policy")[1] == b"noeviction", "a bound sets no policy"
    write(first, "kept", 200)
    first.call("SET", "filler", bytes(MIB))
    wait_until(lambda: first.ask("SET", "kept:0", "x").startswith(b"-OOM"), 30, "writes are refused")
    first.call("DEL", "filler")

    second.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    wait_until(lambda: first.ask("SET", "kept:0", "x") == b"+OK\r\n", 30, "writes succeed again")
    write(first, "page", 10_000, "EX", 3600)
    wait_until(lambda: 700 < third.call("DBSIZE") <= 1024, 30, "the keys fit the bound")
    assert len(third.call("KEYS", "kept:*")) == 200, "keys without a time to live stay"
    wait_until(lambda: cluster.nodes[0].info("stats")["evicted_keys"] == str(10_200 - third.call("DBSIZE")), 30,
               "INFO counts the evicted keys")
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "the replicas agree")

    second.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
    cluster.kill()
    client = Connection(cluster.start().ports[0], 60)
    wait_until(lambda: client.call("CONFIG", "GET", "maxmemory-policy")[1] == b"allkeys-random", 30, "the policy stays")
    write(client, "other", 3000)
    assert len(client.call("KEYS", "kept:*")) < 200, "any key may go"
    assert b"volatile-ttl" in client.ask("CONFIG", "SET", "maxmemory-policy", "lru"), "the error lists the policies"


@pytest.mark.nightly
@pytest.mark.namespace
def test_a_django_cache_may_write_twice_the_size_of_the_disk(binary, directory, small_disk):
    from django.conf import settings
    from django.core.cache import caches

    small_disk(f"{directory}/n1", DISK_BYTES)
    node = harness.Node(binary, directory, flags=FLAGS).started()
    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                           "LOCATION": f"redis://{node.address}", "TIMEOUT": None}})
    for bound, written in (4 * MIB, 40 * MIB), (0, 2 * DISK_BYTES):
        node.connect().call("CONFIG", "SET", "max-data", bound)
        for first in range(0, written // 10_000, 10):
            caches["default"].set_many({f"{bound}:{n}": os.urandom(10_000) for n in range(first, first + 10)})
        print(f"{written // MIB} MiB were written, {int(node.info('memory')['used_data']) // MIB} MiB are left")
    assert node.terminate() == 0, "SIGTERM ends the node"
