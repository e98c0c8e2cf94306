"""Helpers for tests that consist of independent cases, and a client that decodes replies.

    failed = [case.__name__ for case in select(CASES, arguments) if not passes(case.__name__, case)]
"""
import concurrent.futures
import dataclasses
import threading
import time
import traceback

import harness
from harness import require

TIMEOUT = 120  # seconds; only a failing case waits so long


@dataclasses.dataclass(frozen=True)
class ErrorReply:
    text: str


def decode(raw, elements):
    """Converts a result of Connection.reply() to a list, str, int, ErrorReply or None. A map becomes a flat list."""
    if elements is not None:
        return [decode(*element) for element in elements]
    if raw in (b"_\r\n", b"$-1\r\n", b"*-1\r\n"):
        return None
    if raw[:1] == b"$":
        return harness.bulk(raw).decode("latin-1")
    return {b":": int, b"-": ErrorReply}.get(raw[:1], str)(raw[1:-2].decode("latin-1"))


class Client(harness.Connection):
    def __init__(self, port):
        super().__init__(port, TIMEOUT)
        self.pushes = []  # the RESP3 push messages that arrived before the last reply

    def receive(self):
        while (reply := self.reply())[0][:1] == b">":
            self.pushes.append(decode(*reply))
        return decode(*reply)

    def attempt(self, *words):
        """Returns the reply, which may be an ErrorReply."""
        self.send(harness.request(*words))
        return self.receive()

    def pipeline(self, commands):
        """Returns the replies. An error reply fails the case, also in call() and multi()."""
        self.send(b"".join(harness.request(*words) for words in commands))
        replies = [self.receive() for _ in commands]
        for words, reply in zip(commands, replies):
            for part in reply if isinstance(reply, list) else [reply]:
                if isinstance(part, ErrorReply):
                    raise harness.Failed(f"{words[0]} -> {part.text}")
        return replies

    def call(self, *words):
        return self.pipeline([words])[0]

    def multi(self, commands):
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]


def require_equal(seen, expected, subject):
    require(seen == expected, f"{subject}: {seen!r:.300} instead of {expected!r:.300}")


def eventually(observe, is_right, subject, seconds=30):
    """Polls observe() until is_right() accepts its result. A failure shows the last result."""
    end = time.monotonic() + seconds
    while not is_right(seen := observe()):
        require(time.monotonic() < end, f"{subject} after {seconds} s: {seen!r:.300}")
        time.sleep(0.02)


def concurrently(work, clients):
    """Calls work(number, client) for all clients at once, and returns the results."""
    barrier = threading.Barrier(len(clients))

    def run(number):
        barrier.wait()
        return work(number, clients[number])

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(run, range(len(clients))))


def select(cases, names):
    """Returns the functions with these names; without names, all."""
    known = {case.__name__: case for case in cases}
    require(set(names) <= known.keys(), f"unknown case among {names}; the cases are {' '.join(known)}")
    return [known[name] for name in names or known]


def passes(title, run):
    """Calls run(), and prints its duration and its failure, if any."""
    begun, problem = time.monotonic(), None
    try:
        run()
    except harness.Failed as failure:
        problem = str(failure)
    except Exception:
        problem = traceback.format_exc()
    print(f"{title}: {time.monotonic() - begun:.1f} s, {'ok' if problem is None else 'FAILED: ' + problem}", flush=True)
    return problem is None
