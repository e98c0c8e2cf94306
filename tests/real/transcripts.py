#!/usr/bin/python3
"""Plays the simulator's transcripts against Debian's redis-server, which shows that their replies are right.

    tests/real/transcripts.py build/release/mneme [--record] [--node] [NAME...]

sim/store/audit/transcripts/README.md specifies the format. NAME is a file of that folder, such as `lists`.
With --node, a node takes the place of Redis. With --record, each line that ends in an arrow gets Redis's reply.
"""
import argparse
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, __file__.rsplit("/", 1)[0])
import harness

FOLDER = Path(__file__).resolve().parents[2] / "sim" / "store" / "audit" / "transcripts"
AGGREGATES = {b"*": "[%s]", b"%": "{%s}", b"~": "set[%s]", b">": "push[%s]"}


def unescaped(text):
    text = re.sub(r"<(\d+)(.)>", lambda repeated: repeated[2] * int(repeated[1]), text)
    return text.encode().decode("unicode_escape").encode("latin-1")


def escaped(data):
    text = data.decode("latin-1").replace("\r", "\\r").replace("\n", "\\n")
    return re.sub(r"[^ -~]", lambda byte: f"\\x{ord(byte[0]):02x}", text)


def transcribed(raw, elements):
    if elements is not None:
        return AGGREGATES[raw[:1]] % " ".join(transcribed(*element) for element in elements)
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
                harness.require(matches(pattern[1:], reply), f"{line}\n  but the reply is {reply}")
        yield line


def play_file(file, port, record):
    head, *sections = ("\n" + file.read_text()).split("\n== ")
    for number, section in enumerate(sections):
        heading, *lines = section.split("\n")
        if "[ours]" not in heading:
            connection = harness.Connection(port)
            sections[number] = "\n".join([heading, *play(connection, lines, f"t.{file.stem}{number}", record)])
            connection.close()
            print(f"all replies match: {heading}")
    if record:
        file.write_text("\n== ".join([head, *sections])[1:])


def test(binary, arguments):
    parser = argparse.ArgumentParser()
    server = parser.add_mutually_exclusive_group()
    server.add_argument("--record", action="store_true")
    server.add_argument("--node", action="store_true")
    parser.add_argument("names", nargs="*")
    options = parser.parse_args(arguments)
    if options.node:
        port = harness.Node(binary, harness.temporary_directory()).started().port
    elif shutil.which("redis-server"):
        _, port = harness.start_redis(harness.temporary_directory())
    else:
        return "redis-server not found (apt install redis-server)"
    for file in [FOLDER / f"{name}.txt" for name in options.names] or sorted(FOLDER.glob("*.txt")):
        play_file(file, port, options.record)


if __name__ == "__main__":
    harness.main(test, 60)
