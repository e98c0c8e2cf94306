"""Helpers for the tests with real nodes: Node and Cluster start processes, Connection speaks RESP.

    node = Node(binary, harness.temporary_directory()).started()
    require(Connection(node.port).call("DBSIZE") == 0, "a new node is empty")

`Cluster(binary).start()` returns three nodes that serve. The benchmarks use the same classes (tests/bench/common.py).

All processes listen only on loopback, and every wait has a time limit. At its end a test kills the processes that it
has started and removes its temporary directories. Scripts import this file, too, so it does not need pytest.
"""

import atexit
import dataclasses
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time

SKIPPED = 77  # ctest: SKIP_RETURN_CODE
LOOPBACK = "127.0.0.1"
FIRST_SHARD = 2  # group 1 holds the shard map
CLUSTER_VERSION = 7  # kClusterVersion of core/store/rules.h

# The cluster secret of all nodes that a test starts without --secret-file.
os.environ["MNEME_SECRET"] = "what-the-nodes-of-these-tests-know"

# Each entry is (scope, resource). A scope is the number of calls of mark() before the resource's owner was made.
_processes = []
_directories = []
_reservations = []
_logs = []
_scope = 0
_clean_up_from = os.getpid()


class Failed(Exception):
    pass


class Closed(Exception):
    """The other end closed the connection."""


@dataclasses.dataclass(frozen=True)
class ErrorReply:
    text: str


def require(condition, sentence):
    __tracebackhide__ = True  # pytest shows the caller
    if not condition:
        raise Failed(sentence)


def mark():
    """Returns a value for clean_up(), which then spares all that exists now, and later processes of today's Nodes."""
    global _scope
    _scope += 1
    return _scope


@atexit.register
def clean_up(since=0, until=float("inf")):
    """Releases the processes, directories and ports that were made between two calls of mark()."""
    if os.getpid() != _clean_up_from:
        return

    def take(entries):
        taken = [entry for entry in entries if since <= entry[0] < until]
        for entry in taken:
            entries.remove(entry)
        return [resource for _, resource in taken]

    for process in take(_processes):
        if process.poll() is None:
            process.kill()
            process.wait()
    for path in take(_directories):
        shutil.rmtree(path, ignore_errors=True)
    for reservation in take(_reservations):
        reservation.close()
    take(_logs)


def logs():
    """Returns the log files of the processes that start() has started and clean_up() has not yet released."""
    return list(dict.fromkeys(path for _, path in _logs))


def temporary_directory(prefix="mneme-real-", parent=None):
    path = tempfile.mkdtemp(prefix=prefix, dir=parent)
    _directories.append((_scope, path))
    return path


def free_ports(count):
    """Returns `count` ports that are reserved until the test ends, also while their servers are down.

    A socket stays bound to each port, so the kernel gives the port to no other test and no outgoing connection. The
    socket does not listen: connections are refused until a server with SO_REUSEADDR binds the port, too.
    """
    sockets = [socket.socket() for _ in range(count)]
    for reservation in sockets:
        reservation.bind(("127.0.0.1", 0))
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _reservations.extend((_scope, reservation) for reservation in sockets)
    return [reservation.getsockname()[1] for reservation in sockets]


def wait_until(condition, seconds, what, interval=0.01):
    """Polls condition() until it returns a true value, and returns that. Fails after this many seconds."""
    end = time.monotonic() + seconds
    while True:
        answer = condition()
        if answer:
            return answer
        require(time.monotonic() < end, f"after {seconds} s this is not true yet: {what}")
        time.sleep(interval)


def eventually(observe, is_right, subject, seconds=30, interval=0.02):
    """Polls observe() until is_right() accepts its result. A failure shows the last result."""
    end = time.monotonic() + seconds
    while not is_right(seen := observe()):
        require(time.monotonic() < end, f"{subject} after {seconds} s: {seen!r:.300}")
        time.sleep(interval)


def surroundings(changes):
    """Returns a copy of this process's environment with changed variables; None removes a variable."""
    return {name: value for name, value in {**os.environ, **changes}.items() if value is not None}


def start(command, log, environment={}, scope=None, **options):
    """Starts a process whose output goes to the file `log`."""
    with open(log, "ab") as out:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=surroundings(environment), **options
        )
    scope = _scope if scope is None else scope
    _logs.append((scope, str(log)))
    _processes.append((scope, process))
    return process


