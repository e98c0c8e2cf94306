"""Tests redis-cli, redis-benchmark, python3-redis and `mneme client` with a single node and with a follower."""

import re
import shutil
import socket
import threading
import time

import pytest

import harness
from harness import require

needs_redis_tools = pytest.mark.skipif(not (shutil.which("redis-cli") and shutil.which("redis-benchmark")),
                                       reason="redis-cli or redis-benchmark not found (apt install redis-tools)")


@pytest.fixture(scope="module", params=["single", "follower"])
def nodes(request, start_node, start_cluster):
    """All nodes. The clients connect to the first."""
    if request.param == "single":
        node = start_node()
        yield [node]
        require(node.terminate() == 0, "SIGTERM ends the node")
    else:
        cluster = start_cluster()
        leader = cluster.leader()
        yield [*(n for n in cluster.nodes if n is not leader), leader]
        require(all(n.alive() for n in cluster.nodes), "all nodes are still running")


@pytest.fixture
def port(nodes):
    return nodes[0].port


@needs_redis_tools
def test_redis_cli(port):
    def ask(*words, text=None):
        import subprocess

        done = subprocess.run(
            ["redis-cli", "-p", str(port), *words], input=text, capture_output=True, text=True, timeout=20,
            stdin=None if text is not None else subprocess.DEVNULL,
        )  # fmt: skip
        require(done.returncode == 0, f"redis-cli {words}: {done.stdout} {done.stderr}")
        return done.stdout.rstrip("\n")

    require(ask("PING") == "PONG", "redis-cli PING")
    require(ask("SET", "city", "Oslo") == "OK" and ask("GET", "city") == "Oslo", "redis-cli SET and GET")
    require(ask("-3", "GET", "nothing") == "", "redis-cli in RESP3")
    require(ask("INCR", "n") == "1", "redis-cli INCR")
    require("\n".join(ask(text="SET a 1\nINCR a\nMULTI\nGET a\nEXEC\n").split()) == "OK\n2\nOK\nQUEUED\n2", "redis-cli reads stdin")
    require("group2:role=" in ask("INFO"), "redis-cli INFO")
    require("ERR unknown command" in ask("NONSENSE"), "redis-cli shows errors")
    ask("SET", "{scan}1", "x")
    require("{scan}1" in ask("--scan", "--pattern", "{scan}*").split("\n"), "redis-cli --scan")
    require(int(ask("DBSIZE")) >= 4, "redis-cli DBSIZE")
    piped = ask("--pipe", text="".join(f"*3\r\n$3\r\nSET\r\n$2\r\np{i}\r\n$1\r\n{i}\r\n" for i in range(10)))
    require("errors: 0, replies: 10" in piped, f"redis-cli --pipe: {piped}")


@needs_redis_tools
@pytest.mark.parametrize("requests", ["2000", pytest.param("20000", marks=pytest.mark.nightly)])
def test_redis_benchmark(port, requests):
    for extra in ([], ["-P", "16"], ["--threads", "2"], ["-r", "1000", "-d", "1000"], ["-3"]):
        done = harness.run(
            ["redis-benchmark", "-p", str(port), "-t", "set,get", "-n", requests, "-c", "50", "--csv", *extra], 60
        )
        text = done.stdout + done.stderr
        require(done.returncode == 0 and "rror" not in text, f"redis-benchmark {extra}: {text}")
        rates = dict(re.findall(r'"(SET|GET)","([0-9.]+)"', text))
        require(set(rates) == {"SET", "GET"}, f"redis-benchmark {extra} shows rates: {text}")
        print(f"  redis-benchmark {' '.join(extra) or '-c 50'}: {rates['SET']} SET/s, {rates['GET']} GET/s", flush=True)


