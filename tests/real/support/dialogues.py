"""Fixed dialogues for differential.py. Each has its own connections, and most last until the server closes them."""

import harness
from harness import request, require


def words(text):
    return [harness.as_bytes(w) for w in text.split()]


# Commands that Mneme and Redis treat differently between MULTI and EXEC. Only DIALOGUES has them in transactions.
NOT_IN_MULTI = {b"scan", b"hello", b"client", b"auth"}

# Sets of commands for ALLOWED.
NEWER = {b"client|setinfo", b"client|no-touch"}
OURS_ONLY = {b"cas", b"range", b"session|open", b"session|resume", b"session|seq", b"mneme.setnum", b"mneme.gettyped",
             b"mneme.status", b"mneme.map", b"mneme.split", b"mneme.transfer"}
NOT_HERE = {b"wait", b"lastsave", b"save", b"bgsave", b"debug"}


def _name(command):
    containers = (b"client", b"session")
    first = command[0].lower()
    return first + b"|" + command[1].lower() if first in containers and len(command) > 1 else first


# Differences that are allowed only in the dialogues, in the form of ALLOWED in differential.py.
ALLOWED = [
    (
        "newer",
        "commands of Redis 7.2, which current clients send; the Redis of Debian is 7.0",
        lambda c: _name(c) in NEWER,
        lambda c, ours, theirs: ours == b"+OK\r\n" and theirs.startswith(b"-ERR unknown subcommand"),
    ),
    (
        "ours",
        "commands that only Mneme has",
        lambda c: _name(c) in OURS_ONLY,
        lambda c, ours, theirs: ours[:1] != b"-" and theirs.startswith(b"-ERR unknown command"),
    ),
    (
        "not here",
        "commands that Mneme does not have; the error says so, or names an alternative",
        lambda c: _name(c) in NOT_HERE,
        lambda c, ours, theirs: ours.startswith((b"-ERR unknown command", b"-ERR there are no ")),
    ),
    (
        "connection in MULTI",
        "SCAN and HELLO need the node, but replicas execute a transaction, so Mneme refuses to queue them",
        lambda c: c[0] in (b"scan", b"hello"),
        lambda c, ours, theirs: ours.startswith(b"-ERR Command ") and b"not allowed inside a transaction" in ours,
    ),
    (
        "after refusal",
        "EXEC fails after such a refusal",
        lambda c: c == [b"exec", b"refused"],
        lambda c, ours, theirs: ours.startswith(b"-EXECABORT ") and theirs[:1] == b"*",
    ),
]


def raw(*pieces):
    """Sends raw bytes. Compares everything that the two servers reply until they close the connection."""
    return ("raw", pieces)


def talk(*lines):
    """Sends commands one by one. A line may end in "# label", which ALLOWED gets in place of the arguments."""
    return ("talk", lines)


