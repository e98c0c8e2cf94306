"""Compares lists, sets, sorted sets, streams and scripts with Valkey, which syncs every write.

One node has 50 connections. Lists and sets begin with 100,000 members, and the stream is trimmed to that length.
*Churned* follows a million insertions and removals. The script is a rate limiter. Without pipelines, `redis-benchmark`
needs most of a core, which limits Mneme and Valkey alike.
"""
import os
import shutil

from common import Figure, Workspace, ask, compare, free_ports, start_node, wait_for
from storage import benchmark, field_of, pipe, settle, start_valkey

MEMBERS = 100_000
MILLION = 1_000_000
MEMBER = "m:__rand_int__"  # redis-benchmark puts 12 digits there
VALUE = "v" * 20
RATE_LIMITER = ("local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end "
                "return {n, redis.call('pttl', KEYS[1])}")
# RPOP follows LPUSH with as many requests, so it always gets an element.
COMMANDS = [("LPUSH", "list", VALUE), ("RPOP", "list"), ("SADD", "set", MEMBER),
            ("ZADD", "zset", "__rand_int__", MEMBER), ("ZRANK", "zset", MEMBER), ("ZRANGE", "zset", "50000", "50009"),
            ("XADD", "stream", "MAXLEN", "~", str(MEMBERS), "*", "field", VALUE)]


def send(space, ports, lines):
    """Sends inline commands to each server."""
    path = os.path.join(space.path, "commands")
    with open(path, "w", encoding="ascii") as file:
        file.writelines(line + "\r\n" for line in lines)
    for port in ports:
        pipe(port, [path])


def members(first, scored=False):
    return " ".join((f"{n * 7919 % MEMBERS} " if scored else "") + f"m:{n:012d}" for n in range(first, first + 100))


def additions(first):
    return [f"LPUSH list {members(first)}", f"SADD set {members(first)}", f"ZADD zset {members(first, True)}"]


def removals(first):
    return ["RPOP list 100", f"SREM set {members(first)}", f"ZREM zset {members(first)}"]


def start_both(space):
    ports = free_ports(2)
    servers = [start_node(space, "mneme", port=ports[0]), start_valkey(space, ports[1])]
    wait_for(space, ports[1])
    return servers, ports


def compare_commands(report, flags, ports, commands, pipeline, prefix=""):
    for command in commands:
        name = prefix + command[0] + " 50" + (f" pipelined {pipeline}" if pipeline > 1 else "")
        if flags.only not in name:
            continue
        requests = flags.scale * (400_000 if pipeline > 1 else 80_000)
        names = 10 ** 9 if command[0] == "SADD" else MEMBERS  # no store writes anything for a member that exists
        ours, theirs = [lambda part, port=port: benchmark(port, names, int(requests * part), *command,
                                                          pipeline=pipeline) for port in ports]
        compare(report, "types", name, 0.8 if command[0] == "EVALSHA" else 1.0, ours, theirs, flags.turns, "valkey")


def rates(report, flags):
    with Workspace() as space:
        _, ports = start_both(space)
        send(space, ports, (line for first in range(0, MEMBERS, 100) for line in additions(first)))
        sha = [ask(port, "SCRIPT", "LOAD", RATE_LIMITER).split()[1] for port in ports][0]
        for pipeline in (1, 16):
            compare_commands(report, flags, ports, [*COMMANDS, ("EVALSHA", sha, "1", MEMBER, "600000")], pipeline)
        if not flags.only and not flags.published:
            send(space, ports, (line for step in range(0, MILLION, 100)
                                for line in removals(step % MEMBERS) + additions(step % MEMBERS)))
            compare_commands(report, flags, ports, COMMANDS, 16, "churned: ")


def memory(report, name, lines):
    with Workspace() as space:
        servers, ports = start_both(space)
        send(space, ports, lines)
        for server in servers:
            settle(server)
        ours, theirs = [field_of(server.pid, "status", "VmRSS") / 1024 for server in servers]
        report.add(Figure("types", f"memory: {name}", "x valkey", ours / theirs, 1.2, True,
                          {"ours MiB": ours, "theirs MiB": theirs}))


def measure(report, flags):
    if not shutil.which("valkey-server"):
        return report.skip("types", "valkey-server is not on PATH")
    rates(report, flags)
    if flags.only in "memory":
        memory(report, "a million small hashes",
               (f"HSET user:{n:012d} name name-{n} mail {n}@example.org visits {n % 1000}" for n in range(MILLION)))
        memory(report, "a sorted set of a million",
               (f"ZADD zset {members(first, True)}" for first in range(0, MILLION, 100)))
