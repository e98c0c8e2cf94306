"""Compares lists, sets, sorted sets, streams, scripts and BullMQ with Valkey and Kvrocks, which sync every write.

One node has 50 connections. Lists and sets begin with 100,000 members, and the stream is trimmed to that length.
*Churned* follows a million insertions and removals. The script is a rate limiter. Without pipelines, `redis-benchmark`
needs most of a core, which limits Mneme and Valkey alike.

Kvrocks gets one short turn. One shared collection is its worst case: it syncs the writes of a key one by one, and walks
to a rank.
"""
import os
import shutil
import socket
import statistics
import time

from common import ROOT, Figure, Load, Workspace, ask, compare, free_ports, run, start_node, wait_for
from storage import MIB, benchmark, field_of, longest_wait, pipe, settle, start_kvrocks, start_valkey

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


def start_both(space, peer="valkey"):
    ports = free_ports(2)
    servers = [start_node(space, "mneme", port=ports[0]),
               start_valkey(space, ports[1]) if peer == "valkey" else start_kvrocks(space, ports[1], 1024 * MIB)]
    wait_for(space, ports[1])
    return servers, ports


def compare_commands(report, flags, ports, peer, commands, pipeline, prefix=""):
    for command in commands:
        name = prefix + command[0] + " 50" + (f" pipelined {pipeline}" if pipeline > 1 else "")
        if flags.only not in name:
            continue
        requests = [flags.scale * (400_000 if pipeline > 1 else 50_000)] * 2
        if peer == "kvrocks":  # it syncs the writes of one key one by one, and walks to a rank
            requests[1] = 800
            command = [word for word in command if word != "~"]  # it trims streams only exactly
        names = 10 ** 9 if command[0] == "SADD" else MEMBERS  # no store writes anything for a member that exists
        ours, theirs = [lambda part, port=port, count=count: benchmark(port, names, int(count * part), *command,
                                                                       pipeline=pipeline)
                        for port, count in zip(ports, requests)]
        target = None if peer == "kvrocks" else 0.8 if command[0] == "EVALSHA" else 1.0
        compare(report, "types", name, target, ours, theirs, flags.turns if peer == "valkey" else 1, peer)


def rates(report, flags, peer):
    with Workspace() as space:
        _, ports = start_both(space, peer)
        send(space, ports, (line for first in range(0, MEMBERS, 100) for line in additions(first)))
        sha = [ask(port, "SCRIPT", "LOAD", RATE_LIMITER).split()[1] for port in ports][0]
        for pipeline in (1, 16):
            compare_commands(report, flags, ports, peer, [*COMMANDS, ("EVALSHA", sha, "1", MEMBER, "600000")], pipeline)
        if peer == "valkey" and not flags.only:
            send(space, ports, (line for step in range(0, MILLION, 100)
                                for line in removals(step % MEMBERS) + additions(step % MEMBERS)))
            compare_commands(report, flags, ports, peer, COMMANDS, 16, "churned: ")


def memory(report, name, lines, deleted=None):
    with Workspace() as space:
        servers, ports = start_both(space)
        send(space, ports, lines)
        for server in servers:
            settle(server)
        ours, theirs = [field_of(server.pid, "status", "VmRSS") / 1024 for server in servers]
        report.add(Figure("types", f"memory: {name}", "x valkey", ours / theirs, 1.2, True,
                          {"ours MiB": ours, "theirs MiB": theirs}))

        def delete():
            ask(ports[0], "DEL", deleted)
            time.sleep(2)
        if deleted:
            report.add(Figure("types", "longest wait: DEL of that", "ms", longest_wait(ports[0], delete), 20, True))


def waking(report, port):
    """From the reply to LPUSH to that to BLPOP, so it includes the sync of the pop."""
    address = ("127.0.0.1", port)
    delays = []
    with socket.create_connection(address, 5) as waiter, socket.create_connection(address, 5) as pusher:
        for _ in range(300):
            waiter.sendall(b"BLPOP jobs 0\r\n")
            time.sleep(0.005)
            pusher.sendall(b"LPUSH jobs x\r\n")
            pusher.recv(100)
            pushed = time.monotonic()
            waiter.recv(100)
            delays.append((time.monotonic() - pushed) * 1000)
    report.add(Figure("types", "a blocked client has its reply", "ms", statistics.median(delays), 1, True,
                      {"p99 ms": sorted(delays)[-3]}))


def queues(report, flags):
    def jobs_at(port):
        program = os.path.join(ROOT, "tests", "apps", "bullmq_throughput.js")
        return lambda part: Load(float(run([program, str(port), str(int(15_000 * flags.scale * part))])[0]), 0, 0, 0)

    with Workspace() as space:
        _, (alone, valkey) = start_both(space)
        waking(report, alone)
        compare(report, "types", "BullMQ jobs", 0.8, jobs_at(alone), jobs_at(valkey), flags.turns, "valkey")


def measure(report, flags):
    for program, peer in (("valkey-server", "valkey"), ("kvrocks", "kvrocks")):
        if shutil.which(program):
            rates(report, flags, peer)
        else:
            report.skip("types", f"{program} is not on PATH")
    if not shutil.which("valkey-server"):
        return
    if flags.only in "memory":
        memory(report, "a million small hashes",
               (f"HSET user:{n:012d} name name-{n} mail {n}@example.org visits {n % 1000}" for n in range(MILLION)))
        memory(report, "a sorted set of a million",
               (f"ZADD zset {members(first, True)}" for first in range(0, MILLION, 100)), "zset")
    if flags.only in "BullMQ":
        queues(report, flags)
