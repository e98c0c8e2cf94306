#!/usr/bin/python3
"""Tests that long replies and patterns give a reply or an error that names the limit, and never end a node. The nodes
have --max-memory 230mb, and may allocate 512 MiB.

    tests/real/long_replies.py build/release/mneme
"""

import os
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import harness  # noqa: E402
from harness import Cluster, Connection, request, require  # noqa: E402

MIB = 1 << 20
CAPPED = ["sh", "-c", f'ulimit -d {512 * 1024} && exec "$@"', "sh"]
LIMITS = (b"-ERR reply exceeds", b"-ERR replies exceed", b"-ERR patterns exceed")
SCRIPT = "redis.call('incr', 'n') local s, t = string.rep('x', 1e6), {} for i = 1, 30 do t[i] = s end return t"
END = b"+PONG\r\n"


def send(node, commands):
    connection = Connection(node.port, 120)
    connection.send(b"".join(request(*words) for words in [*commands, ["PING"]]))
    return connection


def receive(connection):
    """Reads the replies of send() without keeping them. Returns their bytes, and the number of errors in them."""
    size, errors, rest = 0, 0, b"\r\n"
    while not rest.endswith(END):
        got = connection.socket.recv(MIB)
        require(got, "the node keeps the connection")
        size += len(got)
        rest += got
        while (begin := rest.find(b"\r\n-E")) >= 0 and (end := rest.find(b"\r\n", begin + 2)) >= 0:
            require(rest.startswith(LIMITS, begin + 2), f"an error names the limit: {rest[begin:end][:200]!r}")
            errors += 1
            rest = rest[end:]
        rest = rest[-300:]
    connection.close()
    return size, errors


def ask(node, commands):
    return receive(send(node, commands))


def transaction(commands):
    return [["MULTI"], *commands, ["EXEC"]]


def commands_of_the_node(node):
    size, errors = ask(node, transaction([["COMMAND"]] * 5000))
    require(size > 60 * MIB and 0 < errors < 5000, f"MULTI answers COMMAND up to the limit: {size}, {errors}")
    require(ask(node, [["COMMAND", "INFO"] + ["client"] * 60_000])[1] == 1, "COMMAND INFO is refused")
    require(ask(node, [["COMMAND", "INFO"] + ["get"] * 60_000])[1] == 0, "a shorter COMMAND INFO is answered")
    require(ask(node, [["COMMAND", "DOCS"] + ["client"] * 60_000])[1] == 1, "COMMAND DOCS is refused")
    named = Connection(node.port)
    named.ask("CLIENT", "SETNAME", b"n" * (4 * MIB))
    require(ask(node, transaction([["CLIENT", "LIST"]] * 5000))[1] > 0, "MULTI answers CLIENT LIST up to the limit")
    size, errors = ask(node, [["CLIENT", "LIST"]] * 150)
    require(size > 600 * MIB and errors == 0, f"a pipeline gets all its replies: {size}, {errors}")
    named.close()


def patterns(node):
    slow = b"*[" + b"-" * (4 * MIB) + b"]"
    require(ask(node, [["COMMAND", "LIST", "FILTERBY", "PATTERN", slow]])[1] == 1, "COMMAND LIST is refused")
    require(ask(node, transaction([["CONFIG", "GET", slow[:10_000]]] * 1000))[1] > 0, "CONFIG GET is refused")
    subscriber = Connection(node.port)
    subscriber.send(request("SUBSCRIBE", *(b"%d" % i + b"c" * 1000 for i in range(2000))))
    for _ in range(2000):
        subscriber.reply()
    require(ask(node, [["PUBSUB", "CHANNELS", slow[:1000]]])[1] == 1, "PUBSUB CHANNELS is refused")
    require(ask(node, [["PUBSUB", "CHANNELS", "*c"]])[0] > 2_000_000, "a plain pattern is answered")
    subscriber.close()


def scripts(node):
    control = Connection(node.port)
    control.ask("DEL", "n")
    size, errors = ask(node, [["EVAL", SCRIPT, 0]] * 20)
    require(errors < 20 and size // 30_000_000 == 20 - errors, f"each script has a reply or an error: {size}, {errors}")
    require(control.ask("GET", "n") == b"$2\r\n20\r\n", "each script was executed once")


def reads(node):
    control = Connection(node.port)
    control.ask("SET", "v", b"v" * (8 * MIB))
    longest = ["MGET"] + ["v"] * 7
    size, errors = ask(node, [longest])
    require(size > 56 * MIB and errors == 0, "a reply of 56 MiB is delivered")
    idle = []
    for _ in range(12):
        idle.append(send(node, [longest]))
        idle[-1].socket.recv(1, socket.MSG_PEEK)
    require(control.ask("ECHO", b"e" * 10_000).startswith(b"$"), "others are served while clients do not read")
    require(0 < sum(receive(connection)[1] for connection in reversed(idle)) < 12, "some get replies, others errors")
    require(ask(node, [longest])[1] == 0, "the memory is free again")
    size, errors = ask(node, [["DEL", "b"], ["SETRANGE", "b", 4 * MIB, "b"]] + [["GETEX", "b"]] * 200)
    require(size // (4 * MIB) == 200 - errors, f"each write has a reply or an error: {size}, {errors}")


def test(binary, arguments):
    cluster = Cluster(binary, flags=["--max-memory", "230mb"], wrapper=lambda _: CAPPED).start()
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    for step, node in [(commands_of_the_node, follower), (patterns, follower), (scripts, leader), (scripts, follower),
                       (reads, leader), (reads, follower)]:
        begun = time.monotonic()
        try:
            step(node)
        finally:
            for each in cluster.nodes:
                require(each.alive(), f"node {each.id} has ended in {step.__name__}: {each.output()}")
        peaks = [each.resident_kib(peak=True) // 1024 for each in cluster.nodes]
        print(f"{step.__name__} at n{node.id}: {time.monotonic() - begun:.1f} s; peaks in MiB: {peaks}", flush=True)


harness.main(test, 230)