def test_redis_py(port, nodes):
    redis = pytest.importorskip("redis", reason="python3-redis not found (apt install python3-redis)")

    r = redis.Redis(host="127.0.0.1", port=port, decode_responses=True)
    require(r.ping(), "ping")
    r.flushall()
    require(r.set("a", 1) and r.get("a") == "1" and r.get("b") is None, "set and get")
    with r.pipeline() as pipe:  # MULTI and EXEC
        pipe.set("p1", "x").incr("p2").get("p1").expire("p1", 100)  # keys in two slots
        require(pipe.execute() == [True, 1, "x", True], "a pipeline with a transaction")
    with r.pipeline(transaction=False) as pipe:
        for i in range(500):
            pipe.set(f"k{i}", i)
        require(all(pipe.execute()), "a pipeline of 500")
    with r.pipeline(transaction=False) as pipe:
        for i in range(500):
            pipe.get(f"k{i}")
        require(pipe.execute() == [str(i) for i in range(500)], "a pipeline of 500 reads")
    require(sorted(r.scan_iter("k*", count=50)) == sorted(f"k{i}" for i in range(500)), "scan_iter")
    require(r.incr("n") == 1 and r.incrby("n", 41) == 42 and r.decr("n") == 41, "incr and decr")
    require(r.set("t", "x", px=80_000) and 60_000 < r.pttl("t") <= 80_000, "set with a time to live")
    require(r.set("t", "x", px=80), "set with a short time to live")
    time.sleep(0.2)
    require(r.get("t") is None and r.ttl("t") == -2, "the key has expired")
    require(r.set("t", "x", ex=100, nx=True) and not r.set("t", "y", nx=True) and r.ttl("t") in (99, 100), "set with options")
    require(r.set("t", "y", get=True) == "x" and r.getdel("t") == "y", "set get, getdel")
    require(r.mset({"{m}1": 1, "{m}2": 2}) and r.mget("{m}1", "{m}2", "{m}3") == ["1", "2", None], "mset and mget")
    require(r.append("s", "abc") == 3 and r.getrange("s", 1, 1) == "b" and r.strlen("s") == 3, "append, getrange, strlen")
    require(r.type("s") == "string" and r.exists("s", "a", "nothing") == 2 and r.delete("s", "nothing") == 1, "type, exists, delete")
    keys = [redis.Redis(host="127.0.0.1", port=n.port).info("keyspace").get("db0", {}).get("keys", 0) for n in nodes]
    require(set(keys) == {r.dbsize()}, f"INFO of each node counts the keys of DBSIZE: {keys}")
    require(r.info()["redis_mode"] == "standalone" and int(r.config_get("maxmemory")["maxmemory"]) > 0, "info and config_get")
    r.client_setname("me")
    require(r.client_id() > 0 and len(r.client_list()) >= 1, "client_list")
    try:
        r.execute_command("SET", "a")
        raise harness.Failed("a wrong number of arguments is accepted")
    except redis.ResponseError as error:
        require("wrong number of arguments" in str(error), "error replies arrive")
    binary = bytes(range(256)) * 100
    raw = redis.Redis(host="127.0.0.1", port=port)
    require(raw.set(b"\x00\xff", binary) and raw.get(b"\x00\xff") == binary, "binary keys and values")


def test_mneme_client(binary, port):
    def ask(*words, exit=0, flags=()):
        done = harness.run([binary, "client", "-p", str(port), *flags, *words], 30)
        require(done.returncode == exit, f"mneme client {words}: exit {done.returncode}, {done.stdout} {done.stderr}")
        return (done.stdout if exit == 0 else done.stderr).rstrip("\n")

    require(ask("SET", "own", "Oslo") == "OK" and ask("GET", "own") == "Oslo", "mneme client sets and gets")
    require(ask("GET", "nothing") == "", "mneme client prints an empty line for a missing key")
    require(ask("DEL", "count") in ("0", "1"), "mneme client deletes")
    require(ask("INCR", "count", flags=["--session"]) == "1" and ask("INCR", "count") == "2",
            "mneme client increments, with and without a session")
    require(ask("MGET", "own", "count", "nothing") == "Oslo\n2", "mneme client prints lists")
    require("not an integer" in ask("INCR", "own", exit=1), "mneme client prints errors")
    require("changes the state of a connection" in ask("MULTI", exit=2), "mneme client refuses commands about a connection")
    require(ask("((Get (String own)))") == "((Got (String own) (String Oslo)))", "mneme client sends S-expressions")
    require("write a list such as" in ask("((Get", exit=2), "mneme client refuses a malformed S-expression")
    done = harness.run([binary, "client", "--node", f"127.0.0.1:{port}", "GET", "own"], 30)
    require(done.stdout == "Oslo\n", f"--node names the node: {done.stdout} {done.stderr}")
    done = harness.run([binary, "client", "--node", "127.0.0.1:none", "PING"], 30)
    require(done.returncode == 2 and "--node" in done.stderr, f"a malformed --node is refused: {done.stderr}")
    require("--node" in ask("PING", exit=2, flags=("--node", f"127.0.0.1:{port}")), "--node does not override -p")
    [closed] = harness.free_ports(1)
    done = harness.run([binary, "client", "-p", str(closed), "--timeout", "300", "SET", "own", "x"], 30)
    require(done.returncode == 69 and "not executed" in done.stderr,
            f"without a node the command is not done: {done.stderr}")


def test_mneme_client_does_not_repeat_an_uncertain_write(binary):
    """The server closes the connection after a write, so its outcome is unknown and it must not be sent again."""
    server = socket.create_server(("127.0.0.1", 0))
    writes = []

    def serve():
        while True:
            try:
                connection, _ = server.accept()
            except OSError:
                return
            with connection:
                while data := connection.recv(4096):
                    if b"INCR" in data:
                        writes.append(data)
                        break
                    connection.sendall(b"-ERR This instance has cluster support disabled\r\n" * data.count(b"*"))

    threading.Thread(target=serve, daemon=True).start()
    port = server.getsockname()[1]
    done = harness.run([binary, "client", "-p", str(port), "--timeout", "1000", "INCR", "n"], 30)
    server.shutdown(socket.SHUT_RDWR)  # ends the thread
    server.close()
    require(done.returncode == 1 and "the outcome is unknown" in done.stderr,
            f"a lost reply is reported: {done.stderr}")
    require(len(writes) == 1, f"a write of unknown outcome was sent {len(writes)} times")
