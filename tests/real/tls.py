"""TLS with real clients and between real nodes: certificates that are wrong, renewed, or demanded of clients."""

import os
import random
import shutil
import signal
import socket
import ssl
import struct
import time
from pathlib import Path

import pytest
import redis.sentinel

import harness
from harness import Connection, Node, request, run, wait_until
from support.admin import metric
from support.certificates import Authority, openssl

EXPIRED = ("-startdate", "20200101000000Z", "-enddate", "20200201000000Z")

pytestmark = pytest.mark.usefixtures("small_segments")


def secure(port, authority, own=None, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(authority.certificate)
    context.maximum_version = version
    if own:
        context.load_cert_chain(*own)
    connection = Connection(port)
    connection.socket = context.wrap_socket(connection.socket, server_hostname="127.0.0.1")
    return connection


def serves(*how):
    try:
        return secure(*how).ask("DBSIZE").startswith(b":")
    except (OSError, harness.Closed):
        return False


def secure_node(binary, authority, own, *flags):
    node = Node(binary, harness.temporary_directory(), flags=[*authority.flags(own), *flags])
    return node.started(connect=lambda: secure(node.port, authority, own))


def saved(authority, name, content):
    Path(authority.directory, name).write_bytes(content)
    return os.path.join(authority.directory, name)


@pytest.fixture(scope="module")
def authority():
    return Authority(harness.temporary_directory())


@pytest.fixture(scope="module")
def foreign(authority):
    """A certificate and key of another authority."""
    return Authority(authority.directory, "another").issue("foreign")


@pytest.fixture(scope="module")
def node(binary, authority):
    node = secure_node(binary, authority, authority.issue("shared"))
    yield node
    assert node.terminate() == 0, "the node ends in order"


def test_stock_clients_work(binary, node, authority):
    done = run(["redis-cli", "-p", str(node.port), "--tls", "--cacert", authority.certificate, "SET", "k", "v"])
    assert done.stdout == "OK\n", f"redis-cli --tls: {done}"
    client = redis.from_url(f"rediss://127.0.0.1:{node.port}", ssl_ca_certs=authority.certificate)
    assert client.get("k") == b"v", "rediss:// works"
    assert serves(node.port, authority, None, ssl.TLSVersion.TLSv1_2), "TLS 1.2 works"
    assert Connection(node.port).ask("DEL", "k").startswith(b"-DENIED"), "a plain client is told why it is refused"
    for words in (["GET", "k"], ["((Get (String k)))"]):
        tool = [binary, "client", "-p", str(node.port)]
        done = run([*tool, "--tls-ca", authority.certificate, *words])
        assert done.returncode == 0 and "v" in done.stdout, f"mneme client: {done}"
        for flags, cause in ((["--tls"], "certificate is not accepted"),
                             (["--tls-ca", authority.certificate, "-h", "localhost"], "mismatch"),
                             (["--timeout", "1s"], "only TLS")):
            done = run([*tool, *flags, *words])
            assert done.returncode != 0 and cause in done.stdout + done.stderr, f"names the cause: {done}"


def test_a_late_reader_gets_every_byte(node, authority):
    """The replies overfill the connection, so the node's writes end in the middle of records."""
    chance = random.Random(1)
    values = [chance.randbytes(size) for size in (1, 16383, 16384, 65537, 300_001, 3_000_000)]
    connection = secure(node.port, authority)
    connection.ask_all([("SET", key, value) for key, value in enumerate(values)])
    keys = [chance.randrange(len(values)) for _ in range(60)]
    connection.send(b"".join(request("GET", key) for key in keys))
    assert serves(node.port, authority), "other clients are served meanwhile"
    assert all(connection.receive() == values[key] for key in keys), "the replies are intact"


def test_broken_handshakes_harm_nobody(node, authority):
    chance = random.Random(2)
    stalled = Connection(node.port)
    stalled.send(b"\x16\x03")
    for _ in range(100):
        with socket.create_connection(("127.0.0.1", node.port)) as garbage:
            garbage.sendall(b"\x16\x03\x01" + struct.pack(">H", chance.randrange(200)) + chance.randbytes(100))
    assert serves(node.port, authority), "the node serves beside a stalled handshake"
    assert 0 < Path(node.log).read_text().count("no connection with") < 20, "some refusals are logged, not all"


def test_files_work_as_people_save_them(binary, node, authority):
    text = Path(authority.certificate).read_text()
    other = Path(Authority(authority.directory, "second").certificate).read_text()
    for content in (text.replace("\n", "\r\n").encode("utf-8-sig"),
                    ("# ours\n  " + text.replace("\n", " \n\n  ")).encode(), (other.strip() + text.strip()).encode()):
        done = run([binary, "client", "-p", str(node.port), "--tls-ca", saved(authority, "as saved", content), "PING"])
        assert "PONG" in done.stdout, f"{content[:50]}: {done}"


def test_a_certificate_is_renewed_without_a_restart(binary, authority):
    own, admin = authority.issue("node"), harness.free_ports(1)[0]
    node = secure_node(binary, authority, own, "--admin", f"127.0.0.1:{admin}")

    def name():
        return secure(node.port, authority).socket.getpeercert()["subject"][0][0][1]

    def install(issued):
        for source, target in zip(issued, own):
            shutil.copy(source, target)

    old = secure(node.port, authority)
    install(authority.issue("expired", validity=EXPIRED))
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "expired on 2020-02-01" in node.output(), 20, "the node names the cause")
    assert name() == "node", "the node keeps its certificate"
    install(authority.issue("renewed"))
    wait_until(lambda: name() == "renewed", 20, "the node notices new files by itself")
    assert old.ask("PING") == b"+PONG\r\n", "connections stay"
    expiry = ssl.cert_time_to_seconds(secure(node.port, authority).socket.getpeercert()["notAfter"])
    assert metric(admin, "mneme_tls_certificate_expiry_timestamp_seconds") == expiry, "/metrics has the expiry"
    assert node.terminate() == 0, "the node ends in order"


