#!/usr/bin/python3
"""Fills a cache far beyond max-data. With --disk, Django's cache does that, and then writes twice a small disk.

usage: eviction.py MNEME [--disk]
"""
import os
import subprocess

import harness
import namespace
from harness import require, wait_until
from migration import Client

MIB = 1 << 20
DISK_BYTES = 128 * MIB
FLAGS = ["--maxmemory-policy", "allkeys-lru", "--segment", "2", "--checkpoint", "4"]  # a log that suits this disk


def write(client, prefix, count, *options):
    """Each value has a KiB."""
    for first in range(0, count, 50):
        client.call_all([["SET", f"{prefix}:{n}", os.urandom(1024), *options] for n in range(first, first + 50)])


def policies(binary):
    cluster = harness.Cluster(binary, shards=3, flags=["--max-data", "1mb"]).start()
    first, second, third = (Client(port, 60) for port in cluster.ports)
    wait_until(lambda: third.call("CONFIG", "GET", "max-data")[1] == b"%d" % MIB, 30, "the flag has set the bound")
    require(third.call("CONFIG", "GET", "maxmemory-policy")[1] == b"noeviction", "a bound sets no policy")
    write(first, "kept", 200)
    first.call("SET", "filler", bytes(MIB))
    wait_until(lambda: first.ask("SET", "kept:0", "x").startswith(b"-OOM"), 30, "writes are refused")
    first.call("DEL", "filler")

    second.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
    wait_until(lambda: first.ask("SET", "kept:0", "x") == b"+OK\r\n", 30, "writes succeed again")
    write(first, "page", 10_000, "EX", 3600)
    wait_until(lambda: 700 < third.call("DBSIZE") <= 1024, 30, "the keys fit the bound")
    require(len(third.call("KEYS", "kept:*")) == 200, "keys without a time to live stay")
    wait_until(lambda: cluster.nodes[0].info("stats")["evicted_keys"] == str(10_200 - third.call("DBSIZE")), 30,
               "INFO counts the evicted keys")
    wait_until(lambda: harness.replicas_agree(cluster.nodes), 30, "the replicas agree")

    second.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
    cluster.kill()
    client = Client(cluster.start().ports[0], 60)
    wait_until(lambda: client.call("CONFIG", "GET", "maxmemory-policy")[1] == b"allkeys-random", 30, "the policy stays")
    write(client, "other", 3000)
    require(len(client.call("KEYS", "kept:*")) < 200, "any key may go")
    require(b"volatile-ttl" in client.ask("CONFIG", "SET", "maxmemory-policy", "lru"), "the error lists the policies")


def django_fills_the_disk(binary):
    from django.conf import settings
    from django.core.cache import caches

    directory = harness.temporary_directory()
    os.mkdir(disk := f"{directory}/n1")
    namespace.small_disk(disk, DISK_BYTES)
    try:
        node = harness.Node(binary, directory, flags=FLAGS).started()
        settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                               "LOCATION": f"redis://{node.address}", "TIMEOUT": None}})
        for bound, written in (4 * MIB, 40 * MIB), (0, 2 * DISK_BYTES):
            Client(node.port).call("CONFIG", "SET", "max-data", bound)
            for first in range(0, written // 10_000, 10):
                caches["default"].set_many({f"{bound}:{n}": os.urandom(10_000) for n in range(first, first + 10)})
            print(f"{written // MIB} MiB were written, {int(node.info('memory')['used_data']) // MIB} MiB are left")
        require(node.terminate() == 0, "SIGTERM ends the node")
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)


def test(binary, arguments):
    if arguments:
        return namespace.enter() or django_fills_the_disk(binary)
    policies(binary)


harness.main(test, 200)
