"""Sends the same commands to a node and to Debian's redis-server, and compares the replies byte by byte.

The fixed dialogues of dialogues.py come first. Then commands are drawn from the seed: every command of the store, with
valid and invalid arguments, one by one, pipelined and in transactions, in RESP2 and RESP3. ALLOWED lists every allowed
difference with its reason; any other one fails the test. The node is alone, or a follower in a cluster of three.
Commands on strings and keys are drawn here, all others by the modules of generators/, or --only by some of them.
"""

import time

import pytest

import harness
from harness import Closed, Connection, Failed, request, require
from support import dialogues, generators
from support.random_commands import Generator, shown

TIMES = {b"ttl": 2, b"pttl": 2000, b"expiretime": 2, b"pexpiretime": 2000}
CONTENT = {b"info", b"client|info", b"client|list", b"client|id", b"time", b"memory|usage", b"command|docs"}


def integer(raw):
    return int(raw[1:-2]) if raw[:1] == b":" else None


def about_equal(words, ours, theirs):
    a, b = integer(ours), integer(theirs)
    return a is not None and b is not None and a > 0 and b > 0 and abs(a - b) <= TIMES[words[0]]


def same_kind(words, ours, theirs):
    return ours[:1] == theirs[:1] and ours[:1] != b"-"


def hello_fields(words, ours, theirs):
    """Whether all fields are equal except version, connection id, mode and role."""

    def mask(raw):
        lines = raw.split(b"\r\n")
        for name, offset in ((b"version", 2), (b"id", 1), (b"mode", 2), (b"role", 2)):
            at = lines.index(name) + offset
            if name == b"role" and lines[at] != b"master":
                raise ValueError
            if name == b"mode" and lines[at] not in (b"standalone", b"cluster"):
                raise ValueError
            lines[at] = b"x"
            if offset == 2:
                lines[at - 1] = b"x"
        return lines

    return ours[:1] in b"*%" and theirs[:1] in b"*%" and mask(ours) == mask(theirs)


def same_elements(words, ours, theirs):
    if ours[:1] not in b"*~":
        return False
    return sorted(ours.split(b"\r\n")) == sorted(theirs.split(b"\r\n"))


def name_of(words):
    """Returns the command's name in lower case, with its sub-command if it has one: "get", "client|id"."""
    containers = (b"client", b"config", b"command", b"memory", b"cluster", b"function", b"session")
    first = words[0].lower() if words else b""
    return first + b"|" + words[1].lower() if first in containers and len(words) > 1 else first


def named(*names):
    return lambda words: name_of(words) in names


# Allowed differences: name, reason, test of the command, test of the command with both replies.
ALLOWED = [
    ("times", "the two clocks are read at different moments", named(*TIMES), about_equal),
    ("content", "it describes the server, not the data; the types are equal", named(*CONTENT), same_kind),
    ("hello", "version, connection id, mode and role may differ; the rest is equal", named(b"hello"), hello_fields),
    ("key order", "KEYS guarantees no order: only Mneme sorts the keys", named(b"keys"), same_elements),
    ("random key", "any key is a correct reply", named(b"randomkey"), same_kind),
    (
        "command table",
        "COMMAND describes the commands of each server, so counts and details differ",
        named(b"command", b"command|count", b"command|info", b"command|list"),
        same_kind,
    ),
]
ALLOWED += [
    (
        "key length",
        "Mneme limits keys to 65,535 bytes, and reports a longer key before any other error of the command",
        lambda words: any(len(w) > 65_535 for w in words),
        lambda words, ours, theirs: ours.startswith(b"-ERR key exceeds maximum allowed size"),
    ),
]
ALLOWED += dialogues.ALLOWED


def without_modules(raw):
    return raw[:raw.index(b"modules\r\n")].replace(b"$6\r\nvalkey", b"$5\r\nredis") + b"modules\r\n*0\r\n"


# Here Mneme answers as Redis 7.0 does. These differences are allowed only if the installed Redis is newer.
ALLOWED_IF_NEWER = [
    ("modules", "newer servers have a built-in module, and Valkey its own name", named(b"hello"),
     lambda words, ours, theirs: hello_fields(words, ours, without_modules(theirs))),
]
# Mneme answers here as Valkey does.
ALLOWED_IF_CURRENT = [
    ("time of GETEX", "Redis 7.0 checks the time only if the key is a string", named(b"getex"),
     lambda words, ours, theirs: ours[:4] == b"-ERR" and theirs.startswith((b"-WRONGTYPE", b"$-1\r", b"_\r"))),
]


class Different(Exception):
    """Ends the comparison, because enough differences were found."""


