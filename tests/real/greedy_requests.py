"""Tests real nodes under many long or greedy requests at once.

The program greedy_requests (tests/greedy) derives the requests from the grammar of the commands.
"""
import contextlib
import subprocess
import threading
import time

import pytest

import harness
from support.capped_nodes import PATIENCE, CappedNodes
from support.costly_commands import MIB, exchange
from support.peak_memory import CAPPED_BUDGET_MIB, within_bound
from support.text_clients import concurrently, text_connection

pytestmark = pytest.mark.usefixtures("memory_can_be_capped")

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


def test_one_node_takes_ten_long_values_at_once(binary):
    cluster = ample_nodes(binary, 1)
    set_long_values(cluster, cluster.leader())


def test_a_follower_forwards_ten_long_values_at_once(binary):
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
    assert printer.returncode == 0, f"{program} ended with {printer.returncode}"


@pytest.mark.timeout(900)
@pytest.mark.parametrize("shards", [1, 4], ids="shards={}".format)
def test_a_greedy_crowd_neither_ends_a_node_nor_starves_a_bystander(binary, built_program, shards):
    """Sixteen clients send greedy requests, and one more sets and reads a key."""
    cluster = CappedNodes(binary, count=3, shards=shards, flags=["--election-timeout", "8000"])
    requests = list(printed_requests(built_program("tests/greedy_requests")))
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
                assert not exchange(connection, data).closed, f"the node closes the connection after {name}"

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
        assert max(waits) < LONGEST_WAIT, "the bystander has waited too long"
        peak = max(node.resident_kib(peak=True) for node in cluster.nodes) // 1024
        assert peak <= 2 * CAPPED_BUDGET_MIB, f"a node took {peak} MiB, over twice its budget"
    cluster.kill()
    cluster.start()  # what the requests have left in the logs does not end a node either
