"""The loads of `script/torture --sick --crowds`: requests that fit a node's memory alone, but not together.

Faults may fail any of their commands, so the replies are only counted.
"""

import collections
import contextlib
import itertools
import random
import threading
import time

from harness import Closed, Failed
from support.sickness import PATIENCE

NOISE = random.Random(1).randbytes(100_000)  # cannot be compressed
PUSH = "for _, key in ipairs(KEYS) do redis.call('DEL', key) redis.call('RPUSH', key, ARGV[1]) end"
ADD_JOB = """local id = redis.call('INCR', KEYS[1]) % 1000
redis.call('HSET', 'job:' .. id, 'data', ARGV[1], 'priority', 1) redis.call('ZADD', KEYS[2], id, id)"""
PROMOTE = """for _, id in ipairs(redis.call('ZRANGE', KEYS[1], 0, -1)) do
redis.call('HGET', 'job:' .. id, 'priority') end"""


class Crowds(threading.Thread):
    def __init__(self, nodes, seed, log):
        super().__init__(daemon=True)
        self.answered = 0
        self.over = threading.Event()
        self._nodes, self._log = nodes, log
        self._random = random.Random(seed)
        self._errors = collections.Counter()

    def run(self):
        loads = [self._push_to_lists, self._rename_set, self._broadcast, self._load_libraries, self._queue_jobs]
        for load in itertools.cycle(self._random.sample(loads, len(loads))):
            if self.over.wait(0.1):
                return
            with open(self._log, "a") as log, contextlib.suppress(OSError, Closed, Failed):
                print(time.strftime("%H:%M:%S", time.gmtime()), load.__name__, file=log, flush=True)
                self._errors.clear()
                load()
                print("  errors:", dict(self._errors), file=log)

    def _send(self, commands):
        with contextlib.suppress(OSError, Closed, Failed):
            connection = self._random.choice(self._nodes).connect(PATIENCE)
            with connection.socket:
                for words in itertools.takewhile(lambda _: not self.over.is_set(), commands):
                    if (reply := connection.ask(*words)).startswith(b"-"):
                        self._errors[reply[:40]] += 1
                    else:
                        self.answered += 1

    def _send_at_once(self, commands_of_clients):
        threads = [threading.Thread(target=self._send, args=(own,), daemon=True) for own in commands_of_clients]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def _push_to_lists(self):
        self._send_at_once([["EVAL", PUSH, 200, *(f"list:{client}:{n}" for n in range(200)), NOISE[:50_000]]]
                           for client in range(self._random.choice([24, 60])))

    def _rename_set(self):
        self._send(["SADD", "a", *range(first, first + 10_000)] for first in range(0, 1_500_000, 10_000))
        self._send([["RENAME", "a", "b"], ["DEL", "a", "b"]])

    def _broadcast(self):
        node = self._random.choice(self._nodes)
        with contextlib.ExitStack() as stack:
            for _ in range(800):
                idle = stack.enter_context(node.connect(PATIENCE).socket)
                idle.sendall(b"HELLO 3\r\nCLIENT TRACKING ON BCAST PREFIX 0\r\n")
            time.sleep(1)
            self._send([["MSET", *(word for n in range(2000) for word in (f"{n:0450}", 1))]])
            time.sleep(2)

    def _load_libraries(self):
        code = "#!lua name=library{0}\nredis.register_function('length{0}', function() return #'{1}' end)"
        self._send(["FUNCTION", "LOAD", "REPLACE", code.format(n, self._random.randbytes(250_000).hex())]
                   for n in range(16))

    def _queue_jobs(self):
        add, promote = ["EVAL", ADD_JOB, 2, "last id", "delayed", NOISE], ["EVAL", PROMOTE, 1, "delayed"]
        self._send_at_once([add] * 30 + [promote] for _ in range(30))
