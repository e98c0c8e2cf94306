"""Compares users with those of redis-server, and tests them on real nodes: tools, logs, restarts and a lock-out."""
import hashlib
import itertools
import pathlib
import random
import re
import shlex

import pytest

import harness

# Calls whose keys depend on options. All other commands get the words 1, 2, 3... as their arguments.
CALLS = """set 1 v get; bitfield 1 get u8 0; bitfield 1 set u8 0 1; sort 1 store 2; sort_ro 1;
    pfmerge 1 2; xread streams 1 0;
    xreadgroup group g c streams 1 0; bitop or 1 2; mset 1 v 2 v; blpop 1 2 0; eval s 2 1 2; evalsha s 1 1;
    eval_ro s 1 1; evalsha_ro s 1 1; zdiffstore 1 1 2; zinterstore 1 1 2; zunionstore 1 1 2; blmpop 0 1 1 left;
    bzmpop 0 1 1 min; psubscribe 1*; subscribe 1 2"""
# One connection sends these to both servers.
DIALOGUE = """acl setuser u reset x; acl setuser u +x; acl setuser u +@x; acl setuser u +config|x; acl setuser u +get|;
    acl setuser u +config|get|x; acl setuser u -select|1; acl setuser u <x; acl setuser u '#x'; acl setuser u ~* ~a;
    acl setuser u &* &a; acl setuser u (+get; acl setuser u (on); acl setuser u %X~a; acl setuser 'a b'; acl cat x;
    acl deluser default; acl genpass 0; acl genpass 9223372036854775807; acl log -9223372036854775808; acl log 1 2;
    acl dryrun x get a; acl dryrun u x; acl dryrun u get; acl getuser x; client kill user x;
    acl deluser u; acl setuser u on >p +@all -debug -monitor -config|rewrite; acl deluser u;
    acl setuser u on >p +@all -time %R~a %W~b &c (+get ~d); acl getuser u; auth u p; acl whoami; get d; del a;
    sort a by *; sort a get *; sort a by x; publish d m; multi; time; exec;
    eval "redis.call('time')" 0; eval "redis.call('get', 'b')" 0; eval "redis.call('publish', 'd', 'm')" 0;
    eval "redis.call('sort', 'a', 'by', '*')" 0;
    eval "return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('get', 'b')}" 0; acl deluser u"""

pytestmark = pytest.mark.usefixtures("small_segments")


def commands_in(text):
    return [shlex.split(command) for command in text.split(";")]


def texts(connection, *words):
    return {text.decode() for text in connection.call(*words)}


def shared_calls(ours, names):
    calls = commands_in(CALLS)
    for name in sorted(names - {"pfmerge"}):  # Redis does not check the key of a PFMERGE without sources
        info = ours.call("COMMAND", "INFO", name)[0]
        if info[9] or (b"movablekeys" in info[2] and any(call[0] == name for call in calls)):
            continue
        arity = abs(info[1]) + name.startswith("command|getkeys")  # Redis 7.0 wants a further word
        calls.append([*name.split("|"), *range(1, 9)][:arity])
    return calls


def rule_sets(categories):
    for first, second in itertools.product(["&", "%R~", "%W~", "~"], repeat=2):
        yield ["+@all", first + "1", second + "[2-9]"]
    chance = random.Random(1)
    names = [f"@{category}" for category in categories] + ["@all", "get", "config", "client|id", "xgroup|create"]
    rules = [sign + name for name in names for sign in "+-"]
    for _ in range(20):
        yield [*chance.sample(rules, 8), "+select|1", "~[12]", "&1*", "(%R~*", *chance.sample(rules, 4), "&2)"]


def cluster_with_app(start_cluster):
    cluster = start_cluster()
    cluster.nodes[0].connect().pipeline([["CONFIG", "SET", "slowlog-log-slower-than", 0],
                                         "ACL SETUSER app on >plain-app ~app:* +@all -@dangerous".split()])
    return cluster


@pytest.fixture(scope="module")
def cluster(start_cluster):
    return cluster_with_app(start_cluster)


def test_rules_mean_the_same_as_in_redis(cluster, start_redis):
    ours, theirs = cluster.nodes[0].connect(), start_redis()
    if b"redis_version:7.0." not in theirs.ask("INFO", "server"):
        pytest.skip("versions of redis-server other than 7.0 have other replies")

    def compare(commands):
        replies = zip(commands, ours.ask_all(commands), theirs.ask_all(commands))
        different = [reply for reply in replies if reply[1] != reply[2]]
        assert not different, f"after {commands[0]}, Mneme and Redis differ: {different}"

    names = texts(ours, "COMMAND", "LIST") & texts(theirs, "COMMAND", "LIST")
    names.remove("wait")  # later versions count it as @blocking
    categories = sorted(texts(theirs, "ACL", "CAT"))
    for category in categories:
        different = (texts(ours, "ACL", "CAT", category) ^ texts(theirs, "ACL", "CAT", category)) & names
        assert not different, f"@{category} differs in {different}"
    calls = shared_calls(ours, names)
    assert len(calls) > 250, "most commands are compared"
    for rules in rule_sets(categories):
        compare([["ACL", "SETUSER", "u", "reset", *rules]] + [["ACL", "DRYRUN", "u", *call] for call in calls])
    compare(commands_in(DIALOGUE))
    print(f"{len(names)} commands have the categories of Redis, and {len(calls)} calls need the same permissions")


