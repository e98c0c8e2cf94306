#!/usr/bin/env python3
"""The replicated log of sim/examples as real processes: three servers are killed in turn while clients append and read,
and the history is linearizable. Also tests the command line and the signals of mneme::runtime.

usage: replicated_log.py MNEME REAL_LOG
"""
import itertools
import json
import os
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import require, wait_until

UNKNOWN, USAGE, NOT_DONE, INTERRUPTED = 1, 2, 69, 130


def address(port):
    return f"127.0.0.1:{port}"


class Log:
    def __init__(self, program):
        self.program = program
        self.ports = harness.free_ports(3)
        self.servers = {}

    def cluster(self, first=1):
        return ",".join(map(address, self.ports[first - 1:] + self.ports[:first - 1]))

    def start(self, id, *flags):
        self.servers[id] = harness.start([self.program, "serve", "--id", str(id), "--cluster", self.cluster(), *flags],
                                         f"output-{id}")
        wait_until(lambda: harness.listens(self.ports[id - 1]), 30, f"server {id} listens")

    def stop(self, id, how=signal.SIGKILL):
        self.servers[id].send_signal(how)
        return self.servers[id].wait()

    def run(self, *arguments, first=1):
        return harness.run([self.program, *arguments], env=harness.surroundings({"LOG_CLUSTER": self.cluster(first)}))


class Clients:
    """Client N asks server N first. For the checker, the log is one string."""

    def __init__(self, log):
        self.log = log
        self.history = []
        self.positions = {}  # of the texts whose append is done
        self.clock = itertools.count()
        self.stopping = threading.Event()

    def perform(self, client, operation, *arguments):
        """Returns the printed lines, or None."""
        operation.update(client=client, key="log", call=next(self.clock))
        self.history.append(operation)
        done = self.log.run(*arguments, "--json", first=client)
        require(done.returncode in (0, NOT_DONE, UNKNOWN), f"the exit code is an outcome: {done}")
        if done.returncode != UNKNOWN:
            operation.update({"return": next(self.clock), "failed": done.returncode == NOT_DONE})
        return json.loads(done.stdout).get("lines")

    def read(self, client):
        operation = {"op": "get"}
        if (entries := self.perform(client, operation, "read")) is not None:
            operation["result"] = "".join(entries) or None
        return entries

    def work(self, client):
        while not self.stopping.is_set():
            text = f"{next(self.clock)};"
            if lines := self.perform(client, {"op": "append", "value": text}, "append", text):
                self.positions[text] = int(lines[0])
            self.read(client)

    def wait_for_appends(self):
        wanted = len(self.positions) + 8
        wait_until(lambda: len(self.positions) >= wanted, 60, "appends succeed")


def check(mneme, history):
    with open("history.jsonl", "w") as file:
        file.writelines(json.dumps(operation) + "\n" for operation in history)
    return harness.run([mneme, "check", "history.jsonl"])


def survives_kills(mneme, log):
    clients = Clients(log)
    with ThreadPoolExecutor(3) as pool:
        workers = pool.map(clients.work, (1, 2, 3))
        try:
            for id in (1, 2, 3):
                clients.wait_for_appends()
                log.stop(id)
                clients.wait_for_appends()
                log.start(id)
        finally:
            clients.stopping.set()
            list(workers)
    for step in (log.stop, log.start):
        for id in (1, 2, 3):
            step(id)
    for id in (1, 2, 3):
        entries = wait_until(lambda: clients.read(id), 60, "the log is back after all servers were killed")
        require(all(entries[at - 1] == text for text, at in clients.positions.items()), "entries keep their positions")
    checked = check(mneme, clients.history)
    require(checked.returncode == 0, f"the history is linearizable: {checked}")
    print(checked.stdout, end="")
    clients.history[-1]["result"] = "".join(entries[1:])
    require(check(mneme, clients.history).returncode == 1, "the check notices a lost entry")


