"""Plays the simulator's transcripts against Debian's redis-server, which shows that their replies are right.

sim/store/scripts/README.md specifies the format. Each file of commands/ there is a test: `-k lists` plays one.
With --node, a node takes the place of Redis. With --record, each line that ends in an arrow gets Redis's reply.
Scripts with the mark [Valkey] need valkey-server 9.1, and are left out if it is not installed.
"""
import re
import shutil
import time
from pathlib import Path

import pytest

import harness

FOLDER = Path(__file__).resolve().parents[2] / "sim" / "store" / "scripts" / "commands"
CAPTURES = {":=&": ":...", "'=&'": "'...'"}
AGGREGATES = {b"*": "[%s]", b"%": "{%s}", b"~": "set[%s]", b">": "push[%s]"}


def with_repetitions(text):
    def numbered(found):
        first, last = int(found[1]), int(found[2])
        step = 1 if first < last else -1
        return " ".join(found[3].replace("#", str(number)) for number in range(first, last + step, step))

    text = re.sub(r"<(\d+)([^\d>])>", lambda repeated: repeated[2] * int(repeated[1]), text)
    return re.sub(r"<(\d+)\.\.(\d+):([^>]*)>", numbered, text)


def unescaped(text):
    return text.encode().decode("unicode_escape").encode("latin-1")


def escaped(data):
    text = data.decode("latin-1").replace("\r", "\\r").replace("\n", "\\n")
    return re.sub(r"[^ -~]", lambda byte: f"\\x{ord(byte[0]):02x}", text)


def transcribed(raw, elements):
    if elements is not None:
        return AGGREGATES[raw[:1]] % " ".join(transcribed(*element) for element in elements)
    if raw in (b"_\r\n", b"$-1\r\n", b"*-1\r\n"):
        return "nil"
    if raw[:1] == b"=":
        return f"'{escaped(raw.partition(b':')[2][:-2])}'"
    return f"'{escaped(harness.bulk(raw))}'" if raw[:1] == b"$" else escaped(raw[:-2])


def matches(pattern, reply):
    pattern = pattern.replace(r"\x7e", "~").replace(r"\x25", "%").replace(r"\x26", "&")
    return any(re.fullmatch(re.escape(one).replace(r"\.\.\.", ".*").replace(r"\?", "."), reply)
               for one in pattern.split(" | "))


def with_long_coordinates(reply):
    """Redis 8 prints a coordinate with as few digits as identify its double, Redis 7 with 17 decimals."""
    def long(number):
        return f"{float(number):.17f}".rstrip("0")

    return re.sub(r"\['(-?\d+\.\d+)' '(-?\d+\.\d+)'\]", lambda pair: f"['{long(pair[1])}' '{long(pair[2])}']", reply)


class Player:
    def __init__(self, port, tag, record):
        self.port, self.record = port, record
        self.names = {"~": "{" + tag + "}", "%": tag + ":"}
        self.captured = b""
        self.connections = {}

    def filled_in(self, text, captured):
        text = re.sub(r"\\([~%&])", lambda sign: f"\\x{ord(sign[1]):02x}", text)
        return with_repetitions(text).translate(str.maketrans({**self.names, "&": captured}))

    def send(self, connection, request):
        if request.startswith("lua "):
            return connection.send(harness.request("EVAL", request[4:], 1, self.names["~"] + "a"))
        request = self.filled_in(request, "".join(f"\\x{byte:02x}" for byte in self.captured))
        if request.startswith("raw "):
            connection.send(unescaped(request[4:]))
        elif request:
            connection.send(harness.request(*(b"" if word == "''" else unescaped(word) for word in request.split(" "))))

    def receive(self, connection, pattern):
        try:
            raw, elements = connection.reply()
        except harness.Closed:
            return "closed"
        if pattern in CAPTURES:
            self.captured = harness.bulk(raw) if raw[:1] == b"$" else raw[1:-2]
        # Redis 8 describes itself differently from the Redis 7 of the transcripts.
        reply = re.sub(r"('version' ')8(\..* 'modules' )\[.*\](.)$", r"\g<1>7\2[]\3", transcribed(raw, elements))
        return reply.replace("redis_version:8.", "redis_version:7.")

    def as_pattern(self, reply):
        reply = re.sub("[~%&]", lambda sign: f"\\x{ord(sign[0]):02x}", reply)
        return reply.replace(self.names["~"], "~").replace(self.names["%"], "%")

    def play(self, line):
        """Returns the line, with its reply if that was recorded."""
        if not line or line.startswith("#"):
            return line
        request, arrow, pattern = (line + " " * line.endswith(" ->")).partition(" -> ")
        number, polls, request = re.fullmatch(r"(?:@(\d+) ?)?(until )?(.*)", request).groups()
        number = number or "1"
        if request.startswith("sleep "):
            time.sleep(int(request[6:]) / 1000)
            return line
        if request == "close":
            self.connections.pop(number).close()
            return line
        if number not in self.connections:
            self.connections[number] = harness.Connection(self.port)
        for _ in range(1000 if polls else 1):
            self.send(self.connections[number], request)
            if not arrow:
                return line
            reply = self.receive(self.connections[number], pattern)
            if re.match("GEOPOS |GEO.* WITHCOORD", request) and has_version(self.port, b"8."):
                reply = with_long_coordinates(reply)
            if self.record and not pattern:
                return f"{line} {self.as_pattern(reply)}"
            if matches(CAPTURES.get(pattern) or self.filled_in(pattern, escaped(self.captured)), reply):
                return line
            time.sleep(0.01)
        harness.require(False, f"{line}\n  but the reply is {reply}")

    def close(self):
        for connection in self.connections.values():
            connection.close()


def has_version(port, prefix):
    connection = harness.Connection(port)
    info = connection.ask("INFO", "server")
    connection.close()
    return b"redis_version:" + prefix in info


def play_file(file, ports, record):
    """`ports`: of the server for the scripts with the mark [Valkey], which may be None, and of that for the others."""
    head, *sections = ("\n" + file.read_text()).split("\n== ")
    for number, section in enumerate(sections):
        heading, *lines = section.split("\n")
        port = ports["[Valkey]" not in heading]
        if port and "[ours]" not in heading and ("[Redis 7]" not in heading or has_version(port, b"7.0.")):
            player = Player(port, f"t.{file.stem}{number}", record)
            sections[number] = "\n".join([heading, *map(player.play, lines)])
            player.close()
            print(f"all replies match: {heading}")
    if record:
        file.write_text("\n== ".join([head, *sections])[1:])


@pytest.fixture(scope="module")
def ports(option, request):
    if option("node"):
        harness.require(not option("record"), "--record takes the replies of Redis, so it excludes --node")
        port = valkey = request.getfixturevalue("start_node")().port
    else:
        _, port = harness.start_redis(harness.temporary_directory(), request.getfixturevalue("server"))
        valkey = shutil.which("valkey-server") and harness.start_redis(harness.temporary_directory(), "valkey-server")[1]
    return valkey, port


@pytest.mark.parametrize("file", sorted(FOLDER.glob("*.txt")), ids=lambda file: file.stem)
def test_all_replies_match(file, ports, option):
    play_file(file, ports, option("record"))
