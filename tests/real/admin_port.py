"""Tests `mneme node --admin`: the probes from a cluster's start to its loss of the majority, and bad requests."""
import os
import re
import socket

import pytest

import harness
from harness import Cluster, Connection, Node, wait_until
from support.admin import add_admin_ports, get, overview, wait_for_readiness

pytestmark = pytest.mark.usefixtures("small_segments")


def ready_node(binary, *flags):
    node = Node(binary, harness.temporary_directory(), flags=flags)
    add_admin_ports([node])
    wait_for_readiness(node.started(), "ready")
    return node


@pytest.fixture(scope="module")
def node(binary):
    return ready_node(binary, "--admin-names", "status.example.org")


@pytest.mark.parametrize("message, status", [
    pytest.param(b"GET /../identity HTTP/1.1\r\n\r\n", b"404", id="parent-folder"),
    pytest.param(b"GET http://127.0.0.1:1/livez?x HTTP/1.1\r\n\r\n", b"200", id="absolute-url"),
    pytest.param(b"GET HTTP://127.0.0.1?x/y HTTP/1.1\r\n\r\n", b"200", id="url-without-path"),
    pytest.param(b"GET /x://y/livez HTTP/1.1\r\n\r\n", b"404", id="scheme-in-path"),
    pytest.param(b"DELETE / HTTP/1.1\r\n\r\n", b"405", id="delete"),
    pytest.param(b"GET /" + b"x" * 5_000_000, b"431", id="endless-line"),
    pytest.param(harness.request("GET", "key"), b"400", id="resp"),
])
def test_an_odd_request_gets_its_status(node, message, status):
    connection = Connection(node.admin)
    connection.send(message)
    assert connection.socket.recv(12) == b"HTTP/1.1 " + status
    connection.close()
    assert get(node.admin, "/livez")[0] == 200, "the node goes on"


def test_idle_connections_do_not_keep_a_probe_out(node):
    before = len(os.listdir(f"/proc/{node.process.pid}/fd"))
    idle = [Connection(node.admin) for _ in range(200)]
    assert get(node.admin, "/livez")[0] == 200
    assert len(os.listdir(f"/proc/{node.process.pid}/fd")) < before + 50, "the node closes most idle connections"
    for connection in idle:
        connection.close()


@pytest.mark.parametrize("port, code", [("{taken}", 69), ("{own}", 2), ("port", 2)], ids=["taken", "own", "no-number"])
def test_a_bad_admin_port_is_refused(binary, directory, node, port, code):
    other = Node(binary, directory)
    done = harness.run([*other.command, "--admin", "127.0.0.1:" + port.format(taken=node.admin, own=other.port)])
    assert done.returncode == code and "--admin" in done.stderr and done.stderr.count("\n") == 1, str(done)


def test_no_page_shows_the_prefixes_of_keys(binary):
    node = ready_node(binary, "--shards", "4", "--together", "private-rule:")
    client = node.connect()

    def counted_prefixes():
        client.ask_all([["MULTI"], *(["SET", f"private-reset:ann@example.org:{n}", 1] for n in range(9)), ["EXEC"]])
        return overview(node)["loans"]["prefixes"]

    prefixes = wait_until(counted_prefixes, 30, "a transaction over shards is counted")
    assert prefixes[0].keys() == {"prefix", "loans", "rule"}, f"the fields stay: {prefixes}"
    client.ask("EVAL", "return redis.error_reply('private-error')", 0)
    for path in ("/", "/status.json", "/metrics", "/readyz", "/livez"):
        assert not re.search("private-|ann@", get(node.admin, path)[1]), f"{path} shows no part of a key"
    status = harness.run([binary, "cluster", "status", "--node", f"127.0.0.1:{node.port}"]).stdout
    assert "private-reset:" in status and "private-rule:" in status, f"the operator still sees them: {status}"


def test_a_browser_may_use_only_known_host_names(node):
    """A foreign page whose name resolves to the node gets nothing; probes and scrapers may use any name."""
    for_people, for_programs = ("/", "/status.json"), ("/metrics", "/livez", "/readyz")
    browsers = ({"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)"}, {"User-Agent": "changed", "Accept-Language": ""})

    def answers(paths, host, headers):
        return {get(node.admin, path, headers={"Host": host, **headers})[0] for path in paths}

    for host in ("127.0.0.1", "10.0.1.1:9399", "[::1]:9399", "localhost:8080", "mneme:9399", socket.gethostname(),
                 "mneme-0.mneme-pods.shop.svc:9399", "mneme.shop.svc.cluster.local.", "Status.Example.org:443"):
        assert answers(for_people + for_programs, host, browsers[0]) == {200}, f"a browser may use {host}"
    for host in "page.example:9399", "127.0.0.1.page.example", "localhost.page.example", "status.example.org.example":
        for browser in browsers:
            assert answers(for_people + for_programs, host, browser) == {403}, f"a browser may not use {host}"
        assert answers(for_people, host, {}) == {403}, f"nobody gets the status as {host}"
        for agent in "Prometheus/2.53.0", "kube-probe/1.31":
            assert answers(for_programs, host, {"User-Agent": agent}) == {200}, f"{agent} may use {host}"
    assert "--admin-names" in get(node.admin, "/", headers={"Host": "page.example"})[1], "the refusal names the flag"


def test_the_probes_follow_a_cluster_from_its_start_to_the_loss_of_its_majority(binary):
    cluster = Cluster(binary, shards=4)
    first, second, third = cluster.nodes
    add_admin_ports(cluster.nodes)
    first.start()
    wait_for_readiness(first, "starting: the node is waiting")
    assert get(first.admin, "/livez") == (200, "alive\n"), "a node that waits for others is alive"
    assert "\nmneme_ready 0\n" in get(first.admin, "/metrics")[1], "it has metrics"
    assert "waits for n2" in overview(first)["wrong"][0], "its page names the missing nodes"

    second.start()
    third.start()
    for node in cluster.nodes:
        wait_for_readiness(node, "ready")
    wait_until(lambda: not overview(first)["wrong"], 30, "the cluster has no problem")
    assert third.terminate() == 0, "a node with an admin port ends in order"
    third.start()
    wait_for_readiness(third, "ready")
    wait_until(lambda: all("vitals" in node for node in overview(first)["nodes"]), 30, "all nodes report")

    client = Connection(first.port)
    wait_until(lambda: client.ask("SET", "private-key", "private-value") == b"+OK\r\n", 30, "SET works")
    client.ask("private-command")
    for path in ("/", "/status.json", "/metrics"):
        status, body = get(second.admin if path == "/status.json" else first.admin, path)
        assert status == 200 and "private-" not in body, f"{path} shows nothing that clients have sent"

    second.kill()
    third.kill()
    wait_for_readiness(first, "no majority")
    assert first.info()["ready"] == "0", "INFO agrees"
    assert get(first.admin, "/livez")[0] == 200, "a node without a majority is alive"
