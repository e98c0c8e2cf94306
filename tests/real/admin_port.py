#!/usr/bin/env python3
"""Tests `mneme node --admin`: the probes from a cluster's start to its loss of the majority, and bad requests."""
import os
import re
import socket

import harness
from harness import Cluster, Connection, Node, require, wait_until
from support.admin import add_admin_ports, get, overview, wait_for_readiness


def check_bad_requests(node):
    for request, status in ((b"GET /../identity HTTP/1.1\r\n\r\n", b"404"),
                            (b"GET http://127.0.0.1:1/livez?x HTTP/1.1\r\n\r\n", b"200"),
                            (b"GET HTTP://127.0.0.1?x/y HTTP/1.1\r\n\r\n", b"200"),
                            (b"GET /x://y/livez HTTP/1.1\r\n\r\n", b"404"),
                            (b"DELETE / HTTP/1.1\r\n\r\n", b"405"),
                            (b"GET /" + b"x" * 5_000_000, b"431"),
                            (harness.request("GET", "key"), b"400")):
        connection = Connection(node.admin)
        connection.send(request)
        require(connection.socket.recv(12) == b"HTTP/1.1 " + status, f"{request[:30]} gets {status}")
        connection.close()
    before = len(os.listdir(f"/proc/{node.process.pid}/fd"))
    idle = [Connection(node.admin) for _ in range(200)]
    require(get(node.admin, "/livez")[0] == 200, "idle connections do not keep a probe out")
    require(len(os.listdir(f"/proc/{node.process.pid}/fd")) < before + 50, "the node closes most idle connections")
    for connection in idle:
        connection.close()


def check_bad_flags(binary, taken):
    node = Node(binary, harness.temporary_directory())
    for address, code in ((f"127.0.0.1:{taken}", 69), (f"127.0.0.1:{node.port}", 2), ("127.0.0.1:port", 2)):
        done = harness.run([*node.command, "--admin", address])
        require(done.returncode == code and "--admin" in done.stderr and done.stderr.count("\n") == 1, str(done))


def check_prefixes_are_hidden(binary):
    node = Node(binary, harness.temporary_directory(), flags=["--shards", "4", "--together", "private-rule:"])
    add_admin_ports([node])
    client = Connection(node.started().port)

    def counted_prefixes():
        client.ask_all([["MULTI"], *(["SET", f"private-reset:ann@example.org:{n}", 1] for n in range(9)), ["EXEC"]])
        return overview(node)["loans"]["prefixes"]

    prefixes = wait_until(counted_prefixes, 30, "a transaction over shards is counted")
    require(prefixes[0].keys() == {"prefix", "loans", "rule"}, f"the fields stay: {prefixes}")
    client.ask("EVAL", "return redis.error_reply('private-error')", 0)
    for path in ("/", "/status.json", "/metrics", "/readyz", "/livez"):
        require(not re.search("private-|ann@", get(node.admin, path)[1]), f"{path} shows no part of a key")
    status = harness.run([binary, "cluster", "status", "--node", f"127.0.0.1:{node.port}"]).stdout
    require("private-reset:" in status and "private-rule:" in status, f"the operator still sees them: {status}")
    node.kill()


def check_host_names(binary):
    """A foreign page whose name resolves to the node gets nothing; probes and scrapers may use any name."""
    node = Node(binary, harness.temporary_directory(), flags=["--admin-names", "status.example.org"])
    add_admin_ports([node])
    node.start()
    wait_for_readiness(node, "ready")
    for_people, for_programs = ("/", "/status.json"), ("/metrics", "/livez", "/readyz")
    browsers = ({"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)"}, {"User-Agent": "changed", "Accept-Language": ""})

    def answers(paths, host, headers):
        return {get(node.admin, path, headers={"Host": host, **headers})[0] for path in paths}

    for host in ("127.0.0.1", "10.0.1.1:9399", "[::1]:9399", "localhost:8080", "mneme:9399", socket.gethostname(),
                 "mneme-0.mneme-pods.shop.svc:9399", "mneme.shop.svc.cluster.local.", "Status.Example.org:443"):
        require(answers(for_people + for_programs, host, browsers[0]) == {200}, f"a browser may use {host}")
    for host in "page.example:9399", "127.0.0.1.page.example", "localhost.page.example", "status.example.org.example":
        for browser in browsers:
            require(answers(for_people + for_programs, host, browser) == {403}, f"a browser may not use {host}")
        require(answers(for_people, host, {}) == {403}, f"nobody gets the status as {host}")
        for agent in "Prometheus/2.53.0", "kube-probe/1.31":
            require(answers(for_programs, host, {"User-Agent": agent}) == {200}, f"{agent} may use {host}")
    require("--admin-names" in get(node.admin, "/", headers={"Host": "page.example"})[1], "the refusal names the flag")
    node.kill()


def test(binary, _):
    check_host_names(binary)
    check_prefixes_are_hidden(binary)
    cluster = Cluster(binary, shards=4)
    first, second, third = cluster.nodes
    add_admin_ports(cluster.nodes)
    first.start()
    wait_for_readiness(first, "starting: the node is waiting")
    require(get(first.admin, "/livez") == (200, "alive\n"), "a node that waits for others is alive")
    require("\nmneme_ready 0\n" in get(first.admin, "/metrics")[1], "it has metrics")
    require("waits for n2" in overview(first)["wrong"][0], "its page names the missing nodes")
    check_bad_flags(binary, first.admin)

    second.start()
    third.start()
    for node in cluster.nodes:
        wait_for_readiness(node, "ready")
    wait_until(lambda: not overview(first)["wrong"], 30, "the cluster has no problem")
    require(third.terminate() == 0, "a node with an admin port ends in order")
    third.start()
    wait_for_readiness(third, "ready")
    wait_until(lambda: all("vitals" in node for node in overview(first)["nodes"]), 30, "all nodes report")

    client = Connection(first.port)
    wait_until(lambda: client.ask("SET", "private-key", "private-value") == b"+OK\r\n", 30, "SET works")
    client.ask("private-command")
    for path in ("/", "/status.json", "/metrics"):
        status, body = get(second.admin if path == "/status.json" else first.admin, path)
        require(status == 200 and "private-" not in body, f"{path} shows nothing that clients have sent")
    check_bad_requests(first)

    second.kill()
    third.kill()
    wait_for_readiness(first, "no majority")
    require(first.info()["ready"] == "0", "INFO agrees")
    require(get(first.admin, "/livez")[0] == 200, "a node without a majority is alive")


if __name__ == "__main__":
    harness.main(test, 120)
