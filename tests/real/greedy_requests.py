#!/usr/bin/python3
"""Tests real nodes under many long or greedy requests at once.

usage: greedy_requests.py MNEME GREEDY_REQUESTS [CASE...]

GREEDY_REQUESTS is the program of tests/greedy, which derives the requests from the grammar of the commands.
"""
import contextlib
import subprocess
import threading
import time

import harness
from harness import require
from support.capped_nodes import PATIENCE, CappedNodes, cannot_be_capped
from support.costly_commands import MIB, exchange
from support.peak_memory import CAPPED_BUDGET_MIB, within_bound
from support.text_clients import concurrently, text_connection

GREEDY_CLIENTS = 16
GREEDY_CASES = 600
LONGEST_WAIT = 30  # seconds, of the bystander
# These are meant to affect other clients, or remove the data that makes the other requests large.
NOT_IN_A_CROWD = ["mneme.*", "client|kill", "client|pause", "config|set", "flushall", "flushdb", "swapdb", "quit",
                  "ft.dropindex", "del", "unlink"]


def set_long_values(cluster, node):
    value, clients = b"v" * (60 * MIB), 10
    connections = [node.connect(PATIENCE) for _ in range(clients)]
    requests = [harness.request("SET", n, value) for n in range(clients)]

    def ask(number, connection):
        connection.send(requests[number])
        return connection.reply()[0]

    replies = concurrently(ask, connections)
    assert replies == [b"+OK\r\n"] * clients, "the replies"
    lengths = text_connection(node.port).pipeline([["STRLEN", n] for n in range(clients)])
    assert lengths == [len(value)] * clients, "the lengths"
    cluster.require_alive()


def ample_nodes(binary, count):
    """The timeouts are long, so no reply is UNCERTAIN merely because the machine is busy."""
    flags = ["--max-memory", "2G", "--request-timeout", "60000", "--election-timeout", "8000"]
    return harness.Cluster(binary, count=count, flags=flags).start(seconds=PATIENCE)


def long_values_on_one_node(binary, _):
    cluster = ample_nodes(binary, 1)
    set_long_values(cluster, cluster.leader())


def long_values_through_follower(binary, _):
    cluster = ample_nodes(binary, 3)
    leader = cluster.leader()
    set_long_values(cluster, next(node for node in cluster.nodes if node is not leader))


def printed_requests(program):
    """Yields the name and the bytes of each request. Those that make the data come first."""
    exceptions = [word for pattern in NOT_IN_A_CROWD for word in ("--except", pattern)]
    with subprocess.Popen([program, "--print", "--sample", str(GREEDY_CASES), *exceptions],
                          stdout=subprocess.PIPE) as printer:
        while name := printer.stdout.readline().decode().strip():
            yield name, printer.stdout.read(int(printer.stdout.readline()))
    require(printer.returncode == 0, f"{program} ended with {printer.returncode}")


def crowd(binary, program, shards):
    """Sixteen clients send greedy requests, and one more sets and reads a key."""
    cluster = CappedNodes(binary, count=3, shards=shards, flags=["--election-timeout", "8000"])
    requests = list(printed_requests(program))
    greedy = [(name, data) for name, data in requests if name != "data"]
    assert len(greedy) == GREEDY_CASES, "the number of requests"
    waits, ended = [], threading.Barrier(GREEDY_CLIENTS + 1)

    def stand_by(port):
        client = text_connection(port)
        while ended.n_waiting < GREEDY_CLIENTS and not ended.broken:
            began = time.monotonic()
            assert (client.pipeline([["SET", "bystander", len(waits)], ["GET", "bystander"]])
                    == ["OK", str(len(waits))]), "the bystander's replies"
            waits.append(time.monotonic() - began)
            time.sleep(0.05)

    def be_greedy(number, node):
        for name, data in greedy[number::GREEDY_CLIENTS]:
            with contextlib.closing(node.connect(5 * PATIENCE)) as connection:
                require(not exchange(connection, data).closed, f"the node closes the connection after {name}")

    def play(number, node):
        try:
            if number == GREEDY_CLIENTS:
                stand_by(node.port)
            else:
                be_greedy(number, node)
            ended.wait()
        except threading.BrokenBarrierError:
            pass  # the client that has failed reports why
        except BaseException:
            ended.abort()
            raise

    with within_bound(cluster):
        for _, data in requests[:-len(greedy)]:
            assert exchange(cluster.connect(), data).errors == [], "the errors for the data"
        concurrently(play, [cluster.nodes[n % 3] for n in range(GREEDY_CLIENTS + 1)])
        print(f"  the bystander had {len(waits)} round trips, the longest of {max(waits):.1f} s", flush=True)
        require(max(waits) < LONGEST_WAIT, "the bystander has waited too long")
        peak = max(node.resident_kib(peak=True) for node in cluster.nodes) // 1024
        require(peak <= 2 * CAPPED_BUDGET_MIB, f"a node took {peak} MiB, over twice its budget")
    cluster.kill()
    cluster.start()  # what the requests have left in the logs does not end a node either


def crowd_on_one_shard(binary, program):
    crowd(binary, program, 1)


def crowd_on_four_shards(binary, program):
    crowd(binary, program, 4)


CASES = [long_values_on_one_node, long_values_through_follower, crowd_on_one_shard, crowd_on_four_shards]


def test(binary, arguments):
    if reason := cannot_be_capped(binary):
        return reason
    failed = []
    for case in select(CASES, arguments[1:]):
        mark = harness.mark()
        if not passes(case.__name__, lambda: case(binary, arguments[0])):
            failed.append(case.__name__)
        harness.clean_up(mark)
    require(not failed, " ".join(failed))


if __name__ == "__main__":
    harness.main(test, 1500)
