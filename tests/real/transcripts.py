#!/usr/bin/python3
"""Plays the simulator's transcripts against Debian's redis-server, which shows that their replies are right.

    tests/real/transcripts.py build/release/mneme [--record]

sim/store/audit/transcripts.txt specifies the format. With --record, each line that ends in an arrow gets Redis's reply.
"""
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, __file__.rsplit("/", 1)[0])
import harness

FILE = Path(__file__).resolve().parents[2] / "sim" / "store" / "audit" / "transcripts.txt"


def unescaped(text):
    return text.encode().decode("unicode_escape").encode("latin-1")


def escaped(data):
    text = data.decode("latin-1").replace("\r", "\\r").replace("\n", "\\n")
    return re.sub(r"[^ -~]", lambda byte: f"\\x{ord(byte[0]):02x}", text)


def transcribed(raw, elements):
    if elements is not None:
        return ("{%s}" if raw[:1] == b"%" else "[%s]") % " ".join(transcribed(*element) for element in elements)
    if raw in (b"_\r\n", b"$-1\r\n", b"*-1\r\n"):
        return "nil"
    return f"'{escaped(harness.bulk(raw))}'" if raw[:1] == b"$" else escaped(raw[:-2])


def matches(pattern, reply):
    return any(re.fullmatch(re.escape(one).replace(r"\.\.\.", ".*").replace(r"\?", "."), reply)
               for one in pattern.split(" | "))


def play(connection, lines, tag, record):
    """Yields the lines, with the replies that were recorded."""
    names = {"~": "{" + tag + "}", "%": tag + ":"}
    for line in lines:
        request, arrow, pattern = line.translate(str.maketrans(names)).partition(" ->")
        if request.startswith("raw "):
            connection.send(unescaped(request[4:]))
        elif request and not request.startswith("#"):
            connection.send(harness.request(*(b"" if word == "''" else unescaped(word) for word in request.split(" "))))
        if arrow:
            try:
                reply = transcribed(*connection.reply())
            except harness.Closed:
                reply = "closed"
            # Redis 8 describes itself differently from the Redis 7 of the transcripts.
            reply = re.sub(r"('version' ')8(\..* 'modules' )\[.*\](.)$", r"\g<1>7\2[]\3", reply)
            reply = reply.replace("redis_version:8.", "redis_version:7.")
            if record and not pattern:
                line += " " + reply.replace(names["~"], "~").replace(names["%"], "%")
            elif line.endswith(":=&"):
                names["&"] = str(int(reply[1:]))
            else:
                harness.require(matches(pattern[1:], reply), f"{line}\n  but Redis answers {reply}")
        yield line


def test(_, arguments):
    if not shutil.which("redis-server"):
        return "redis-server not found (apt install redis-server)"
    _, port = harness.start_redis(harness.temporary_directory())
    record = arguments == ["--record"]
    head, *sections = FILE.read_text().split("\n== ")
    for number, section in enumerate(sections):
        heading, *lines = section.split("\n")
        if "[ours]" not in heading:
            sections[number] = "\n".join([heading, *play(harness.Connection(port), lines, f"t{number}", record)])
            print(f"Redis agrees: {heading}")
    if record:
        FILE.write_text("\n== ".join([head, *sections]))


if __name__ == "__main__":
    harness.main(test, 60)
