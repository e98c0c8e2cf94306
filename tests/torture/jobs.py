"""Job queues on the nodes of a Ward: which acknowledged jobs are lost, and for how long a healthy node does not serve.

Through each node, each queue has a producer (LPUSH) and a worker (BLMOVE to a second list, then LREM). They never
change their node, so a node that does not serve one shard shows as a gap.
"""

import itertools
import threading
import time

from harness import Closed, bulk, require
from support.sickness import PATIENCE

QUEUES = ["{mail}", "{images}", "{invoices}", "{costly}"]  # the last one shares its shard with costly_commands.py
PAUSE = 0.05  # seconds between two jobs of a producer, and after a failure


class Jobs:
    def __init__(self, nodes):
        self.acknowledged = set()
        self.done = set()
        self.longest_gap = (0.0, "")  # seconds, and where
        self.occasion = ""  # for that description
        self._nodes = nodes
        self._judged_since = dict.fromkeys(nodes, time.monotonic())  # only healthy nodes
        self._served_at = {}  # by node, queue and role
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._threads = [threading.Thread(target=self._repeat, args=place, daemon=True)
                         for place in itertools.product(nodes, QUEUES, (self._produce, self._work))]
        for thread in self._threads:
            thread.start()

    def judge_only(self, healthy):
        with self._lock:
            for place in self._served_at:
                self._note_gap(place)
            self._judged_since = {node: self._judged_since.get(node, time.monotonic()) for node in healthy}

    def stop(self):
        self.judge_only([])
        self._over.set()

    def lost(self):
        """Call after stop(), when the nodes serve. A job is not lost while it is in one of its two lists."""
        for thread in self._threads:
            thread.join()
        left = set()
        connection = self._nodes[0].connect(PATIENCE)
        for queue, name in itertools.product(QUEUES, ("waiting", "taken")):
            connection.send(f"LRANGE {queue}:{name} 0 -1\r\n".encode())
            raw, jobs = connection.reply()
            require(jobs is not None, f"LRANGE gives {raw[:200]!r}")
            left |= {bulk(job) for job, _ in jobs}
        return self.acknowledged - self.done - left

    def _note_gap(self, place):
        node, queue, _ = place
        if node in self._judged_since:
            gap = time.monotonic() - max(self._served_at[place], self._judged_since[node])
            where = f"{queue} through n{node.id}, {self.occasion}, until {time.strftime('%H:%M:%S', time.gmtime())}"
            self.longest_gap = max(self.longest_gap, (gap, where))

    def _repeat(self, node, queue, step):
        place, connection = (node, queue, step), None
        with self._lock:
            self._served_at[place] = time.monotonic()
        while not self._over.is_set():
            try:
                connection = connection or node.connect(PATIENCE)
                is_served = step(connection, queue)
            except (OSError, Closed):
                connection, is_served = None, False
            if is_served:
                with self._lock:
                    self._note_gap(place)
                    self._served_at[place] = time.monotonic()
            if not is_served or step == self._produce:
                time.sleep(PAUSE)

    def _produce(self, connection, queue):
        job = b"job-%d-" % next(self._numbers) + b"x" * 200
        is_stored = connection.ask("LPUSH", f"{queue}:waiting", job).startswith(b":")
        if is_stored:
            self.acknowledged.add(job)
        return is_stored

    def _work(self, connection, queue):
        reply = connection.ask("BLMOVE", f"{queue}:waiting", f"{queue}:taken", "RIGHT", "LEFT", 0.2)
        if reply.startswith(b"$") and (job := bulk(reply)):
            self.done.add(job)
            reply = connection.ask("LREM", f"{queue}:taken", 1, job)
        return not reply.startswith(b"-")
