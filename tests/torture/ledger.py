"""A client that writes each key once, and so knows what the cluster and each backup of it must hold.

It shares no code with the simulator. It also overwrites large values, so that nodes flush and merge files all the time.
"""

import os
import random
import threading

from harness import Closed, bulk, require

SELECT = ["SELECT", 1]  # the simulator's clients scan database 0
OK = b"+OK\r\n"
NOT_EXECUTED = (b"-CLUSTERDOWN", b"-LOADING", b"-TRYAGAIN", b"-OOM")
PAUSE = 0.03  # seconds between writes
REPLY_TIMEOUT = 2  # seconds
WRITES_PER_CONNECTION = 20
LARGE_KEYS, LARGE_BYTES = 500, 16 << 10
READS_AT_A_TIME = 500


class Ledger(threading.Thread):
    def __init__(self, testbed):
        super().__init__(daemon=True)
        self.sent = 0  # key n has the value n
        self.acknowledged = []  # numbers of keys, in order
        self._refused = set()
        self._testbed = testbed
        self._ending = threading.Event()
        self.start()

    def run(self):
        while not self._ending.wait(PAUSE):
            try:
                connection = random.choice(self._testbed.machines).connect(REPLY_TIMEOUT)
                with connection.socket:
                    self._write(connection)
            except (OSError, Closed):
                pass  # the outcome of the last write stays unknown

    def _write(self, connection):
        if connection.ask(*SELECT) != OK:
            return
        for number in range(self.sent, self.sent + WRITES_PER_CONNECTION):
            self.sent += 1
            reply, _ = connection.ask_all([["SET", f"ledger:{number}", number],
                                           ["SET", f"large:{number % LARGE_KEYS}", os.urandom(LARGE_BYTES)]])
            if reply == OK:
                self.acknowledged.append(number)
            elif reply.startswith(NOT_EXECUTED):
                self._refused.add(number)
            if reply != OK or self._ending.wait(PAUSE):
                return

    def progress(self, writes=5):
        """Returns a condition that holds when this many more writes are acknowledged."""
        goal = len(self.acknowledged) + writes
        return lambda: len(self.acknowledged) >= goal

    def finish(self):
        self._ending.set()
        self.join()

    def require_in(self, machine, writes, holder):
        """Requires that the node has the first so many acknowledged writes, and none that was refused."""
        stored = set()
        for first in range(0, self.sent, READS_AT_A_TIME):
            numbers = range(first, first + READS_AT_A_TIME)
            values = self._testbed.wait_until(lambda: self._read(machine, numbers), f"{holder} answers reads")
            for number, value in zip(numbers, values):
                require(value in (None, b"%d" % number), f"{holder} has the value {value} for ledger:{number}")
                if value:
                    stored.add(number)
        lost = [number for number in self.acknowledged[:writes] if number not in stored]
        require(not lost, f"{holder} has lost {len(lost)} of {writes} acknowledged writes of the ledger: {lost[:10]}")
        refused = sorted(stored & self._refused)
        require(not refused, f"{holder} has writes of the ledger that were refused: {refused[:10]}")

    @staticmethod
    def _read(machine, numbers):
        replies = machine.ask_all([SELECT, *(["GET", f"ledger:{number}"] for number in numbers)])
        return replies and not any(reply.startswith(b"-") for reply in replies) and list(map(bulk, replies[1:]))
