"""Tests real nodes and their tools with passwords, secrets, sizes and lists as people save and type them, and with text
that has line breaks and terminal escapes.
"""

import json
import os
import re
import socket
import subprocess
import threading

import pytest

import harness
from harness import Node

HOSTILE = "x\n::error::y\x1b[2J\u009b"
SECRETS = ["0a1b2c3d" * 8, "4e5f6a7b" * 8]
COMMENT = "# do not edit: this file is managed by Ansible\n"


def saved(content):
    path = harness.temporary_directory() + "/file"
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())
    return path


def listening(binary, *flags, environment=None):
    node = Node(binary, harness.temporary_directory(), flags=flags, environment=environment or {})
    return node.listening()


def accepts(node, password):
    return node.connect().ask("AUTH", password) == b"+OK\r\n"


def refused(binary, flags, code, sentence):
    done = harness.run([binary, "node", "--data", harness.temporary_directory(), "--listen", "127.0.0.1:0", *flags], 20)
    assert done.returncode == code and sentence in done.stderr, f"{flags} is refused with '{sentence}': {done}"


def require_safe(what, text):
    lines = text.split("\n")
    assert all(line.isprintable() and not line.lstrip().startswith("::") for line in lines), f"{what} prints {text!r}"


@pytest.mark.parametrize("content", [b"pw\r\n", b"\xef\xbb\xbfpw", b"\n# of clients\npw\n"],
                         ids=["CRLF", "BOM", "comment"])
def test_a_password_file_works_as_people_save_it(binary, content):
    assert accepts(listening(binary, "--password-file", saved(content)), "pw"), "the password is pw"


def test_a_pipe_need_not_end_after_the_password(binary, directory):
    pipe = directory + "/pipe"
    os.mkfifo(pipe)
    with open(pipe, "r+b", buffering=0) as writer:
        writer.write(b"pw\r\n")
        node = listening(binary, "--password-file", pipe)
    assert accepts(node, "pw"), "the password is pw"


UNCLEAR_PASSWORD_FILES = {"only comments": COMMENT, "looks like a comment": "#write it here\n",
                          "several lines": "Password of the shop\npw\n", "UTF-16": "pw\r\n".encode("utf-16")}


@pytest.mark.parametrize("sentence", UNCLEAR_PASSWORD_FILES)
def test_an_unclear_password_file_is_refused(binary, sentence):
    refused(binary, ["--password-file", saved(UNCLEAR_PASSWORD_FILES[sentence])], 2, sentence)


@pytest.mark.parametrize("flag, code", [("--password-file", 2), ("--secret-file", 78)])
def test_a_directory_and_an_endless_file_are_refused(binary, directory, flag, code):
    refused(binary, [flag, directory], code, "it is a directory")
    refused(binary, [flag, "/dev/zero"], code, "larger than 1 MiB")


@pytest.mark.parametrize("of_node", ["pw", "pw\n"], ids=["plain", "with a line break"])
def test_tools_send_a_password_exactly_and_name_its_invisible_part(binary, of_node):
    node = listening(binary, environment={"MNEME_REQUIREPASS": of_node})
    assert ("ends with a line break" in node.output()) == (of_node != "pw"), f"the warning: {node.output()}"
    port = str(node.port)
    for command in (["cluster", "init", "--node", f"127.0.0.1:{port}", "--wait", "20s"],
                    ["client", "-p", port, "GET", "a"], ["client", "-p", port, "((Get (String a)))"],
                    ["bench", "-p", port, "--requests", "10", "--clients", "2"]):
        done = harness.run([binary, *command], env=harness.surroundings({"MNEME_PASSWORD": of_node}))
        assert done.returncode == 0, f"{command} with the password {of_node!r}: {done}"
        done = harness.run([binary, *command], env=harness.surroundings({"MNEME_PASSWORD": "pw\r"}))
        assert done.returncode != 0 and "ends with a line break" in done.stderr, f"{command} says why: {done}"
    done = harness.run([binary, "client", "-p", port, "-a", "other", "--timeout", "10m", "GET", "a"])
    assert done.returncode == 69 and "WRONGPASS" in done.stderr, f"a wrong password is reported at once: {done}"


def test_a_title_in_a_secret_file_is_refused(binary):
    title = "Secret of the Mneme cluster in production\n"
    for content, line in (title + SECRETS[0], 1), (f"{SECRETS[0]}\n\n{title}", 3), (title, 1):
        refused(binary, ["--secret-file", saved(content)], 78, f"has text in line {line}, but a secret has no blanks")


