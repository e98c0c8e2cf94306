"""Tests the first steps of someone who knows Redis: the help, the usual mistakes, and how all tools reach a node."""
import gzip
import json
import sys
from pathlib import Path

import pytest

import harness
from harness import Node

sys.path.append(str(Path(__file__).resolve().parents[2] / "script"))

import manuals  # noqa: E402

USAGE, UNAVAILABLE = 2, 69
PASSWORD = "[open,sesame]"  # CLI11 could take it for a list
FOUND, JOIN = "mneme node --id N --cluster", "mneme node --join"
# Each of these ends before it connects or listens. ADDRESS and PORT become those of Tools.nobody.
MISTAKES = {
    "help": "write --help; see 'mneme --help'",
    "help node": "see 'mneme node --help'",
    "cluster help": "write --help; see 'mneme cluster --help'",
    "version": "write --version",
    "-v": "write --version",
    "init": "write 'cluster init'",
    "add": "write 'corpus add' or 'cluster add'",
    "server": "`mneme node` runs a server",
    "--port PORT": "`mneme node` runs a server",
    "redis.conf": "mneme node --config FILE",
    "PING": "`mneme client` sends a command",
    "-h 127.0.0.1 -p PORT get k": "`mneme client` sends a command",
    "benchmark": "write 'bench'",
    "node --port PORT": "unknown option '--port'; write --listen HOST:PORT",
    "node --port=PORT": "write --listen HOST:PORT",
    "node --bind 127.0.0.1": "write --listen HOST:PORT",
    "node -h 127.0.0.1": "write --listen HOST:PORT",
    "node --dir d": "write --data",
    "node redis.conf": "write --config",
    "node --maxmemory 1gb": "write --max-memory",
    "node --appendonly yes": "every write is durable",
    "node --daemonize yes": "stays in the foreground",
    "node --replicaof 127.0.0.1 PORT": JOIN,
    "node --cluster-enabled yes": FOUND,
    "node --lisen x": "the nearest is '--listen'",
    "cluster create ADDRESS ADDRESS": FOUND,
    "cluster init ADDRESS ADDRESS": FOUND,
    "cluster init --shards 3": FOUND,
    "cluster add-node ADDRESS ADDRESS": JOIN,
    "cluster add": JOIN,
    "cluster add n4": JOIN,
    "cluster add ADDRESS": JOIN,
    "cluster NODES": "write 'status'",
    "cluster forget 3": "write 'remove'",
    "status ADDRESS": "write --node in front",
    "status -p PORT": "write --node HOST:PORT",
    "status -h 127.0.0.1": "-h prints the help, and takes no value; write --node HOST:PORT",
    "backup -h 127.0.0.1 -p PORT folder": "write --node HOST:PORT",
    "cluster status --cacert ca.crt": "write --tls-ca",
    "import -h 127.0.0.1": "the source is redis://HOST:PORT",
    "client": "use redis-cli",
    "client -n 2 GET k": "use redis-cli",
    "client -u redis://me:hidden@ADDRESS PING": "write --node HOST:PORT",
    "client ZCOUNT z -inf +inf": "write -- in front of the command",
    "bench -c 5": "write --clients",
    "bench -P 16": "write --pipeline",
}


class Tools:
    """Runs `mneme` in a folder of its own, beside a node with a password."""

    def __init__(self, binary):
        self.binary = binary
        self.folder = Path(harness.temporary_directory())
        (self.folder / "password").write_text(PASSWORD + "\n")
        (self.folder / "wrong").write_text("other\n")
        self.node = Node(binary, str(self.folder), flags=["--password-file", str(self.folder / "password")])
        self.node.listening()
        self.nobody = f"127.0.0.1:{harness.free_ports(1)[0]}"  # reserved, so nobody listens there

    def run(self, line, **variables):
        line = line.replace("ADDRESS", self.nobody).replace("PORT", self.nobody.partition(":")[2])
        variables = {"MNEME_NODE": self.node.address, "MNEME_LISTEN": self.nobody, **variables}
        return harness.run(["mneme", *line.split()], executable=self.binary, cwd=self.folder,
                           env=harness.surroundings(variables))

    def expect(self, code, text, line, **variables):
        done = self.run(line, **variables)
        assert done.returncode == code and text in done.stdout + done.stderr, f"{line} says '{text}': {done}"
        return done


@pytest.fixture(scope="module")
def tools(binary):
    tools = Tools(binary)
    tools.expect(0, "is ready", "cluster init --password-file password")
    return tools