def adopt(process):
    """Registers a process, which is then killed at the end of the test."""
    _processes.append((_scope, process))
    return process


def terminate_all(processes, seconds):
    """Sends SIGTERM to all processes at once, and waits for their end."""
    for process in processes:
        process.terminate()
    for process in processes:
        process.wait(seconds)


def as_json(text):
    """Parses JSON. Returns None if the text is not JSON, for example because the command has failed."""
    try:
        return json.loads(text)
    except ValueError:
        return None


def run(command, seconds=60, **options):
    """Runs a command to its end and captures its output as text."""
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, **options)


def require_intact(binary, data):
    """Requires that `mneme verify` finds no problem in a data directory. Returns its report."""
    done = run([binary, "verify", data], 600)
    require(done.returncode == 0 and " is intact" in done.stdout, f"verify {data}: {done.stdout}{done.stderr}")
    return done.stdout


def listens(port, ip=LOOPBACK):
    try:
        socket.create_connection((ip, port), timeout=1).close()
        return True
    except OSError:
        return False


class Connection:
    """A RESP client.

        ask(), ask_all(), reply()      return the raw bytes of replies
        call(), pipeline(), multi()    return decoded replies, and fail on an error reply, also inside an array
        attempt(), receive()           return decoded replies, with an ErrorReply for an error

    A decoded reply is a list, bytes, an int or None; a map is a flat list. With `decode_responses` a string is a str
    instead of bytes, decoded as Latin-1 so that any bytes are valid.
    """

    def __init__(self, port, seconds=20, host="127.0.0.1", decode_responses=False):
        self.decode_responses = decode_responses
        self.pushes = []  # the RESP3 push messages that receive() has skipped, decoded
        self.socket = socket.create_connection((host, port), timeout=seconds)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()
        self.at = 0

    def close(self):
        self.socket.close()

    def send(self, data):
        try:
            self.socket.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            raise Closed()

    def _fill(self):
        if self.at:
            del self.buffer[: self.at]
            self.at = 0
        try:
            got = self.socket.recv(1 << 18)
        except ConnectionResetError:
            raise Closed()
        if not got:
            raise Closed()
        self.buffer += got

    def _line(self):
        begin = 0
        while True:
            end = self.buffer.find(b"\r\n", self.at + begin)
            if end >= 0:
                line = bytes(self.buffer[self.at : end + 2])
                self.at = end + 2
                return line
            begin = max(len(self.buffer) - self.at - 1, 0)
            self._fill()

    def _exactly(self, size):
        while len(self.buffer) - self.at < size:
            self._fill()
        data = bytes(self.buffer[self.at : self.at + size])
        self.at += size
        return data

    def reply(self):
        """Reads a reply and returns (raw bytes, elements). `elements` is a list of such pairs; None: no aggregate."""
        line = self._line()
        kind = line[:1]
        if kind in b"$=!":
            size = int(line[1:-2])
            return (line if size < 0 else line + self._exactly(size + 2)), None
        if kind in b"*%~>|":
            count = int(line[1:-2])
            if count < 0:
                return line, None
            parts = [self.reply() for _ in range(count * 2 if kind in b"%|" else count)]
            return line + b"".join(raw for raw, _ in parts), parts
        require(kind in b"+-:_,#(", f"a reply begins with {line[:40]!r}")
        return line, None

    def ask(self, *args):
        """Sends one command and returns the raw reply."""
        self.send(request(*args))
        return self.reply()[0]

    def ask_all(self, commands):
        """Sends the commands as one pipeline and returns the raw replies."""
        self.send(b"".join(request(*words) for words in commands))
        return [self.reply()[0] for _ in commands]

    def _decode(self, raw, elements):
        if elements is not None:
            return [self._decode(*element) for element in elements]
        if raw in (b"_\r\n", b"$-1\r\n", b"*-1\r\n"):
            return None
        if raw[:1] == b":":
            return int(raw[1:-2])
        if raw[:1] == b"-":
            return ErrorReply(raw[1:-2].decode("latin-1"))
        string = bulk(raw) if raw[:1] == b"$" else raw[1:-2]
        return string.decode("latin-1") if self.decode_responses else string

    def receive(self):
        while (reply := self.reply())[0][:1] == b">":
            self.pushes.append(self._decode(*reply))
        return self._decode(*reply)

    def attempt(self, *words):
        self.send(request(*words))
        return self.receive()

    def pipeline(self, commands):
        self.send(b"".join(request(*words) for words in commands))
        replies = [self.receive() for _ in commands]
        for words, reply in zip(commands, replies):
            _require_no_error(words[0], reply)
        return replies

    def call(self, *words):
        return self.pipeline([words])[0]

    def multi(self, commands):
        """Executes the commands as a transaction, and returns the reply to EXEC."""
        return self.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]

    def rest(self):
        """Returns all bytes until the other end closes the connection."""
        try:
            while True:
                self._fill()
        except Closed:
            return bytes(self.buffer[self.at :])


