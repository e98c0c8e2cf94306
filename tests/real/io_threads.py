"""With four threads, other threads move the bytes and do the TLS of busy clients. Every reply still arrives whole."""

import random
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Connection, request, require
from support.certificates import Authority

CLIENTS = 16
VISITS = 6  # connections of each client
ROUNDS = 40  # of each connection
SIZES = [1, 100, 100, 100, 5000, 20_000, 300_000]  # on both sides of an outbox, a record of TLS and an inbox


def bulk(value):
    return b"$%d\r\n%s\r\n" % (len(value), value)


def visit(port, tls, key, chance):
    connection = Connection(port)
    if tls:
        connection.socket = tls.wrap_socket(connection.socket, server_hostname="127.0.0.1")
    for _ in range(ROUNDS):
        value, reads = chance.randbytes(chance.choice(SIZES)), chance.choice([0, 1, 1, 9])
        sent = request("SET", key, value) + request("GET", key) * reads
        cut = chance.randrange(len(sent))
        for part in [sent[:cut], sent[cut:]] if chance.random() < 0.3 else [sent]:
            connection.send(part)
        replies = [connection.reply()[0] for _ in range(1 + reads)]
        require(replies == [b"+OK\r\n", *[bulk(value)] * reads], f"wrong replies for a value of {len(value)} bytes")
    if chance.random() < 0.3:
        connection.send(request("GET", key))  # whose reply meets a closed connection
    else:
        connection.send(request("STRLEN", key) + request("QUIT"))
        assert connection.rest() == b":%d\r\n+OK\r\n" % len(value), "the last replies are lost"
    connection.close()


def nanoseconds_of_io_threads(node):
    tasks = [task for task in Path(f"/proc/{node.pid}/task").iterdir() if (task / "comm").read_text() == "mneme-io\n"]
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks)


def test_io_threads_serve_busy_clients_and_sleep_for_a_single_one(start_node, directory):
    authority = Authority(directory)
    node = start_node("--threads", "4", "--tls-mode", "allow", *authority.flags(authority.issue("node")))
    tls = ssl.create_default_context(cafile=authority.certificate)

    def client(number):
        chance = random.Random(number)
        for _ in range(VISITS):
            visit(node.port, number % 2 and tls, f"key{number}", chance)

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))
    assert nanoseconds_of_io_threads(node) > 0, "no I/O thread has run"

    # A single client gets its connection back to the reactor, and the I/O threads sleep.
    alone = Connection(node.port)
    for _ in range(3000):
        alone.ask("PING")
    time.sleep(0.1)
    before = nanoseconds_of_io_threads(node)
    for _ in range(200):
        alone.ask("PING")
    assert nanoseconds_of_io_threads(node) == before, "an I/O thread works for a single client"
    assert node.terminate() == 0, "SIGTERM ends the node"
