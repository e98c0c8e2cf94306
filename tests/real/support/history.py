"""Records the history of redis-py clients at real nodes, and checks it.

    history = History()
    client = RedisCluster(..., connection_class=recording(history, 1))
    ...
    linearizable(binary, path, history.operations)

Each command that is sent is an operation. The recording happens in redis-py's connection, because redis-py repeats a
command after a lost connection, which its caller cannot see. Pipelines use the connection, too. An error that means
"not executed" (MOVED, CLUSTERDOWN, LOADING, TRYAGAIN, ASK) makes the operation failed. After UNCERTAIN or a lost
connection its outcome is unknown: it may take effect at any later time, or never.

Three functions judge a history: linearizable() runs `mneme check`; wrong_counters() and lost_writes() share no code
with it.
"""

import collections
import itertools
import json
import threading
import time

import harness
from harness import require

OPERATIONS = {"GET": "get", "SET": "set", "DEL": "delete", "INCRBY": "incr", "APPEND": "append"}


class History:
    """Operations in the format of `mneme check --format jsonl`."""

    def __init__(self):
        self.operations = []
        self.strange = []  # replies that are always an error of the nodes
        self._lock = threading.Lock()
        self._places = itertools.count()  # next() is atomic
        self._begin_ns = time.monotonic_ns()

    def _now(self):
        return next(self._places), time.monotonic_ns() - self._begin_ns

    def call(self, client, name, key, value=None):
        operation = {"client": client, "key": key, "op": OPERATIONS[name]}
        if name == "INCRBY":
            operation["by"] = value
        elif value is not None:
            operation["value"] = value
        with self._lock:
            self.operations.append(operation)
        operation["call"], operation["call_ns"] = self._now()
        return operation

    def answered(self, operation, answer):
        operation["return"], operation["return_ns"] = self._now()
        if operation["op"] == "get":
            operation["result"] = None if answer is None else answer.decode()
        elif operation["op"] == "delete":
            operation["result"] = answer == 1
        elif operation["op"] != "set":
            operation["result"] = answer
        elif answer != b"OK":
            self.strange.append(f"reply to SET of {operation['key']}: {answer!r}")

    def failed(self, operation):
        operation["return"], operation["return_ns"] = self._now()
        operation["failed"] = True


def recording(history, client):
    """Returns a connection class for redis-py that records into `history`."""
    from redis import connection, exceptions

    certainly_not = (
        exceptions.MovedError,
        exceptions.AskError,
        exceptions.TryAgainError,
        exceptions.ClusterDownError,
        exceptions.BusyLoadingError,
    )

    class Recording(connection.Connection):
        packed = ()  # the commands that were encoded last: one, or a pipeline
        sent = ()  # operations without a reply yet, in order; None: not recorded

        def pack_command(self, *args):
            self.packed = [args]
            return super().pack_command(*args)

        def pack_commands(self, commands):
            commands = list(commands)
            bytes_to_send = super().pack_commands(commands)
            self.packed = commands
            return bytes_to_send

        def send_packed_command(self, *args, **options):
            commands = self.packed
            if not self._sock:
                self.connect()  # if this fails, the command was not sent
            self.sent = collections.deque(history.call(client, *c) if c[0] in OPERATIONS else None for c in commands)
            super().send_packed_command(*args, **options)

        def read_response(self, *args, **options):
            operation = self.sent.popleft() if self.sent else None
            try:
                answer = super().read_response(*args, **options)
            except certainly_not:
                if operation:
                    history.failed(operation)
                raise
            except exceptions.ResponseError as error:
                if operation and not str(error).startswith("UNCERTAIN "):
                    history.strange.append(f"{operation['op']} of {operation['key']}: {error}")
                raise
            if operation:
                history.answered(operation, answer)
            return answer

    return Recording


def is_open(operation):
    return "return" not in operation


def is_done(operation):
    return not is_open(operation) and not operation.get("failed")


def linearizable(binary, path, operations):
    """Writes the history to `path` and runs `mneme check`. Returns whether it is linearizable, and the output."""
    with open(path, "w") as file:
        print(json.dumps({"mneme_history": 1}), file=file)
        for operation in operations:
            print(json.dumps(operation), file=file)
    done = harness.run([binary, "check", path, "--model", "kv", "--format", "jsonl"], 60)
    require(done.returncode in (0, 1), f"mneme check: exit code {done.returncode}; {done.stdout} {done.stderr}")
    return done.returncode == 0, done.stdout


def wrong_counters(operations, prefix):
    """Checks keys that only INCR writes: the last GET must lie between the acknowledged and all possible increments."""
    wrong = []
    for key in sorted({o["key"] for o in operations if o["key"].startswith(prefix)}):
        mine = [o for o in operations if o["key"] == key]
        reads = sorted((o for o in mine if o["op"] == "get" and is_done(o)), key=lambda o: o["return"])
        value = int(reads[-1]["result"] or 0) if reads else None
        acknowledged = sum(o["op"] == "incr" and is_done(o) for o in mine)
        unknown = sum(o["op"] == "incr" and is_open(o) for o in mine)
        if value is None or not acknowledged <= value <= acknowledged + unknown:
            wrong.append(f"{key} is {value}, with {acknowledged} acknowledged and {unknown} unknown")
    return wrong


def lost_writes(operations, prefix):
    """Checks keys that are written once: the last GET must return the acknowledged value."""
    acknowledged, shown = {}, {}
    for operation in sorted(filter(is_done, operations), key=lambda o: o["return"]):
        if not operation["key"].startswith(prefix):
            continue
        if operation["op"] == "set":
            acknowledged[operation["key"]] = operation["value"]
        elif operation["op"] == "get":
            shown[operation["key"]] = operation["result"]
    return [f"{k} is {shown.get(k)} instead of {v}" for k, v in acknowledged.items() if shown.get(k) != v]