class Pair:
    """A connection to each of the two servers. Sends everything to both, and compares the replies."""

    def __init__(self, ours, theirs, counts, differences):
        self.ours = Connection(ours)
        self.theirs = Connection(theirs)
        self.counts, self.differences = counts, differences
        self.queued = None  # the commands queued since MULTI; None: no transaction

    def close(self):
        self.ours.close()
        self.theirs.close()

    def send(self, data):
        self.ours.send(data)
        self.theirs.send(data)

    def compare(self, words):
        try:
            ours, our_parts = self.ours.reply()
            theirs, their_parts = self.theirs.reply()
        except TimeoutError:
            raise Failed("\n".join([*self.differences, f"a server does not reply to {shown(words)}"]))
        lower = [words[0].lower()] + words[1:]
        if lower[0] == b"exec" and self.queued is not None and our_parts is not None and their_parts is not None:
            require(len(our_parts) == len(their_parts) == len(self.queued),
                    "EXEC returns a reply for each queued command")
            for command, (a, _), (b, _) in zip(self.queued, our_parts, their_parts):
                self.judge(command, a, b)
        else:
            self.judge(lower, ours, theirs)
        if lower[0] == b"multi" and ours == b"+OK\r\n":
            self.queued = []
        elif lower[0] in (b"exec", b"discard", b"reset"):
            self.queued = None
        elif self.queued is not None and ours == b"+QUEUED\r\n":
            self.queued.append(lower)
        return ours, theirs

    def judge(self, words, ours, theirs):
        if ours == theirs:
            return
        for name, _, which, how in ALLOWED:
            try:
                if which(words) and how(words, ours, theirs):
                    self.counts[name] = self.counts.get(name, 0) + 1
                    return
            except ValueError:
                pass
        self.differ(f"{shown(words)}\n  ours   {ours[:400]!r}\n  theirs {theirs[:400]!r}")

    def differ(self, what):
        """Records a difference and continues, up to a dozen. Later differences may be consequences of the first."""
        self.differences.append(what)
        if len(self.differences) >= 12:
            raise Different()

    def one(self, *words):
        words = [harness.as_bytes(w) for w in words]
        self.send(request(*words))
        return self.compare(words)

    def many(self, commands):
        self.send(b"".join(request(*words) for words in commands))
        for words in commands:
            self.compare(words)


def inline(words):
    return all(w and all(33 <= c < 127 and c not in b"\"'\\" for c in w) for w in words) and len(b" ".join(words)) < 1000


def scan_all(pair, g):
    options = []
    if g.r.random() < 0.5:
        options += [b"MATCH", g.r.choice([b"{t}1*", b"*", b"nothing"])]
    if g.r.random() < 0.7:
        options += [b"COUNT", g.r.choice([b"1", b"3", b"100"])]
    if g.r.random() < 0.3:
        options += [b"TYPE", g.r.choice([b"string", b"hash", b"list", b"set", b"ZSET", b"stream"])]

    def keys(connection):
        found, cursor = [], b"0"
        for _ in range(10_000):
            connection.send(request(b"SCAN", cursor, *options))
            raw, parts = connection.reply()
            require(parts and len(parts) == 2, f"unexpected reply to SCAN: {raw!r}")
            cursor = harness.bulk(parts[0][0])
            found += [harness.bulk(element) for element, _ in parts[1][1]]
            if cursor == b"0":
                return sorted(set(found))
        raise Failed("SCAN does not end")

    a, b = keys(pair.ours), keys(pair.theirs)
    if a != b:
        pair.differ(f"SCAN {options}: only ours has {sorted(set(a) - set(b))}, only theirs {sorted(set(b) - set(a))}")
    for bad in ([b"x"], [b"0", b"COUNT", b"0"], [b"0", b"COUNT", b"x"], [b"0", b"nothing"], [b"0", b"MATCH"]):
        pair.one(b"SCAN", *bad)


def sizes_agree(pair):
    """Compares DBSIZE, after Redis has removed its expired keys."""
    for _ in range(100):
        a, b = pair.ours.ask("DBSIZE"), pair.theirs.ask("DBSIZE")
        if a == b:
            return
        time.sleep(0.05)
    pair.differ(f"DBSIZE: ours {a!r}, theirs {b!r}")


def expiry(pair, g):
    key = g.key()
    ttl = g.r.randrange(20, 60)
    how = g.r.randrange(4)
    if how == 0:
        pair.one(b"SET", key, b"short", b"PX", ttl)
    elif how == 1:
        pair.one(b"PSETEX", key, ttl, b"short")
    else:
        pair.one(b"SET", key, b"7")
        if how == 2:
            pair.one(b"PEXPIRE", key, ttl)
        else:
            pair.one(b"PEXPIREAT", key, int(time.time() * 1000) + ttl)
    time.sleep(ttl / 1000 + 0.1)
    after = [[b"GET", key], [b"TTL", key], [b"INCR", key], [b"APPEND", key, b"x"], [b"SETNX", key, b"y"], [b"EXISTS", key],
             [b"SET", key, b"n", b"GET"], [b"PERSIST", key], [b"TYPE", key], [b"RENAME", key, b"{t}0"]]  # fmt: skip
    g.r.shuffle(after)
    for words in after[: g.r.randrange(1, 4)]:
        pair.one(*words)