def _require_no_error(command, reply):
    if isinstance(reply, ErrorReply):
        raise Failed(f"{command} -> {reply.text}")
    if isinstance(reply, list):
        for element in reply:
            _require_no_error(command, element)


def start_redis(directory, program="redis-server", flags=()):
    """Starts a redis-server with Mneme's limit on values. Returns its process and port."""
    port = free_ports(1)[0]
    redis = start([program, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory, "--save", "",
                   "--appendonly", "no", "--hz", "100", *flags],
                  directory + "/redis.log")
    wait_until(lambda: listens(port), 10, "redis-server listens")
    return redis, port


def as_bytes(word):
    return word if isinstance(word, bytes) else str(word).encode()


def request(*args):
    out = [b"*%d\r\n" % len(args)]
    for arg in args:
        arg = as_bytes(arg)
        out.append(b"$%d\r\n%s\r\n" % (len(arg), arg))
    return b"".join(out)


def bulk(raw):
    """Returns the content of a raw bulk string; None for a null."""
    if raw in (b"$-1\r\n", b"_\r\n"):
        return None
    require(raw[:1] == b"$", f"a bulk string was expected, not {raw[:200]!r}")
    return raw[raw.index(b"\r\n") + 2 : -2]


class Node:
    """One mneme process with its data directory. A test may change `command` and `environment` before each start.

    `cluster`, `join`: the values of these flags. `wrapper`: a command that runs the node. With `listen`, the node gets
    --listen even in a cluster, and gets --id and --cluster only if the cluster has other members.
    """

    def __init__(self, binary, directory, id=1, port=None, cluster=None, join=None, flags=(), wrapper=(), ip=LOOPBACK,
                 listen=False, environment=()):
        self.id = id
        self.ip = ip
        self.port = port or free_ports(1)[0]
        self.data = os.path.join(directory, f"n{id}")
        self.log = os.path.join(directory, f"n{id}.log")
        self.wrapper = list(wrapper)
        self.command = [binary, "node", "--data", self.data]
        if join:
            self.command += ["--join", join]
        elif not listen or "," in (cluster or ""):
            self.command += ["--id", str(id), *(["--cluster", cluster] if cluster else [])]
        if listen or not cluster:
            self.command += ["--listen", self.address]
        self.command += list(flags)
        self.environment = dict(environment)  # environment variables to change; see surroundings()
        self.process = None
        self.scope = _scope  # a node of a shared fixture outlives the test that restarts it

    @property
    def address(self):
        return f"{self.ip}:{self.port}"

    @property
    def pid(self):
        return self.process.pid

    def start(self):
        self.process = start(self.wrapper + self.command, self.log, self.environment, self.scope)

    def started(self, seconds=20, connect=None):
        """Starts the node and waits until it serves commands."""
        self.start()
        self.wait_ready(seconds, connect)
        return self

    def listening(self, seconds=20):
        """Starts the node and waits only until it accepts connections."""
        self.start()
        wait_until(lambda: listens(self.port, self.ip) or not self.alive(), seconds, f"node {self.id} listens")
        self.require_alive()
        return self

    def wait_ready(self, seconds=20, connect=None):
        """`connect()` returns a Connection, for a node that needs TLS or a password."""

        def ready():
            self.require_alive()
            try:
                connection = connect() if connect else self.connect(2)
                answer = connection.ask("DBSIZE")
                connection.close()
                return answer.startswith(b":")
            except (OSError, Closed):
                return False

        wait_until(ready, seconds, f"node {self.id} serves commands")

    def connect(self, seconds=20, decode_responses=False):
        return Connection(self.port, seconds, self.ip, decode_responses)

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def require_alive(self):
        if not self.alive():
            raise Failed(f"node {self.id} ended with {self.process.poll()}: {self.output()}")

    def whole_output(self):
        with open(self.log, errors="replace") as f:
            return f.read()

    def output(self):
        """Returns the end of the log. A busy node soon pushes a line out of it."""
        return self.whole_output()[-3000:]

    def kill(self):
        self.process.kill()
        self.process.wait(20)

    def terminate(self, seconds=20):
        """Sends SIGTERM and returns the exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(seconds)

    def info(self, section="consensus"):
        """Returns a section of INFO as a dictionary, which is empty if the node cannot be reached."""
        try:
            connection = self.connect(2)
            text = bulk(connection.ask("INFO", section)).decode()
            connection.close()
        except (OSError, Closed):
            return {}
        return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)

    def groups(self):
        """Returns the state of this node's replicas by group, from INFO: {1: {"role": "leader", ...}, ...}."""
        return {
            int(name[len("group") :]): dict(pair.split("=") for pair in text.split(","))
            for name, text in self.info().items()
            if name.startswith("group") and name[len("group") :].isdigit()
        }

    def resident_kib(self, peak=False):
        with open(f"/proc/{self.process.pid}/status") as f:
            for line in f:
                if line.startswith("VmHWM:" if peak else "VmRSS:"):
                    return int(line.split()[1])
        return 0


