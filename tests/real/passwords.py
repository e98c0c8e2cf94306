"""Tests that a node with a password executes nothing before the client gives it, and replies with the errors of Redis.
"""

import os
import struct

import pytest

import harness
from harness import Closed, Connection, Node, bulk, request, require

NOAUTH = b"-NOAUTH Authentication required.\r\n"
WRONG = b"-WRONGPASS invalid username-password pair or user is disabled.\r\n"


@pytest.fixture
def port(binary, directory):
    with open(directory + "/password", "w") as file:
        file.write("secret word\n")
    node = Node(binary, directory, flags=["--password-file", directory + "/password"])
    node.started(connect=lambda: _authenticated(node.port))
    yield node.port
    require(node.terminate() == 0, "SIGTERM ends the node")
    require("secret" not in node.whole_output(), "the password is not in the log")


def test_commands_need_the_password(port):
    c = Connection(port)
    for words in (["GET", "a"], ["PING"], ["FLUSHALL"], ["INFO"], ["CONFIG", "GET", "requirepass"], ["MNEME.STATUS"], ["MULTI"],
                  ["CLUSTER", "SLOTS"], ["CLIENT", "LIST"], ["COMMAND"], ["SELECT", "0"], ["EXEC"], ["SESSION", "OPEN"]):  # fmt: skip
        require(c.ask(*words) == NOAUTH, f"{words} needs the password")
    require(c.ask("NOSUCH").startswith(b"-ERR unknown command"), "an unknown command gets its usual error")
    require(c.ask("HELLO", "3").startswith(b"-NOAUTH HELLO must be called"), "HELLO needs the password")
    for wrong in (["AUTH", "x"], ["AUTH", ""], ["AUTH", "secret word "], ["AUTH", "somebody", "secret word"], ["AUTH", "default", "x"],
                  ["HELLO", "3", "AUTH", "default", "x"]):  # fmt: skip
        require(c.ask(*wrong) == WRONG, f"{wrong} is refused")
        require(c.ask("GET", "a") == NOAUTH, "a wrong password does not authenticate")
    require(c.ask("AUTH", "default", "secret word") == b"+OK\r\n", "the password is accepted")
    require(c.ask("SET", "a", "1") == b"+OK\r\n", "then commands are executed")
    require(c.ask("AUTH", "x") == WRONG and c.ask("GET", "a") == b"$1\r\n1\r\n",
            "a wrong password does not end the authentication")
    require(c.ask("RESET") == b"+RESET\r\n" and c.ask("GET", "a") == NOAUTH, "RESET ends the authentication")
    c.send(request("AUTH", "secret word") + request("SET", "b", "x" * 100_000))
    require(c.reply()[0] == b"+OK\r\n" and c.reply()[0] == b"+OK\r\n",
            "a command in the same write as the password may be large")
    c = Connection(port)
    require(c.ask("HELLO", "3", "AUTH", "default", "secret word").startswith(b"%7\r\n"), "HELLO accepts the password")
    require(c.ask("GET", "a") == b"$1\r\n1\r\n", "commands are executed after HELLO")


def test_requests_before_the_password_must_be_small(port):
    for data, sentence in ((b"*11\r\n", b"unauthenticated multibulk length"), (b"*2\r\n$16385\r\n", b"unauthenticated bulk length")):
        c = Connection(port, 5)
        c.send(data)
        require(c.rest() == b"-ERR Protocol error: " + sentence + b"\r\n",
                f"{data!r} exceeds the limits before authentication")
    c = Connection(port, 5)
    c.send(struct.pack(">I", 20_000) + b"((Get")
    require(b"(Error" in c.rest(), "a long S-expression is refused before it has arrived")


def test_s_expressions_need_the_password(port):
    def ask(c, body):
        c.send(struct.pack(">I", len(body)) + body)
        return c._exactly(struct.unpack(">I", c._exactly(4))[0])

    _authenticated(port).call("SET", "a", "1")
    c = Connection(port, 5)
    said = ask(c, b"((Set (String a) (Num 2)) (Get (String a)))")
    require(said == b'((Error "NOAUTH Authentication required.") (Error "NOAUTH Authentication required."))', f"{said!r}")
    require(ask(c, b"((Auth (String x)) (Get (String a)))").count(b"Error") == 2,
            "a wrong password in an S-expression does not authenticate")
    said = ask(c, b'((Auth (String "secret word")) (Get (String a)))')
    require(said == b"((Auth Accepted) (Got (String a) (String 1)))", f"{said!r}")


def test_the_tools_send_the_password(binary, port):
    _authenticated(port).call("SET", "a", "1")
    node = f"127.0.0.1:{port}"
    with_password = dict(os.environ, MNEME_PASSWORD="secret word")
    for command in (["client", "-p", str(port), "GET", "a"], ["client", "-p", str(port), "((Get (String a)))"],
                    ["cluster", "status", "--node", node], ["bench", "-p", str(port), "--requests", "100", "--clients", "2"]):  # fmt: skip
        done = harness.run([binary, *command], 30, env=with_password)
        require(done.returncode == 0, f"{command} uses the password: {done.stderr}")
        if command[0] != "bench":  # bench only counts errors
            done = harness.run([binary, *command], 30)
            require(done.returncode != 0 and "NOAUTH" in done.stdout + done.stderr,
                    f"{command} fails without the password: {done}")
        done = harness.run([binary, *command, "--password", "x"], 30)
        require(done.returncode != 0 and "WRONGPASS" in done.stderr, f"{command} reports a wrong password: {done}")


def test_the_password_changes_while_the_node_runs(port):
    c = Connection(port)
    require(c.ask("AUTH", "secret word") == b"+OK\r\n", "the password is accepted")
    require(c.ask("CONFIG", "SET", "requirepass", "other") == b"+OK\r\n", "the password can be changed")
    require(c.ask("PING") == b"+PONG\r\n", "authenticated connections stay authenticated")
    require(c.ask("CONFIG", "GET", "requirepass") == b"*2\r\n$11\r\nrequirepass\r\n$5\r\nother\r\n",
            "CONFIG GET returns the new password")
    require(Connection(port).ask("AUTH", "secret word") == WRONG, "the old password is refused")
    require(c.ask("CONFIG", "SET", "requirepass", "") == b"+OK\r\n", "the password can be removed")
    require(Connection(port).ask("PING") == b"+PONG\r\n", "no connection needs a password then")


def test_listening_beyond_loopback_needs_a_password(binary, directory):
    """A node does not listen beyond loopback without a password, unless --no-auth is given."""
    (port,) = harness.free_ports(1)
    for host in ("0.0.0.0", "[::]", "192.0.2.1"):
        command = [binary, "node", "--data", directory + "/never", "--listen", f"{host}:{port}"]
        done = harness.run(command, 20)
        require(done.returncode == 2 and "--no-auth" in done.stderr, f"{host} without a password is refused: {done}")
        require(not os.path.exists(directory + "/never"), "a refused node leaves no data directory")
    # No machine has the address 192.0.2.1 (RFC 5737), so the node only waits for it, and is open to nobody.
    for flags in (["--no-auth"], ["--requirepass", "x"]):
        node = harness.Node(binary, harness.temporary_directory(), ip="192.0.2.1", port=port, flags=flags)
        node.start()
        harness.wait_until(lambda: node.require_alive() or "cannot listen on 192.0.2.1" in node.output(), 20,
                           f"{flags} permits the address")
        node.kill()


def _authenticated(port):
    connection = Connection(port)
    connection.ask("AUTH", "secret word")
    return connection