def test_a_key_from_a_pipe_is_kept(binary, authority):
    certificate, key = authority.issue("piped")
    os.mkfifo(key + ".pipe")
    node = Node(binary, harness.temporary_directory(), flags=authority.flags((certificate, key + ".pipe")))
    node.start()
    Path(key + ".pipe").write_bytes(Path(key).read_bytes())
    node.wait_ready(connect=lambda: secure(node.port, authority))
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "valid until" in node.output(), 20, "the node reloads without waiting for the pipe")


def test_only_the_needed_chain_counts_for_the_expiry(binary, directory):
    """The node's certificate lasts 29 days. An intermediate authority has issued it."""
    root, middle, other = Authority(directory, "root", 10), Authority(directory, "middle"), Authority(directory, "old")
    own, key = middle.issue("leaf")
    short, long = (root.certify(middle, f"{days} days", ("-days", days)) for days in ("5", "20"))
    expired, crossed = root.certify(middle, "lapsed", EXPIRED), other.certify(root, "crossed", EXPIRED)
    unrelated = other.issue("unrelated", validity=EXPIRED)[0]

    def node_with(chain, authorities):
        files = [saved(root, name, b"".join(Path(one).read_bytes() for one in paths))
                 for name, paths in (("chain", [own, *chain]), ("authorities", authorities))]
        return Node(binary, harness.temporary_directory(), flags=[
            "--tls-cert", files[0], "--tls-key", key, "--tls-ca", files[1], "--admin", f"127.0.0.1:{admin}"])

    admin = harness.free_ports(1)[0]
    for chain, authorities, days, name in (
        ([short], [root.certificate], 5, "middle"),
        ([short, long], [root.certificate], 10, "root"),
        ([expired, unrelated, long, crossed], [expired, unrelated, root.certificate], 10, "root"),
        ([expired, unrelated, short], [other.certificate], 5, "middle"),  # only the clients know the root
    ):
        node = node_with(chain, authorities)
        node.environment = {"MNEME_SECRET": None} if root.certificate not in authorities else {}
        node.started(connect=lambda: secure(node.port, root))
        assert node.alive(), f"an expired certificate that no chain needs prevents the start: {node.output()}"
        left = metric(admin, "mneme_tls_certificate_expiry_timestamp_seconds") - time.time()
        assert round(left / 86400) == days, f"with {chain}, the metric gives {left} s instead of {days} days"
        wait_until(lambda: f"the authority /CN={name} of" in node.output(), 20, "the warning names the authority")
        node.kill()
    done = run(node_with([expired], [root.certificate]).command, 20)
    assert done.returncode == 78 and "expired on 2020-02-01" in done.stderr, f"a needed one is refused: {done}"