def session(pair, g, budget):
    """Sends about `budget` commands on one pair of connections. Returns their number."""
    if g.r.random() < 0.5:
        pair.one(b"HELLO", b"3")
    done = 0
    while done < budget:
        r = g.r.random()
        if r < 0.02:
            scan_all(pair, g)
            sizes_agree(pair)
            done += 6
        elif r < 0.027:
            expiry(pair, g)
            done += 3
        elif r < 0.04:
            pair.one(b"HELLO", *g.r.choice([[b"2"], [b"3"], [], [b"4"], [b"x"], [b"3", b"SETNAME", b"n"], [b"2", b"foo"]]))
            done += 1
        elif r < 0.06:
            if hooks := g.hooks("compare_contents"):
                g.r.choice(hooks)(pair, g)
            done += 6
        elif r < 0.12:
            commands = [[b"MULTI"]]
            for _ in range(g.r.randrange(0, 6)):
                # No spoiled commands here: an inserted word may become a key of another slot.
                words = g.command(may_spoil=False)
                if g.r.random() < 0.03:
                    words = [words[0]]
                if g.is_comparable(words) and words[0].lower() not in dialogues.NOT_IN_MULTI:
                    commands.append(words)
            commands.append([b"DISCARD"] if g.r.random() < 0.15 else [b"EXEC"])
            pair.many(commands)
            done += len(commands)
        elif r < 0.32:
            commands = [words for words in (g.command() for _ in range(g.r.randrange(2, 40))) if g.is_comparable(words)]
            pair.many(commands)
            done += len(commands)
        else:
            words = g.command()
            if not g.is_comparable(words):
                continue
            if g.r.random() < 0.2 and inline(words):
                pair.send(b" ".join(words) + g.r.choice([b"\r\n", b"\n"]))
                pair.compare(words)
            else:
                pair.one(*words)
            done += 1
    # Both servers must have the same data.
    pair.one(b"MGET", *[b"{t}%d" % i for i in range(12)])
    for i in range(12):
        pair.one(b"PTTL", b"{t}%d" % i)
    for compare_contents in g.hooks("compare_contents"):
        compare_contents(pair, g)
    return done


@pytest.mark.timeout(0)  # --commands decides how long it takes
@pytest.mark.parametrize("follower, seed, commands, only", [
    pytest.param(False, 1, 10000, None, id="single"),
    pytest.param(True, 2, 3000, None, id="follower"),
    pytest.param(False, 1, 10000, "streams", id="streams", marks=pytest.mark.nightly),  # needs Valkey as --server
])
def test_replies_equal_those_of_redis(binary, server, directory, option, monkeypatch, follower, seed, commands, only):
    seed, commands, only = option("seed", seed), option("commands", commands), option("only", only)
    monkeypatch.setitem(globals(), "ALLOWED", list(ALLOWED))
    redis, port = harness.start_redis(directory, server)
    is_newer = " v=7.0." not in harness.run([server, "--version"]).stdout
    generator = Generator(seed, list(generators.load(only and only.split(","), is_newer)), is_newer)
    ALLOWED.extend(row for module in generator.modules for row in module.ALLOWED)
    if is_newer:
        ALLOWED.extend(sum(generator.hooks("ALLOWED_IF_NEWER"), ALLOWED_IF_NEWER))
    ALLOWED.extend(sum(generator.hooks("ALLOWED_IF_EITHER_IS_NEWER"), ALLOWED_IF_CURRENT))
    flags = ["--max-memory", "0"]
    if follower:
        cluster = harness.Cluster(binary, directory, flags=flags).start()
        leader = cluster.leader()
        nodes = cluster.nodes
        node = next(n for n in nodes if n is not leader)
    else:
        node = harness.Node(binary, directory, flags=flags).started()
        nodes = [node]

    counts, differences = {}, []
    done = connections = 0
    try:
        fixed = 0 if only else dialogues.run(lambda: Pair(node.port, port, counts, differences))
        pair = Pair(node.port, port, counts, differences)
        for protocol in (b"2", b"3"):
            pair.one(b"HELLO", protocol)
            for compare_fixed in generator.hooks("compare_fixed"):
                compare_fixed(pair)
        pair.one(b"FLUSHALL")
        pair.close()
        while done < commands and not differences:
            pair = Pair(node.port, port, counts, differences)
            done += session(pair, generator, 300)
            pair.close()
            connections += 1
    except Different:
        pass
    except Closed:
        raise Failed(f"seed {seed}, after {done} commands: a connection was closed; node: {node.output()}")
    if differences:
        raise Failed(f"unexpected differences; seed {seed}, command {done} and following\n" + "\n".join(differences))
    require(redis.poll() is None, "redis-server is still running")
    require(all(n.alive() for n in nodes), "all nodes are still running")
    print(f"{done} commands on {connections} connections, and {fixed} dialogues; seed {seed}")
    for name, reason, _, _ in ALLOWED:
        print(f"  allowed {counts.get(name, 0):5}  {name}: {reason}")