def names_mistakes(log):
    own = address(log.ports[0])
    for arguments, code, sentence in (
        (["serve"], USAGE, "--id from 1 to 3"),
        (["serve", "--id", "4"], USAGE, "--id from 1 to 3"),
        (["serve", "--id", "1"], NOT_DONE, "another process uses the data folder log-1"),
        (["serve", "--id", "1", "--data", "other"], NOT_DONE, f"cannot listen on {own}"),
        (["serve", "--id", "1", "--data", "output-1"], USAGE, "not a directory"),
        (["serve", "--id", "1", "--log-format", "json"], NOT_DONE, '"level":"error"'),
        (["serve", "--bg"], USAGE, "the nearest is '--bug'"),
        (["apend", "x"], USAGE, "the nearest is 'append'"),
        (["append"], USAGE, "TEXT is required"),
        (["append", "--cluster", f"{own},{own}", "x"], USAGE, "twice"),
        (["read", "--cluster", own], USAGE, "log has 3, not 1"),
        (["serve", "--cluster", own], USAGE, "log has 3, not 1"),
        (["serve", "--id", "2", "--data", "other"], USAGE, "the data is of server '1', not 2"),
        (["--cluster", own, "read"], USAGE, "put it after the command"),
        (["read", "--cluster", "7001"], USAGE, "HOST:PORT"),
    ):
        done = log.run(*arguments)
        require(done.returncode == code and sentence in done.stderr, f"the mistake is named: {done}")


def syncs_the_entry_of_an_existing_folder(log):
    os.makedirs("above/data")
    done = harness.run(["strace", "-y", "-e", "trace=fsync", log.program, "serve", "--id", "1", "--data", "above/data",
                        "--cluster", log.cluster()])  # ends because the port is taken
    require("/above>)" in done.stderr, f"the parent is synced: {done}")


def prints_text_as_text(log):
    text = "[a\n\x1b,é]"
    wait_until(lambda: log.run("append", text).returncode == 0, 60, "the text is appended")
    wait_until(lambda: "\n[a\\n\\x1b,é]\n" in log.run("read").stdout, 30, "the text is one harmless line")
    wait_until(lambda: text in json.loads(log.run("read", "--json").stdout).get("lines", []), 30, "JSON has it exactly")


def ends_by_signals(log):
    require(log.stop(1, signal.SIGTERM) == 0 and log.stop(2, signal.SIGINT) == 0, "a server stops with exit code 0")
    require(log.run("append", "alone").returncode == UNKNOWN, "one server of three cannot append")
    log.stop(3)
    require(log.run("append", "none").returncode == NOT_DONE, "without servers, an append is not done")

    os.remove("output-1")
    with open("server.toml", "w") as file:
        file.write('log-format = "json"\nstack = 257\n')
    log.start(1, "--config", "server.toml")
    log.stop(1, signal.SIGTERM)
    with open("output-1") as file:
        require([json.loads(line)["message"] for line in file][-1] == "stops after SIGTERM", "the log is JSON")

    with socket.create_server(("127.0.0.1", log.ports[0])) as silent:
        client = harness.start([log.program, "read", "--cluster", log.cluster()], "output-client")
        with silent.accept()[0]:
            client.send_signal(signal.SIGINT)
            require(client.wait() == INTERRUPTED, "an interrupted client does not report success")


def test(mneme, arguments):
    log = Log(os.path.abspath(arguments[0]))
    symbols = harness.run(["nm", "--demangle", log.program]).stdout
    require("mneme::net::" in symbols and "mneme::sim::" not in symbols, "the server has no simulator")
    os.chdir(harness.temporary_directory())
    for id in (1, 2, 3):
        log.start(id)
    survives_kills(mneme, log)
    names_mistakes(log)
    syncs_the_entry_of_an_existing_folder(log)
    prints_text_as_text(log)
    ends_by_signals(log)


harness.main(test, 220)