def as_app(cluster, *words):
    done = harness.run([cluster.binary, "client", "--port", str(cluster.ports[2]), "--user", "app", "-a", "plain-app",
                        *words])
    return done.stdout + done.stderr


def test_the_client_has_the_permissions_of_its_user(cluster):
    assert as_app(cluster, "SET", "app:1", "v") == "OK\n", "the client library logs in as a user"
    assert "NOPERM" in as_app(cluster, "SET", "other", "v"), "and has that user's permissions"
    replies = as_app(cluster, "((Get (String app:1)) (Get (String other)))")
    assert re.search(r"Got .*Error .NOPERM", replies, re.S), f"so do S-expressions: {replies}"


def test_the_rules_of_the_manual_hide_the_names_of_keys(cluster):
    """No command shows the name of a key, even to a user who may read all keys."""
    node = cluster.nodes[0]
    admin = node.connect()
    manual = (pathlib.Path(__file__).parents[2] / "docs/store/SECURITY.md").read_text()
    rules = re.search(r"ACL SETUSER blind (.*)", manual)[1].split()
    admin.ask_all([["ACL", "SETUSER", "blind", "on", "nopass", "~*", "&*", "+@all", *rules], ["SET", "hidden name", 1]])
    slot = admin.call("CLUSTER", "KEYSLOT", "hidden name")
    arguments = [[], ["*"], [0], [-1], ["", ""], [slot, 9]]

    def showing(*login):
        found = set()
        for name in texts(admin, "COMMAND", "LIST"):
            if re.match(r"flush|quit|reset|multi|auth|hello|client\|(reply|kill)|b[lrz]|wait|.*subscribe|"
                        r"monitor|.*\|(reset|flush)|acl\|(set|del)|swapdb|select|"
                        r"mneme\.(import|rebalance|restore)", name):
                continue  # they would change the connection or the cluster, or wait
            connection = node.connect(20)
            if b"hidden name" in b"".join(connection.ask_all([login, *([*name.split("|"), *rest]
                                                                       for rest in arguments)])):
                found.add(name)
            connection.close()
        return found

    shown = showing("PING")
    assert {"keys", "scan", "range", "cluster|getkeysinslot"} <= shown, f"the search finds only {shown}"
    shown = showing("AUTH", "blind", "any")
    assert not shown, f"{shown} show the names of keys"


def test_refused_logins_are_counted_and_no_password_shows(cluster):
    node = cluster.nodes[0]
    admin = node.connect()
    for words in ["SET", "app:1", "v"], ["SET", "other", "v"], ["((Get (String app:1)) (Get (String other)))"]:
        as_app(cluster, *words)
    node.connect(20).ask_all([["AUTH", "x\n\x1b[2Jforged", "plain-guess"]] * 100)
    assert b"acl_access_denied_auth:100\r\n" in admin.ask("INFO", "stats"), "refused logins are counted"
    lines = [line for line in node.whole_output().splitlines() if "forged" in line]
    assert 0 < len(lines) <= 10 and all(r"'x\n\x1b[2Jforged'" in line for line in lines), f"few are logged: {lines}"

    shown = b"".join(admin.ask_all([["MNEME.MAP"], ["MNEME.STATUS"], ["INFO", "all"],
                                    ["SLOWLOG", "GET", -1], ["ACL", "LOG"]]))
    for secret in b"plain-", hashlib.sha256(b"plain-app").hexdigest().encode():
        assert secret not in shown + node.output().encode(), f"{secret} is not shown"
    for path in pathlib.Path(cluster.directory).rglob("*"):
        assert path.is_dir() or b"plain-" not in beginning_of(path), f"{path} has no plain password"


def beginning_of(path):
    """Segments of the log are mostly unused space, and temporary files may be gone."""
    try:
        with path.open("rb") as file:
            return file.read(4 << 20)
    except FileNotFoundError:
        return b""


def restarted(node, *flags):
    node.kill()
    node.command += flags
    return node.listening(30).connect(20)


def test_an_operator_who_is_locked_out_can_repair_the_default_user(start_cluster):
    cluster = cluster_with_app(start_cluster)
    admin = cluster.nodes[0].connect()
    assert admin.ask("ACL", "SETUSER", "default", "off", "-@all") == b"+OK\r\n", "the operator is locked out"
    locked = restarted(cluster.nodes[0], "--requirepass", "own")
    assert locked.ask("AUTH", "own").startswith(b"-"), "a node's password does not enable the default user"
    assert locked.ask("AUTH", "app", "plain-app") == b"+OK\r\n", "users outlast a restart"
    unlocked = restarted(cluster.nodes[0], "--unlock-default")
    assert unlocked.ask("ACL", "LIST").startswith(b"-NOAUTH"), "an unlocked node still needs its own password"
    unlocked.ask("AUTH", "own")
    harness.wait_until(lambda: unlocked.ask("ACL", "SETUSER", "default", "on", "resetpass", ">new", "+@all")
                       == b"+OK\r\n", 30, "the operator repairs the user")
    other = cluster.nodes[1].connect(20)
    harness.wait_until(lambda: other.ask("AUTH", "new") == b"+OK\r\n", 30, "the repair reaches other nodes")
    assert other.ask("AUTH", "own").startswith(b"-WRONGPASS"), "the password of the unlocked node is replaced"
