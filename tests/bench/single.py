"""Compares a single node with Redis. Both sync every write before they acknowledge it.

`redis-benchmark` draws from 100,000 keys.
"""
import os

from common import Workspace, compare, free_ports, redis_benchmark, start_node, wait_for

# command, connections, pipelined requests, target ratio, requests per turn
LINES = [("set", 1, 1, 1.2, 6_000), ("set", 50, 1, 1.4, 120_000), ("set", 1000, 1, 1.1, 150_000),
         ("set", 50, 16, 2.0, 500_000), ("get", 1, 1, 1.0, 25_000), ("get", 50, 1, 1.0, 200_000),
         ("get", 1000, 1, 1.0, 200_000)]
KEYS = 100_000


def measure(report, flags):
    with Workspace() as space:
        ours, theirs = start_node(space, "mneme").port, free_ports(1)[0]
        os.mkdir(os.path.join(space.path, "redis"))
        space.start("redis", ["redis-server", "--port", str(theirs), "--bind", "127.0.0.1", "--appendonly", "yes",
                              "--appendfsync", "always", "--save", "", "--dir", os.path.join(space.path, "redis"),
                              "--loglevel", "warning"])
        for port in (ours, theirs):
            wait_for(space, port)
            redis_benchmark(port, "set", 50, 300_000, pipeline=16, keys=KEYS)  # both servers get the same keys
        for test, connections, pipeline, target, requests in LINES:
            name = f"{test.upper()} {connections}" + (f" pipelined {pipeline}" if pipeline > 1 else "")
            if flags.only not in name:
                continue

            def load(port):
                return lambda part: redis_benchmark(port, test, connections,
                                                    max(int(requests * flags.scale * part), connections), pipeline, KEYS)
            compare(report, "single", name, target, load(ours), load(theirs), flags.turns, "redis")
