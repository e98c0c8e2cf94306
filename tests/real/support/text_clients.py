"""Connections that return text and wait long, and a way to let several of them work at once."""
import concurrent.futures
import threading

from harness import Connection

TIMEOUT = 120  # seconds; only a failing test waits so long


def text_connection(port):
    return Connection(port, TIMEOUT, decode_responses=True)


def concurrently(work, clients):
    """Calls work(number, client) for all clients at once, and returns the results."""
    barrier = threading.Barrier(len(clients))

    def run(number):
        barrier.wait()
        return work(number, clients[number])

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(run, range(len(clients))))
