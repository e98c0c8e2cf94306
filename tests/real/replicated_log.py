"""The replicated log of sim/examples as real processes: three servers are killed in turn while clients append and read,
and the history is linearizable. Also tests the command line and the signals of mneme::runtime.
"""
import itertools
import json
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import harness
from harness import wait_until

UNKNOWN, USAGE, NOT_DONE, INTERRUPTED = 1, 2, 69, 130


def address(port):
    return f"127.0.0.1:{port}"


class Log:
    """Three started servers. They and their clients run in `folder`."""

    def __init__(self, program):
        self.program = program
        self.folder = Path(harness.temporary_directory())
        self.ports = harness.free_ports(3)
        self.servers = {}
        for id in (1, 2, 3):
            self.start(id)

    def cluster(self, first=1):
        return ",".join(map(address, self.ports[first - 1:] + self.ports[:first - 1]))

    def start(self, id, *flags):
        self.servers[id] = harness.start([self.program, "serve", "--id", str(id), "--cluster", self.cluster(), *flags],
                                         self.folder / f"output-{id}", cwd=self.folder)
        wait_until(lambda: harness.listens(self.ports[id - 1]), 30, f"server {id} listens")

    def stop(self, id, how=signal.SIGKILL):
        self.servers[id].send_signal(how)
        return self.servers[id].wait()

    def run(self, *arguments, first=1):
        return harness.run([self.program, *arguments], cwd=self.folder,
                           env=harness.surroundings({"LOG_CLUSTER": self.cluster(first)}))


@pytest.fixture(scope="module")
def program(built_program):
    return built_program("tests/real_log")


@pytest.fixture(scope="module")
def shared_log(program):
    """For the tests that stop no server."""
    return Log(program)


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
        assert done.returncode in (0, NOT_DONE, UNKNOWN), f"the exit code is an outcome: {done}"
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


def check(binary, history):
    path = Path(harness.temporary_directory(), "history.jsonl")
    path.write_text("".join(json.dumps(operation) + "\n" for operation in history))
    return harness.run([binary, "check", path])


def test_the_server_has_no_simulator(program):
    symbols = harness.run(["nm", "--demangle", program]).stdout
    assert "mneme::net::" in symbols and "mneme::sim::" not in symbols


def test_the_history_is_linearizable_while_servers_are_killed(binary, program):
    log = Log(program)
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
        assert all(entries[at - 1] == text for text, at in clients.positions.items()), "entries keep their positions"
    checked = check(binary, clients.history)
    assert checked.returncode == 0, f"the history is linearizable: {checked}"
    print(checked.stdout, end="")
    clients.history[-1]["result"] = "".join(entries[1:])
    assert check(binary, clients.history).returncode == 1, "the check notices a lost entry"


def require_mistake(log, line, code, sentence):
    """`{own}` in the command line and the sentence stands for the address of server 1."""
    own = address(log.ports[0])
    done = log.run(*line.format(own=own).split())
    assert done.returncode == code and sentence.format(own=own) in done.stderr, f"the mistake is named: {done}"


MISTAKES = [
    ("serve", USAGE, "--id from 1 to 3"),
    ("serve --id 4", USAGE, "--id from 1 to 3"),
    ("serve --id 1", NOT_DONE, "another process uses the data folder log-1"),
    ("serve --id 1 --data output-1", USAGE, "not a directory"),
    ("serve --id 1 --log-format json", NOT_DONE, '"level":"error"'),
    ("serve --bg", USAGE, "the nearest is '--bug'"),
    ("apend x", USAGE, "the nearest is 'append'"),
    ("append", USAGE, "TEXT is required"),
    ("append --cluster {own},{own} x", USAGE, "twice"),
    ("read --cluster {own}", USAGE, "log has 3, not 1"),
    ("serve --cluster {own}", USAGE, "log has 3, not 1"),
    ("--cluster {own} read", USAGE, "put it after the command"),
    ("read --cluster 7001", USAGE, "HOST:PORT"),
]


@pytest.mark.parametrize("line, code, sentence", MISTAKES, ids=[line for line, _, _ in MISTAKES])
def test_a_mistake_in_the_command_line_is_named(shared_log, line, code, sentence):
    require_mistake(shared_log, line, code, sentence)


def test_a_folder_belongs_to_its_first_server_even_if_that_could_not_listen(shared_log):
    require_mistake(shared_log, "serve --id 1 --data other", NOT_DONE, "cannot listen on {own}")
    require_mistake(shared_log, "serve --id 2 --data other", USAGE, "the data is of server '1', not 2")


def test_the_entry_of_an_existing_folder_is_synced(shared_log):
    log = shared_log
    (log.folder / "above/data").mkdir(parents=True)
    done = harness.run(["strace", "-y", "-e", "trace=fsync", log.program, "serve", "--id", "1", "--data", "above/data",
                        "--cluster", log.cluster()], cwd=log.folder)  # ends because the port is taken
    assert "/above>)" in done.stderr, f"the parent is synced: {done}"


def test_control_characters_are_escaped_except_in_json(shared_log):
    log = shared_log
    text = "[a\n\x1b,é]"
    wait_until(lambda: log.run("append", text).returncode == 0, 60, "the text is appended")
    wait_until(lambda: "[a\\n\\x1b,é]" in log.run("read").stdout.split("\n"), 30, "the text is one harmless line")
    wait_until(lambda: text in json.loads(log.run("read", "--json").stdout).get("lines", []), 30, "JSON has it exactly")


def test_signals_end_servers_and_clients_with_the_right_exit_codes(program):
    log = Log(program)
    assert log.stop(1, signal.SIGTERM) == 0 and log.stop(2, signal.SIGINT) == 0, "a server stops with exit code 0"
    assert log.run("append", "alone").returncode == UNKNOWN, "one server of three cannot append"
    log.stop(3)
    assert log.run("append", "none").returncode == NOT_DONE, "without servers, an append is not done"

    (log.folder / "output-1").unlink()
    (log.folder / "server.toml").write_text('log-format = "json"\nstack = 257\n')
    log.start(1, "--config", "server.toml")
    log.stop(1, signal.SIGTERM)
    with open(log.folder / "output-1") as file:
        assert [json.loads(line)["message"] for line in file][-1] == "stops after SIGTERM", "the log is JSON"

    with socket.create_server(("127.0.0.1", log.ports[0])) as silent:
        client = harness.start([log.program, "read", "--cluster", log.cluster()], log.folder / "output-client")
        with silent.accept()[0]:
            client.send_signal(signal.SIGINT)
            assert client.wait() == INTERRUPTED, "an interrupted client does not report success"
