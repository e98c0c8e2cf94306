"""Redis or Valkey servers: a single one, a master with replicas, and a Redis Cluster."""
import concurrent.futures
import contextlib
import threading
from pathlib import Path

import harness
from harness import Connection, wait_until

PATIENCE = 120  # seconds; reached only by a test that fails
FLAGS = ("--repl-diskless-sync-delay", 0, "--repl-backlog-size", "256mb")


class Redis(Connection):
    """A started server, and a connection to it."""

    program = "redis-server"  # conftest.py sets it from --server

    def __init__(self, *flags):
        directory = harness.temporary_directory()
        self.port = harness.free_ports(1)[0]
        self.url = f"redis://127.0.0.1:{self.port}"
        self.process = harness.start([self.program, "--port", str(self.port), "--bind", "127.0.0.1", "--dir", directory,
                                      "--save", "", "--repl-diskless-sync-delay", "0", *map(str, flags)],
                                     directory + "/log")
        wait_until(lambda: harness.listens(self.port), 20, "Redis listens")
        super().__init__(self.port)


def folder_of(redis):
    return Path(redis.call("CONFIG", "GET", "dir")[1].decode())


def info(server, section="replication"):
    return dict(line.split(":", 1) for line in server.call("INFO", section).decode().split("\r\n") if ":" in line)


def knows(server, command):
    return server.ask("COMMAND", "INFO", command) not in (b"*1\r\n$-1\r\n", b"*1\r\n*-1\r\n")


@contextlib.contextmanager
def busy(server, commands_of, pause=0.002):
    """Sends commands_of(0), commands_of(1) and so on to the server, from before the block until its end."""
    client, stopped = Connection(server.port), threading.Event()

    def keep_writing():
        number = 1
        while not stopped.wait(pause):
            client.pipeline(commands_of(number))
            number += 1

    with contextlib.closing(client), concurrent.futures.ThreadPoolExecutor(1) as pool:
        client.pipeline(commands_of(0))
        writer = pool.submit(keep_writing)
        try:
            yield
        finally:
            stopped.set()
        writer.result()


def await_replica(replica, master):
    def follows():
        state = info(replica)
        return (state.get("master_port"), state.get("master_link_status")) == (str(master.port), "up")
    wait_until(lambda: follows() and b"port=%d,state=online" % replica.port in master.call("INFO"), PATIENCE,
               "the replica follows its master")


def replica_of(master):
    replica = Redis(*FLAGS, "--replicaof", "127.0.0.1", master.port)
    await_replica(replica, master)
    return replica


class Member(Redis):
    """A server of a Redis Cluster. It joins `others`, and fails over only when it is told to.

    Redis votes on the replacement of a master only once in two node timeouts, so the timeout must be short.
    """

    def __init__(self, others, slots=(), master=None):
        self.bus = harness.free_ports(1)[0]
        super().__init__(*FLAGS, "--cluster-enabled", "yes", "--cluster-port", self.bus, "--cluster-node-timeout",
                         10_000, "--cluster-allow-replica-migration", "no", "--cluster-replica-no-failover", "yes")
        self.name = self.call("CLUSTER", "MYID")
        if slots:
            self.pipeline([["CLUSTER", "SET-CONFIG-EPOCH", 1 + len(others)], ["CLUSTER", "ADDSLOTSRANGE", *slots]])
        for other in others:
            self.call("CLUSTER", "MEET", "127.0.0.1", other.port, other.bus)
        for one, other in [pair for other in others for pair in ((self, other), (other, self))]:
            wait_until(lambda: one.name in other.call("CLUSTER", "NODES"), PATIENCE, "the servers know each other")
        if master:
            self.call("CLUSTER", "REPLICATE", master.name)
            await_replica(self, master)


def await_cluster(members):
    wait_until(lambda: all(b"cluster_state:ok" in each.call("CLUSTER", "INFO") for each in members), PATIENCE,
               "the source's cluster is up")


def move_slot(giver, taker, slot, is_atomic=False):
    """With `is_atomic` by the command of Valkey 9 or Redis 8.4, if the servers have one; otherwise by MIGRATE."""
    if is_atomic and knows(giver, "cluster|migrateslots"):
        giver.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", taker.name)
    elif is_atomic and knows(giver, "cluster|migration"):
        taker.call("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
    else:
        taker.call("CLUSTER", "SETSLOT", slot, "IMPORTING", giver.name)
        giver.call("CLUSTER", "SETSLOT", slot, "MIGRATING", taker.name)
        while keys := giver.call("CLUSTER", "GETKEYSINSLOT", slot, 100):
            giver.call("MIGRATE", "127.0.0.1", taker.port, "", 0, 60_000, "KEYS", *keys)
        for server in (taker, giver):
            server.call("CLUSTER", "SETSLOT", slot, "NODE", taker.name)
    wait_until(lambda: giver.call("CLUSTER", "COUNTKEYSINSLOT", slot) == 0, PATIENCE, "the slot has moved")