DIALOGUES = [
    # Inline commands, and how their lines end.
    raw(b"PING\r\n", b"ping\n", b"  ECHO   a  \r\n", b"\r\n", b"   \r\n", b'ECHO "a b\\x41\\n\\"" \r\n', b"ECHO 'it\\'s'\r\n", b"QUIT\r\n"),
    raw(b'ECHO "open\r\n', b"PING\r\n"),
    raw(b'SET "" ""\r\nGET ""\r\nGET\r\nQUIT extra\r\nPING\r\n'),
    raw(b"E", b"CHO", b" ab", b"c\r", b"\n*1\r", b"\n$4\r\nQU", b"IT\r", b"\n"),
    raw(b"A" * 70_000),
    raw(b"nonsense \"a\\r\\nb\" c\r\nQUIT\r\n"),
    raw(request(b"x" * 300, b"y" * 300), request(b"x", *[b"arg"] * 60), request("QUIT")),
    # Malformed requests: an error, then the server closes the connection.
    raw(b"*1\r\n:5\r\n"),
    raw(b"*1\r\n$-5\r\nPING\r\n"),
    raw(b"*1\r\n$x\r\n"),
    raw(b"*x\r\n"),
    raw(b"*99999999999999999999\r\n"),
    raw(b"*2147483648\r\n"),
    raw(b"*-1\r\n*0\r\n*-5\r\n", request("PING"), request("QUIT")),
    raw(b"*1\r\n$99999999999\r\n"),
    raw(b"*1\r\n$4\nPING\r\n", request("QUIT")),
    raw(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n+b\r\n"),
    raw(b"*1\r\n$" + b"1" * 70_000),
    raw(b"*" + b"1" * 70_000),
    raw(request("PING"), b"*1\r\n$4\r\nQUIT\r\n", request("PING")),
    # Sums that floating point represents exactly; Mneme computes others more precisely than Redis.
    talk("INCRBYFLOAT a 0.25", "INCRBYFLOAT a -3e2", "GET a", "INCRBYFLOAT a x", "INCRBYFLOAT a", "INCRBYFLOAT a inf", "SET a x",
         "INCRBYFLOAT a 1", "SET a 17179869184", "INCRBYFLOAT a +1.5", "INCRBYFLOAT a -17179869185.5", "COMMAND GETKEYS incrbyfloat a 1"),
    # Connections.
    talk("RESET", "HELLO 3", "GET nothing", "RESET", "GET nothing"),
    talk("HELLO", "HELLO 2", "HELLO 5", "HELLO abc", "HELLO 3 SETNAME me", "CLIENT GETNAME", "HELLO 3 SETNAME", "HELLO 3 AUTH x"),
    talk("SELECT 0", "SELECT 1", "SELECT -1", "SELECT x", "AUTH x", "AUTH", "AUTH a b c d",
         "AUTH default x", "AUTH other x", "AUTH Default x", "AUTH default", "HELLO 2 AUTH default x", "HELLO 3 AUTH other x"),
    talk("CLIENT", "CLIENT nonsense", "CLIENT ID x", "CLIENT SETNAME a", "CLIENT GETNAME", "CLIENT ID", "CLIENT LIST", "CLIENT INFO"),
    talk("CLIENT SETINFO lib-name x", "CLIENT NO-TOUCH on", "CLIENT NO-EVICT on", "CLIENT REPLY ON", "CLIENT KILL 1.2.3.4:5"),
    raw(request("CLIENT", "REPLY", "OFF"), request("PING"), request("CLIENT", "REPLY", "ON"), request("CLIENT", "REPLY", "SKIP"),
        request("PING"), request("ECHO", "x"), request("QUIT")),
    raw(request("CLIENT", "REPLY", "SKIP"), request("CLIENT", "REPLY", "ON"), request("PING"), request("QUIT")),
    raw(request("CLIENT", "REPLY", "SKIP"), request("CLIENT", "REPLY", "SKIP"), request("PING"), request("ECHO", "x"), request("QUIT")),
    raw(request("CLIENT", "REPLY", "OFF"), request("CLIENT", "REPLY", "SKIP"), request("CLIENT", "REPLY", "ON"), request("ECHO", "x"),
        request("CLIENT", "REPLY", "SKIP"), request("CLIENT", "REPLY", "nonsense"), request("PING"), request("QUIT")),
    talk("CONFIG", "CONFIG GET", "CONFIG GET maxmemory", "CONFIG GET nothing", "CONFIG SET maxmemory 0", "CONFIG SET nothing x",
         "CONFIG SET a", "CONFIG RESETSTAT", "CONFIG nonsense"),
    talk("COMMAND COUNT", "COMMAND INFO get", "COMMAND INFO nothing", "COMMAND GETKEYS get a", "COMMAND GETKEYS mset a 1 b 2",
         "COMMAND GETKEYS ping a", "COMMAND GETKEYS nonsense x", "COMMAND nonsense", "COMMAND LIST", "COMMAND DOCS get", "INFO", "TIME"),
    # Errors quote what was sent, including line breaks.
    raw(request("CONFIG", "SET", "a\r\n%b", "c"), request("HELLO", "3", "x\r\n=5"), request("COMMAND", "a\nb"), request("CLIENT", "a\r\n:b"),
        request("EXPIRE", "k", "1", "a\r\n$b"), request("a\r\n$b", "c\r\nd"), request("HELLO", "a\nb"), request("QUIT")),
    # Transactions.
    talk("MULTI", "SET a 1", "INCR a", "GET a", "EXEC", "EXEC", "DISCARD", "MULTI", "DISCARD", "MULTI", "EXEC"),
    talk("MULTI", "SET a", "SET a 5", "EXEC", "GET a", "MULTI", "nonsense", "PING", "EXEC", "MULTI", "EXEC x", "EXEC", "GET a"),
    talk("SET a x", "MULTI", "INCR a", "SET a 1", "INCR a", "EXEC", "GET a"),
    talk("MULTI", "SET {a}1 x", "PING", "ECHO hi", "GET {a}1", "SELECT 0", "CLIENT GETNAME", "EXEC"),
    talk("MULTI", "SET a 1", "GET {other}slot", "MSET b 2 c 3", "RENAME a d", "DBSIZE", "EXEC", "MGET a b c d"),
    talk("MULTI", "SCAN 0", "EXEC # refused"),
    talk("MULTI", "HELLO", "EXEC # refused"),
    raw(request("MULTI"), request("SET", "a", "1"), request("QUIT"), request("EXEC")),
    talk("MULTI", "RESET", "EXEC"),
    # Commands that only one of the two servers has.
    talk("SET a 1", "CAS a 1 2", "RANGE a b LIMIT 1", "SESSION OPEN", "MNEME.SETNUM n 5", "MNEME.GETTYPED n", "DEL a"),
    talk(*[name.decode() + " a b" for name in sorted(NOT_HERE) if name not in (b"subscribe", b"debug", b"wait")]),
]  # fmt: skip


def run(connect):
    for kind, pieces in DIALOGUES:
        pair = connect()
        pair.one("FLUSHALL")
        if kind == "raw":
            import time

            for piece in pieces:
                try:
                    pair.ours.send(piece)
                except harness.Closed:
                    pass
                try:
                    pair.theirs.send(piece)
                except harness.Closed:
                    pass
                time.sleep(0.01)
            import socket

            for connection in (pair.ours, pair.theirs):
                try:
                    connection.socket.shutdown(socket.SHUT_WR)
                except OSError:
                    pass
            ours, theirs = pair.ours.rest(), pair.theirs.rest()
            pair.judge([b"raw"] + [p[:200] for p in pieces], ours, theirs)
        else:
            for line in pieces:
                text, _, label = line.partition("#")
                command = words(text)
                pair.send(request(*command))
                if label.strip() == "refused":
                    ours, theirs = pair.ours.reply()[0], pair.theirs.reply()[0]
                    pair.judge([command[0].lower(), harness.as_bytes(label.strip())], ours, theirs)
                    pair.queued = None
                elif label:
                    pair.ours.reply(), pair.theirs.reply()
                else:
                    pair.compare(command)
        pair.close()
    return len(DIALOGUES)
