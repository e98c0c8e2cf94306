"""Tests requests that have ended or stalled release 0bb4e8c, on nodes with little memory (capped_nodes.py).

Each must get its right result, and the nodes must start again.
"""

import dataclasses
import hashlib
import os
import shutil
import tarfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import harness
from harness import request
from support.capped_nodes import PATIENCE, CappedNodes, cpu_seconds
from support.costly_commands import MAX_VALUE, NAMES_A_LIMIT, Recipe, key, long_word

pytestmark = pytest.mark.usefixtures("memory_can_be_capped")

# The data directory of a single node of 0bb4e8c that has died of setbits(150), and again at each start.
WEDGED = Path(__file__).parents[1] / "golden" / "wedged" / "setbits-0bb4e8c.tar.xz"
WEDGED_BITS = 107  # its log has so many SETBIT; the node died before it proposed the others
LAST_BIT = 8 * MAX_VALUE - 1
COLD_KEYS = 10_000


def setbits(count):
    return request("SETBIT", "b", LAST_BIT, 1) + b"".join(request("SETBIT", "b", bit, 1) for bit in range(count))


def script(source):
    return request("EVAL", source, 1, key(""))


def large_scripts():
    source = "if true then return end local a " + "a = {} " * 330_000
    runs = Recipe(f"EVALSHA {hashlib.sha1(source.encode()).hexdigest()} 0").request("multi")
    return request("SCRIPT", "LOAD", source) + runs


def succeeds(cost):
    assert not cost.answer.errors, f"the errors are {cost.answer.errors}"


def replies(expected):
    def judge(cost):
        assert cost.answer.head == expected, f"the replies are {cost.answer.head[:300]!r}"
    return judge


def replies_or_names_a_limit(cost):
    errors = cost.answer.errors
    assert all(NAMES_A_LIMIT.search(error) for error in errors), f"an error names no limit: {errors}"


def done_or_undone(cost):
    replies_or_names_a_limit(cost)
    assert cost.changed != bool(cost.answer.errors), f"changed: {cost.changed}, errors: {cost.answer.errors}"


def undone(cost):
    done_or_undone(cost)
    assert cost.answer.errors, f"the reply is {cost.answer.head[:300]!r}"


@dataclasses.dataclass(frozen=True)
class Input:
    name: str
    request: Callable[[], bytes]
    judge: Callable
    data: tuple = ()
    cold: bool = False
    nodes: int = 1


def endless(name, step, data=()):
    source = f"redis.call('SET', KEYS[1] .. 'new', 1) while true do {step} end"
    return Input(name, lambda: script(source), undone, data)


INPUTS = [
    Input("setbit-pipeline", lambda: setbits(150), replies(b":0\r\n" * 151), nodes=3),
    Input("many-copies", lambda: Recipe("COPY @string @new%").request("multi", 100), done_or_undone, ("string",)),
    Input("set-union", lambda: Recipe("SUNIONSTORE @new {12 @sets#}").request("alone"), done_or_undone, ("sets",)),
    endless("endless-sets", "for n = 0, 2 do redis.call('SISMEMBER', KEYS[1] .. 'sets' .. n, 1) end", ("sets",)),
    Input("many-claims", lambda: Recipe("XREADGROUP GROUP group consumer STREAMS @stream 0").request("multi"),
          done_or_undone, ("stream",)),
    Input("many-bits", lambda: request("DEL", "x") + Recipe("GETBIT @string %").request("pipelined"), succeeds,
          ("string",)),
    Input("many-counts", lambda: Recipe("BITCOUNT @string").request("multi"), replies_or_names_a_limit, ("string",)),
    Input("large-scripts", large_scripts, undone),
    Input("many-commands", lambda: Recipe("COMMAND").request("multi", 5000), replies_or_names_a_limit),
    Input("command-info", lambda: request("COMMAND", "INFO", *["xgroup"] * 60_000), replies_or_names_a_limit),
    Input("script-replies", lambda: script(long_word("long_reply")) * 20, replies_or_names_a_limit),
    Input("command-pattern", lambda: request("COMMAND", "LIST", "FILTERBY", "PATTERN", long_word("long_pattern")),
          replies_or_names_a_limit),
    Input("endless-length", lambda: script(long_word("sparse")), undone),
    endless("endless-packed-read", "redis.call('HGET', KEYS[1] .. 'packed_hash', 'absent')", ("packed_hash",)),
    endless("endless-packed-write", "redis.call('HINCRBY', KEYS[1] .. 'packed_hash', 1, 1)", ("packed_hash",)),
    endless("endless-packed-union", "redis.call('SINTERCARD', 2, KEYS[1] .. 'packed_set', KEYS[1] .. 'packed_set')",
            ("packed_set",)),
    endless("endless-keys", "redis.pcall('KEYS', '*[ab]')", ("keys",)),
    Input("cold-script",
          lambda: script(f"local sum = 0 for n = 1, {COLD_KEYS} do "
                         "sum = sum + redis.call('GET', KEYS[1] .. 'keys' .. n) end return sum"),
          replies(b":%d\r\n" % sum(range(COLD_KEYS + 1))), ("keys",), cold=True),
]