def test_nodes_that_share_only_a_comment_refuse_each_other(binary, directory):
    ports = harness.free_ports(2)
    members = f"1=127.0.0.1:{ports[0]},2=127.0.0.1:{ports[1]}"
    nodes = [Node(binary, directory, n + 1, ports[n], members, flags=["--secret-file", saved(COMMENT + SECRETS[n])])
             for n in range(2)]
    for node in nodes:
        node.start()
    harness.wait_until(lambda: any("another cluster secret" in node.output() for node in nodes), 20,
                       "nodes that share only a comment refuse each other")


def test_a_secret_is_appended_as_a_line_of_its_own(binary):
    path = saved(SECRETS[0])
    with open(path, "ab") as file:
        subprocess.run([binary, "cluster", "secret"], stdout=file, timeout=20)
    with open(path) as file:
        assert [len(line) for line in file] == [65, 65], "`cluster secret >> FILE` begins a new line"
    with open(saved(SECRETS[0].encode("utf-16")), "ab") as file:
        done = subprocess.run([binary, "cluster", "secret"], stdout=file, stderr=subprocess.PIPE, timeout=20)
    assert done.returncode == 2 and b"UTF-16" in done.stderr, f"no secret is appended to UTF-16: {done}"


def test_one_cluster_may_be_written_in_three_ways(binary, directory):
    ports = harness.free_ports(4)
    members = [f"{n + 1}=127.0.0.1:{ports[n]}" for n in range(3)]
    ways = (["--config", saved(f"cluster = {json.dumps(members)}\r\n".encode("utf-8-sig")),
             "--secret-file", saved(COMMENT + SECRETS[0] + " # new\r\n")],
            ["--cluster", ", ".join(members), "--secret-file", saved("\ufeff" + SECRETS[0])],
            ["--cluster", *", ".join(members).split()])
    nodes = [Node(binary, directory, n + 1, ports[n], flags=["--shards", "1", *ways[n]]) for n in range(3)]
    nodes.append(Node(binary, directory, 4, ports[3], join=f" 127.0.0.1:{ports[0]}, 127.0.0.1:{ports[1]}\r"))
    for node in nodes:
        node.environment = {"MNEME_SECRET": f"{COMMENT}  {SECRETS[0]}\r"}
        node.start()
    for node in nodes:
        node.wait_ready(60)

    def all_are_up(node):
        known = json.loads(node.connect().call("MNEME.MAP"))["nodes"]
        return [each["state"] for each in known] == ["up"] * len(nodes)

    harness.wait_until(lambda: all(map(all_are_up, nodes)), 60, "node 4 is no longer joining")
    for command in (["cluster", "drain", "n04", "--dry-run", "--node", f"127.0.0.1:{ports[3]}\r"],
                    ["bench", "--nodes", f"127.0.0.1:{ports[0]}, 127.0.0.1:{ports[1]}", "--requests", "10"]):
        done = harness.run([binary, *command])
        assert done.returncode == 0, f"{command} succeeds: {done}"


def test_sizes_are_read_as_people_type_them(binary):
    for flags, environment, expected in (
            (["--max-memory", "0300"], {}, 300 << 20),
            (["--max-memory", "512mb", "--segment", "1M", "--checkpoint", "16Mi"], {}, 512 << 20),
            (["--config", saved('max-memory = "0.5 GiB"\nsplit-bytes = "1G"')], {}, 512 << 20),
            (["--log-probes", "election_won, election_lost"], {"MNEME_MAX_MEMORY": "2G\r"}, 2_000_000_000)):
        node = listening(binary, *flags, environment=environment)
        node.wait_ready()
        assert node.info("memory")["maxmemory"] == str(expected), f"{flags} {environment} is {expected} bytes"
        node.kill()


def test_an_implausible_size_or_time_is_refused(binary):
    refused(binary, ["--max-memory", "536870912"], 2, "is 512 TiB")
    for flag in ("--segment", "--checkpoint"):
        refused(binary, [flag, "67108864"], 2, "a number without a unit counts MiB")
    refused(binary, ["--split-bytes", "64"], 2, "a number without a unit counts bytes")
    refused(binary, ["--lease", "01001"], 2, "--lease 1001 is longer")


