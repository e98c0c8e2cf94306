"""Tests `mneme bench` with a real node and with scripted servers: its JSON output, its counts and its exit codes."""

import binascii
import json
import socket
import threading

import pytest

import harness
from harness import Connection, require

USAGE, UNAVAILABLE = 2, 69
KEYS = 50


@pytest.fixture(scope="module")
def node(start_node):
    return start_node()


def bench(binary, port, *flags, code=0):
    done = harness.run([binary, "bench", "-p", str(port), *flags], 60)
    require(done.returncode == code, f"bench {flags}: exit code {done.returncode} instead of {code}: {done.stderr}")
    return done


def measured(binary, port, *flags, code=0):
    out = bench(binary, port, "--json", *flags, code=code).stdout
    require(out.endswith("}\n") and out.count("\n") == 1, f"stdout must be one JSON object, not {out!r}")
    return json.loads(out)


def sensible(result):
    latency = result["latency_ns"]
    ladder = [latency[name] for name in ("p50", "p90", "p99", "p99.9", "max")]
    require(0 < ladder[0] and ladder == sorted(ladder), f"the latency quantiles ascend: {latency}")
    require(sum(count for _, _, count in result["histogram_ns"]) == result["replies"],
            "the histogram counts every reply")
    require(all(begin < end for begin, end, _ in result["histogram_ns"]), "every bucket of the histogram has a width")
    require(0 < result["generator_cpu"] <= 1.5,
            f"the generator's CPU share is between 0 and 1.5 cores: {result['generator_cpu']}")


def test_every_request_is_counted(binary, node):
    result = measured(binary, node.port, "--requests", "3001", "--clients", "7", "--pipeline", "4", "--keys", str(KEYS))
    require(result["replies"] == 3001, f"every request gets a reply: {result}")
    require(result["errors"] == {} and result["lost_connections"] == 0, f"no request fails: {result}")
    require(result["clients"] == 7 and result["pipeline"] == 4 and result["mix"] == "set",
            f"the result contains the options: {result}")
    sensible(result)
    connection = Connection(node.port)
    require(connection.ask("DBSIZE") == b":%d\r\n" % KEYS, "every key is written")
    require(connection.ask("GET", "key:000000000000") == b"$100\r\n" + b"x" * 100 + b"\r\n",
            "a key has the expected value")
    info = dict(line.split(":", 1) for line in harness.bulk(connection.ask("INFO", "stats")).decode().split() if ":" in line)
    require(int(info["total_commands_processed"]) >= 3001, "INFO counts the commands, too")


def test_a_run_takes_as_long_as_requested(binary, node):
    result = measured(binary, node.port, "--for", "700ms", "--mix", "set:get=1:3", "--size", "10", "--keys", str(KEYS))
    require(0.7 <= result["seconds"] < 3, f"the run takes as long as requested: {result['seconds']}")
    require(result["replies"] > 100, "the run makes more than 100 requests")
    sensible(result)
    text = bench(binary, node.port, "--for", "200ms", "--mix", "get").stdout
    require("per second" in text and "p99.9" in text and "#" in text,
            f"the text output has a rate, quantiles and a histogram: {text}")
    require(max(map(len, text.splitlines())) <= 100, "the text output has at most 100 columns")


def test_wrong_options_and_servers_are_refused(binary, node):
    for flags in (["--mix", "sing"], ["--for", "soon"], ["--for", "1s", "--requests", "1"], ["--clients", "0"],
                  ["--keys", "0"], ["--pipeline", "-1"], ["stray"], ["--nodes", "h:1"]):
        done = bench(binary, node.port, *flags, code=USAGE)
        require(done.stderr.startswith("mneme: ") and done.stderr.count("\n") == 1,
                f"the error is one sentence: {done.stderr!r}")
    done = bench(binary, harness.free_ports(1)[0], code=UNAVAILABLE)
    require("cannot connect" in done.stderr, done.stderr)
    done = bench(binary, node.port, "--cluster", code=UNAVAILABLE)
    require("CLUSTER SLOTS" in done.stderr, done.stderr)


class Scripted:
    """A server that passes each request to a function, which returns the reply, or None to close the connection."""

    def __init__(self, answer):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.answer = answer
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)  # wakes accept()
        self.listener.close()

    def _accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection):
        buffer = b""
        with connection:
            while data := connection.recv(65536):
                buffer += data
                while (request := self._take(buffer)) is not None:
                    words, buffer = request
                    reply = self.answer(self, words)
                    if reply is None:
                        return
                    connection.sendall(reply)

    @staticmethod
    def _take(buffer):
        parts = buffer.split(b"\r\n")
        count = int(parts[0][1:] or 0) if parts[0] else 0
        if not count or len(parts) < 2 + 2 * count:
            return None
        words = parts[2 : 2 + 2 * count : 2]
        return words, b"\r\n".join(parts[1 + 2 * count :])


@pytest.fixture
def scripted(request):
    """scripted(answer) returns a Scripted that listens until the test ends."""
    def start(answer):
        server = Scripted(answer)
        request.addfinalizer(server.close)
        return server

    return start


def test_errors_and_lost_connections_are_counted(binary, scripted):
    def sometimes(server, words):
        return b"-TRYAGAIN later\r\n" if words[1].endswith(b"1") else b"$3\r\nabc\r\n"

    result = measured(binary, scripted(sometimes).port, "--requests", "1000", "--clients", "2", "--mix", "get", "--keys", "10")
    require(0 < result["errors"]["TRYAGAIN"] < 300, f"errors are counted by their prefix: {result}")
    require(result["replies"] == 1000, "errors count as replies")

    result = measured(binary, scripted(lambda *_: None).port, "--requests", "10", "--clients", "2", code=UNAVAILABLE)
    require(result["lost_connections"] == 2 and result["replies"] == 0, f"lost connections are counted: {result}")


def test_keys_go_to_their_owners(binary, scripted):
    """With --cluster, every key is sent to the server that owns its slot. Two servers own half of the slots each."""
    seen = []

    def answer(server, words):
        if words[0] == b"CLUSTER":
            halves = [(0, 8191, first), (8192, 16383, second)]
            return b"*2\r\n" + b"".join(
                b"*3\r\n:%d\r\n:%d\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n" % (a, b, s.port) for a, b, s in halves)
        seen.append((server, words[1]))
        return b"+OK\r\n"

    first, second = scripted(answer), scripted(answer)
    result = measured(binary, first.port, "--cluster", "--requests", "500", "--clients", "4", "--keys", "100")
    require(result["replies"] == 500 and result["errors"] == {}, f"every request gets a reply without error: {result}")
    require({server for server, _ in seen} == {first, second}, "both servers get requests")
    for server, key in seen:
        slot = binascii.crc_hqx(key, 0) % 16384  # CRC16, as in Redis
        require(server is (first if slot < 8192 else second), f"{key} of slot {slot} went to its owner")