@pytest.fixture(scope="module")
def clusters(binary):
    """CappedNodes by their number of nodes. Each builds a set of data only once."""
    return {count: CappedNodes(binary, count, stall_limit=5) for count in {one.nodes for one in INPUTS}}


@pytest.mark.parametrize("one", INPUTS, ids=lambda one: one.name)
def test_a_costly_input_gets_its_result(clusters, one):
    nodes = clusters[one.nodes]
    nodes.load(one.data)
    if one.cold:
        nodes.evict()
    cost = nodes.measure(one.request())
    print(f"  {cost.cpu:.2f} CPU s, {cost.stall:.2f} s without /livez, {cost.peak_mib} MiB",
          *(error[:100].decode() for error in cost.answer.errors[:1]))
    assert not cost.answer.closed and cost.answer.size > 0, f"{one.name} gets no reply"
    one.judge(cost)
    if cost.has_written:
        nodes.restart()


def test_a_directory_that_ended_each_start_opens(binary):
    nodes = CappedNodes(binary)
    node = nodes.nodes[0]
    with tarfile.open(WEDGED) as archive:
        archive.extractall(nodes.directory)
    shutil.move(os.path.join(nodes.directory, "wedged"), node.data)
    nodes.start()
    assert node.connect(PATIENCE).call("BITCOUNT", "b") == WEDGED_BITS


def test_a_crowd_with_long_values_is_served(binary):
    """48 clients write long values at once, through three nodes and into 16 shards."""
    # On a busy machine, leaders would give way because they seem starved, and some outcomes could be unknown.
    nodes = CappedNodes(binary, 3, shards=16, flags=["--election-timeout", "8000"])
    nodes.start()

    def write(number):
        connection = nodes.nodes[number % 3].connect(PATIENCE)
        return connection.ask("SET", number, long_word("value")[:MAX_VALUE >> number % 2])

    with ThreadPoolExecutor(48) as clients:
        replies = set(clients.map(write, range(48)))
    nodes.require_alive()
    assert replies == {b"+OK\r\n"}, f"the replies are {replies}"


def test_sigterm_undoes_an_endless_script(binary):
    """SIGTERM ends a node in the midst of an endless script. The script has no effect, also after the next start."""
    nodes = CappedNodes(binary)
    nodes.start()
    node, connection = nodes.nodes[0], nodes.connect()
    before = cpu_seconds(node)
    connection.send(script(b"redis.call('SET', 'begun', 1) " + long_word("sparse")) * 3)
    harness.wait_until(lambda: cpu_seconds(node) > before + 0.1, PATIENCE, "the script runs")
    assert node.terminate() == 0, "SIGTERM ends the node with exit code 0"
    nodes.start()
    assert nodes.connect().ask("EXISTS", "begun") == b":0\r\n", "the script is undone"