def test_line_breaks_and_escapes_of_a_node_are_printed_safely(binary):
    directory = harness.temporary_directory() + "/" + HOSTILE
    os.mkdir(directory)
    node = Node(binary, directory).started()
    require_safe("the node", node.output())

    def client(*words):
        done = subprocess.run([binary, "client", "-p", str(node.port), *words], capture_output=True, timeout=30)
        return (done.stdout + done.stderr).decode()

    client("MSET", HOSTILE, HOSTILE, "::error::z", "two\r\nlines\tand ä")
    for words in (["KEYS", "*"], ["MGET", HOSTILE], [HOSTILE], [f'((Get (String "{HOSTILE}")))']):
        require_safe(f"client {words}", client(*words))
    assert client("--raw", "MGET", HOSTILE) == HOSTILE + "\n", "--raw prints the exact bytes"
    assert client("GET", HOSTILE) == HOSTILE + "\n", "a script gets a single value exactly"
    assert client("GET", "::error::z") == "two\r\nlines\tand ä\n", "a document is printed as it is"
    client("SET", "list", "[1,2]")
    assert client("GET", "list") == "[1,2]\n", "an argument in brackets stays one argument"
    done = harness.run([binary, "bench", "-p", str(node.port), "--requests", "2", "--size", "1kb", "--keys", "010",
                        "--clients", "1", "--json"])
    assert [json.loads(done.stdout)[key] for key in ("size", "keys")] == [1024, 10], f"bench reads sizes: {done}"
    node.kill()
    require_safe("inspect", harness.run([binary, "inspect", "wal", node.data + "/wal"]).stdout)


def answered_with(binary, reply, *command):
    """Runs a tool against a server that gives one reply to everything. `command` ends with the flag of the address."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(20)

        def serve():
            with server.accept()[0] as connection:
                while connection.recv(65536):
                    connection.sendall(reply)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        done = harness.run([binary, *command, f"127.0.0.1:{server.getsockname()[1]}"], errors="surrogateescape")
        thread.join(20)
    assert done.returncode >= 0, f"{command} does not crash: {done}"
    require_safe(command, done.stdout + done.stderr)
    return done.stdout + done.stderr


def test_line_breaks_and_escapes_of_other_servers_are_printed_safely(binary):
    def bulk(text):
        return b"$%d\r\n%s\r\n" % (len(text.encode()), text.encode())

    status = {"map_version": 0, "ready": False, "address": HOSTILE, "founders": [
        {"node": 1, "heard": False, "address": "x" * 68 + " ::error::y" * 20}]}
    assert "error::y" in answered_with(binary, bulk(json.dumps(status)), "cluster", "status", "--node"), "the address"
    deep = '{"map_version": 0, "ready": false, "a": ' + "[" * 500_000 + "]" * 500_000 + ', "b": 0, "c": 0}'
    assert "not a Mneme node" in answered_with(binary, bulk(deep), "cluster", "status", "--node"), "deep JSON"
    answered_with(binary, b"*1\r\n" + bulk(HOSTILE), "cluster", "rebalance", "--dry-run", "--node")
    for flags in ([], ["--json"]):
        answered_with(binary, b"-\x1b[2J\xff no\r\n", "bench", "--requests", "2", "--clients", "1", *flags, "--nodes")


def test_a_redis_conf_is_translated_and_its_other_settings_are_named(binary):
    tls, local = "bind ::*\ntls-port 1\ntls-cert-file c\n", "--listen 127.0.0.1:6379"
    secure = "--listen '[::]:1' --tls-cert c"
    for text, options, omitted in (
            (tls + "port 0", secure + " --tls-client-certs", ""),
            (tls + "port 0\ntls-auth-clients Yes", secure + " --tls-client-certs", ""),
            (tls + "tls-auth-clients no", secure, "port 6379"),
            (tls + "port 0\ntls-auth-clients optional", secure, "tls-auth-clients"),
            ("port 0\nunixsocket '/a b'\nunixsocketperm 0770", "--unixsocket '/a b' --unixsocketperm 770", "port 0"),
            ("bind 10.0.0.1\nbind -127.0.0.1 ::1", local, "bind 10.0.0.1 ::1"),
            ("include other.conf\nrename-command CONFIG s3cret", local, "the default of bind, include, rename-command"),
            ("bind 127.0.0.1\ntls-cert-file c\nunixsocketperm 755\nHZ 5", local, "unixsocketperm, hz, tls-cert-file"),
            ('bind 127.0.0.1\nmasterauth s3cret\ns3cret\ndir "\\x41"', local, "dir, line 3, masterauth")):
        done = harness.run([binary, "node", "--config", saved(text)])
        listed = re.sub(r" \(.*?\)|; see .*", "", done.stderr.partition("not carried over: ")[2].strip())
        assert (done.returncode == 2 and f"`{options}`" in done.stderr and listed == omitted
                and "s3cret" not in done.stderr), f"{text!r}: {done.stderr}"