class Cluster:
    """Nodes 1 to `count` with a common --cluster list. By default the cluster has one shard, so one node leads all
    data, and does not balance itself. With `shards=None`, the nodes choose the number.

    `directory`: by default a temporary one. `addresses`: (ip, port) of each node, instead of `count` free ports.
    `make_node` is called like Node, and also gets the `options`.
    """

    def __init__(self, binary, directory=None, count=3, shards=1, flags=(), wrapper=lambda id: (), balance=False,
                 addresses=None, make_node=Node, **options):
        self.binary = binary
        self.directory = directory or temporary_directory()
        flags = [*(["--shards", str(shards)] if shards else []), *([] if balance else ["--no-balance"]), *flags]
        addresses = addresses or [(LOOPBACK, port) for port in free_ports(count)]
        self.list = ",".join(f"{id}={ip}:{port}" for id, (ip, port) in enumerate(addresses, 1))
        self.nodes = [
            make_node(binary, self.directory, id, port, self.list, flags=flags, wrapper=wrapper(id), ip=ip, **options)
            for id, (ip, port) in enumerate(addresses, 1)
        ]

    @property
    def ports(self):
        return [node.port for node in self.nodes]

    def start(self, version=CLUSTER_VERSION, seconds=30):
        """Starts or restarts all nodes, and waits until they serve with at least this version. Returns the cluster."""
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready(seconds)
        self.wait_for_version(version)
        return self

    def kill(self):
        for node in self.nodes:
            if node.alive():
                node.kill()

    def terminate(self, seconds=30):
        terminate_all([node.process for node in self.nodes], seconds)

    def require_alive(self):
        for node in self.nodes:
            node.require_alive()

    def wait_for_version(self, version=CLUSTER_VERSION):
        """A new cluster serves keys before the shard map has a leader, which raises the cluster version from 1."""
        wait_until(lambda: all(int(node.info().get("cluster_version", 1)) >= version for node in self.nodes), 30,
                   f"all nodes have cluster version {version}")

    def leader(self, seconds=30, group=FIRST_SHARD):
        """Waits until a node reports that it leads the group and a majority agrees. Returns that node."""

        def find():
            told = {n.id: n.groups().get(group, {}) for n in self.nodes if n.alive()}
            for n in self.nodes:
                if told.get(n.id, {}).get("role") != "leader":
                    continue
                if sum(t.get("leader") == str(n.id) for t in told.values()) * 2 > len(self.nodes):
                    return n
            return None

        return wait_until(find, seconds, f"the nodes agree on a leader of group {group}")


def replicas_agree(nodes):
    """Whether all replicas of each group have applied the same entries. Fails if their digests differ nevertheless."""
    digests = {}  # by group and applied index
    for node in nodes:
        groups = node.groups()
        if not groups and node.info().get("groups") != "0":
            return False
        for group, state in groups.items():
            first = digests.setdefault(group, {}).setdefault(state["applied"], state["digest"])
            require(first == state["digest"], f"the replicas of group {group} differ at index {state['applied']}")
    return all(len(indices) == 1 for indices in digests.values())