def test_help_and_manual_have_two_groups_of_commands(tools):
    simulator, store = tools.run("--help").stdout.split("\n\n")[1:3]
    assert simulator.startswith("Commands of the simulator:\n  test ") and "\n  node " not in simulator, simulator
    assert store.startswith("Commands of the store:\n  node ") and "\n  status " in store, store
    for line, text in (("-h", "Usage"), ("status -h", "Usage"), ("-h cluster status", "Usage"),
                       ("cluster init --help", "mneme node --id 1"), ("cluster add --help", "--join")):
        tools.expect(0, text, line)
    manuals.main(tools.binary, "1.0", str(tools.folder))
    page = gzip.decompress((tools.folder / "man/man1/mneme.1.gz").read_bytes()).decode()
    assert page.index("mneme\\-sim") < page.index("COMMANDS OF THE STORE") < page.index("mneme\\-status"), page


@pytest.mark.parametrize("line", MISTAKES)
def test_a_mistake_gets_a_hint_of_one_line(tools, line):
    done = tools.expect(USAGE, MISTAKES[line], line)
    assert not done.stdout and done.stderr.count("\n") == 1 and "hidden" not in done.stderr, f"one line: {done}"


def test_a_single_number_for_seeds_gets_a_hint(tools):
    seeds = "sim calm --set duration=1s operations=40 --json "
    done = tools.expect(0, "for 20 seeds, write --seeds 1..20", seeds + "--seeds 20")
    assert json.loads(done.stdout)["seeds"] == 1, f"one seed has run: {done}"
    for exact in "--seed 20", "--seeds 20..20":
        assert not tools.expect(0, '"passed"', seeds + exact).stderr, f"{exact} gets no hint"


def test_all_tools_reach_the_node(tools):
    flags = f"--node {tools.node.address} --password-file password"
    tools.expect(0, "OK", f"client {flags} SET k v")
    for line in ("status", "cluster status", "cluster reshard --shards 2 --dry-run", "client GET k",
                 "client ()", "backup saved", "restore saved --replace", "export --for redis-7.0 a.rdb",
                 "import a.rdb --replace", "bench --requests 10 --clients 1 --keys 1"):
        tools.expect(0, "", f"{line} {flags}", MNEME_NODE=tools.nobody, MNEME_PASSWORD="other")
        tools.expect(0, "", line, MNEME_PASSWORD_FILE="password")
    short, long = (json.loads(tools.run(f"{line} --json {flags}").stdout) for line in ("status", "cluster status"))
    assert short.keys() == long.keys() and short["cluster"] == long["cluster"], f"{short} is {long}"
    tools.expect(0, "0", f"client {flags} -- ZCOUNT z -inf +inf")


def test_flags_come_before_variables(tools):
    (tools.folder / "tool.toml").write_text('password-file = "password"\n')
    for line, variables in (
            (f"client -p {tools.node.port} PING", {"MNEME_NODE": tools.nobody, "MNEME_PASSWORD_FILE": "password"}),
            (f"client -a {PASSWORD} PING", {"MNEME_PASSWORD_FILE": "wrong"}),
            ("client PING", {"MNEME_PASSWORD": PASSWORD, "MNEME_PASSWORD_FILE": "absent"}),
            ("client --config tool.toml PING", {}),
            ("cluster status --config tool.toml", {}),
            ("status --config tool.toml", {})):
        assert not tools.expect(0, "", line, **variables).stderr, f"{line} with {variables} has no warning"
    tools.expect(UNAVAILABLE, "NOAUTH", "status")
    tools.expect(1, "Give --password-file", "client PING")
    tools.expect(UNAVAILABLE, "WRONGPASS", "status --password-file wrong", MNEME_PASSWORD=PASSWORD)
    tools.expect(USAGE, "give only one", "status --password-file password --password x")
    tools.expect(USAGE, "absent", "status --password-file absent")
    tools.expect(0, "going on without a password", "cluster secret", MNEME_PASSWORD_FILE="absent")
    tools.expect(USAGE, "MNEME_NODE: ", "client PING", MNEME_NODE=f"redis://{tools.nobody}")


def test_init_and_add_explain_how_to_start_nodes(tools):
    login = {"MNEME_PASSWORD_FILE": "password"}
    tools.expect(UNAVAILABLE, FOUND, f"cluster init --wait 200ms --node {tools.nobody}")
    tools.expect(0, JOIN, "cluster init", **login)
    tools.expect(USAGE, JOIN, "cluster add 2 n4", **login)
    tools.expect(USAGE, JOIN, "cluster add ADDRESS ADDRESS", **login)
    tools.expect(USAGE, "by its number", "cluster remove ADDRESS", **login)
