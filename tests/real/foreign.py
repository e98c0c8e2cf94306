"""Tests that a node never executes commands that web pages or clients of other protocols send."""

import socket

import pytest

from harness import Closed, Connection, bulk, request, require


@pytest.fixture(scope="module")
def node(start_node):
    node = start_node()
    yield node
    require(node.terminate() == 0, "SIGTERM ends the node")


@pytest.fixture
def port(node):
    """The port of a node with a key that the test must not change."""
    connection = Connection(node.port)
    require(connection.ask("SET", "kept", "value") == b"+OK\r\n", "SET succeeds")
    yield node.port
    require(bulk(connection.ask("GET", "kept")) == b"value", "the data is unchanged")


def said_to(port, data):
    """Sends data and returns the reply until the node closes the connection; None if it stays open for two seconds."""
    connection = Connection(port, 2)
    try:
        connection.send(data)
        return connection.rest()
    except Closed:
        return b""
    except socket.timeout:
        return None
    finally:
        connection.close()


BODIES = (b"FLUSHALL\r\n", request("FLUSHALL"), b"SET kept changed\r\n", request("SET", "kept", "changed"))


def test_the_body_of_an_http_request_is_not_executed(node, port):
    """Sends commands in the body of every kind of request that fetch() or a form can make."""
    for method in ("POST", "PUT", "GET", "HEAD", "DELETE", "OPTIONS", "PATCH", "COPY", "post"):
        for body in BODIES:
            head = f"{method} / HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nContent-Type: text/plain\r\nContent-Length: {len(body)}\r\n\r\n"
            said = said_to(port, head.encode() + body)
            require(said is not None, f"{method}: the node closes the connection")
            require(b"+OK" not in said, f"{method}: the node must not execute the body, but replies {said!r}")
    for head in (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"GET /chat HTTP/1.1\r\nUpgrade: websocket\r\n\r\n", b"Host: x\r\n"):
        require(said_to(port, head + BODIES[0]) == b"",
                f"after {head[:20]!r} the node closes the connection without a reply")
    for name in ("POST", "hOST:"):  # as in Redis, also if sent as an array
        require(said_to(port, request(name, "x") + BODIES[1]) == b"", f"after {name} the node closes the connection")
    require("HTTP" in node.output(), "the log reports the HTTP requests")


def test_a_tls_hello_is_not_parsed(port):
    """A protocol whose first byte is unknown is not parsed as lines of commands."""
    hello = b"\x16\x03\x01\x00\x05hello" + BODIES[0]
    require(said_to(port, hello) == b"", "after a TLS hello the node closes the connection")


def test_inline_commands_still_work(port):
    """Inline commands still work as in Redis, and unknown ones get an error."""
    connection = Connection(port)
    connection.send(b"SET greeting HTTP/1.1\r\nGET greeting\r\n")
    require(connection.reply()[0] == b"+OK\r\n" and bulk(connection.reply()[0]) == b"HTTP/1.1", "a value may look like HTTP")
    require(connection.ask("NOSUCH", "x").startswith(b"-ERR unknown command"), "an unknown command is refused")
    connection.send(b"NOSUCH x\r\n")
    require(connection.reply()[0].startswith(b"-ERR unknown command"), "an unknown inline command is refused")
    require(connection.ask("PING") == b"+PONG\r\n", "the connection stays open")