def test_wrong_files_are_refused_with_their_cause(binary, authority, foreign):
    certificate, key = authority.issue("good")
    openssl("x509", "-in", certificate, "-outform", "DER", "-out", certificate + ".der")
    openssl("pkey", "-in", key, "-aes128", "-passout", "pass:word", "-out", key + ".locked")
    text = Path(certificate).read_bytes()
    data = os.path.join(authority.directory, "never")
    for issued, cause in (
        (authority.issue("expired", validity=EXPIRED), "expired on"),
        (authority.issue("early", validity=("-startdate", "20990101000000Z", "-days", "40000")), "only from"),
        (authority.issue("elsewhere", hosts="DNS:elsewhere.invalid"), "lacks 127.0.0.1"),
        (authority.issue("server", usage="serverAuth"), "clientAuth"),
        (foreign, "not vouched for"),
        ((certificate, foreign[1]), "does not belong"),
        ((key, certificate), "BEGIN CERTIFICATE"),
        ((certificate + ".der", key), "DER"),
        ((certificate, key + ".locked"), "passphrase"),
        ((saved(authority, "cut", text + text[:200]), key), "cut off"),
        ((certificate + ".missing", key), ".missing"),
    ):
        done = run([binary, "node", "--data", data, "--advertise", f"127.0.0.1:{harness.free_ports(1)[0]}",
                    "--tls-client-certs", *authority.flags(issued)], 20)
        assert done.returncode == 78 and cause in done.stderr and done.stderr.count("\n") == 1, f"{cause}: {done}"
        assert not os.path.exists(data), "nothing has changed"


def a_client_of_sentinel_works(cluster, authority, own):
    tls = {"ssl": True, "ssl_ca_certs": authority.certificate, "ssl_certfile": own[0], "ssl_keyfile": own[1]}
    sentinel = redis.sentinel.Sentinel([("127.0.0.1", node.port) for node in cluster.nodes], sentinel_kwargs=tls, **tls)
    assert sentinel.master_for("mymaster").get(1) == b"1", "a client of Sentinel works with TLS"


def test_a_cluster_turns_tls_on_while_it_serves(binary, start_cluster, authority, foreign):
    own = authority.issue("member")
    cluster = start_cluster()
    count = 0
    for mode in ("allow", "prefer", "require"):
        for node in cluster.nodes:
            assert node.terminate() == 0, "a node ends in order"
            if mode == "allow":
                node.command += [*authority.flags(own), "--tls-client-certs"]
            node.environment = {"MNEME_TLS_MODE": mode}
            node.started(30, lambda: secure(node.port, authority, own))
            count += 1
            wait_until(lambda: secure(node.port, authority, own).ask("SET", count, 1) == b"+OK\r\n", 30, "it writes")
    port = cluster.nodes[0].port
    assert secure(port, authority, own).ask("DBSIZE") == b":9\r\n", "all writes are there"
    a_client_of_sentinel_works(cluster, authority, own)
    for stranger in (None, foreign, authority.issue("expired", validity=EXPIRED)):
        assert not serves(port, authority, stranger), f"a client with the certificate {stranger} is refused"
    done = run([binary, "cluster", "init", "--node", f"127.0.0.1:{port}", *authority.flags(own)])
    assert "3 nodes" in done.stdout, f"mneme cluster: {done}"
    done = run([binary, "cluster", "init", "--node", f"127.0.0.1:{port}", "--tls-ca", authority.certificate])
    assert done.returncode == 69 and "certificate required" in done.stderr, f"init does not wait in vain: {done}"
    plain = Node(binary, harness.temporary_directory(), join=f"127.0.0.1:{port}")
    plain.start()
    wait_until(lambda: "accepts only TLS" in plain.output(), 20, "a node without TLS learns why it cannot join")
