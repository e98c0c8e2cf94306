"""Tests that import and restore carry the restrictions of the user `default`, and never loosen it or lock all out."""
import pytest

import harness
from harness import Node, wait_until
from support.redis_servers import Redis

ADMIN = "admin on >boss ~* &* +@all"
# The source's users, the rules of the cluster's `default`, the exit code, and who can then read, write and flush.
CASES = {
    "switched off": ([ADMIN, "default off"], "", 0, {}),
    "password of the source": (["default >old"], "", 0, {"old": "read write flush"}),
    "two passwords": (["default >old"], ">new", 0, {"new": "read write flush"}),
    "restricted in the cluster": ([], ">new -flushall", 0, {"new": "read write"}),
    "restricted in the source": (["default >old -flushall"], ">new", 0, {"new": "read write"}),
    "read-only": ([ADMIN, "default -@all +@read"], "", 0, {"": "read"}),
    "restricted in both": ([ADMIN, "default -set"], "-flushall", 1, {"": "read write"}),
    "no administrator": (["worker on >w ~* +@all -acl|setuser", "default off"], "", 1, {"": "read write flush"}),
}
PROBES = {"read": ["GET", "key"], "write": ["SET", "key", "v"], "flush": ["FLUSHALL"]}

pytestmark = pytest.mark.usefixtures("server", "small_segments")


def abilities(node):
    found = {}
    for password in "", "old", "new":
        connection = node.connect(20)
        if password and connection.ask("AUTH", password) != b"+OK\r\n":
            continue
        if allowed := [name for name, words in PROBES.items() if not connection.ask(*words).startswith(b"-")]:
            found[password] = " ".join(allowed)
    return found


def set_users(connection, users):
    for user in users:
        assert connection.ask("ACL", "SETUSER", *user.split()) == b"+OK\r\n", f"the rules {user} are taken"


def login_for(users):
    if ADMIN in users:
        return "admin", "boss"
    return ("worker", "w") if any("worker" in user for user in users) else ("default", "old" if users else "")


def saved_in_backup(binary, users):
    folder = harness.temporary_directory()
    node = Node(binary, folder).started()
    connection = node.connect(20)
    connection.ask("SET", "key", "v")
    set_users(connection, users)
    user, password = login_for(users)
    login = ["--user", user, "--password", password] if password else []
    done = harness.run([binary, "backup", f"{folder}/backup", "--node", node.address, *login])
    assert done.returncode == 0, f"the backup succeeds: {done}"
    return ["restore", f"{folder}/backup"]


def served_by_redis(_binary, users):
    redis = Redis()
    redis.call("SET", "key", "v")
    set_users(redis, users)
    user, password = login_for(users)
    return ["import", f"redis://{f'{user}:{password}@' if password else ''}127.0.0.1:{redis.port}"]


@pytest.mark.parametrize("users, own_rules, code, expected", CASES.values(), ids=CASES)
@pytest.mark.parametrize("source", [saved_in_backup, served_by_redis])
def test_restrictions_are_carried_over(binary, start_node, source, users, own_rules, code, expected):
    arguments = source(binary, users)
    node = start_node()
    set_users(node.connect(20), [f"default {own_rules}"])
    done = harness.run([binary, *arguments, "--node", node.address, *(["--password", "new"] * (">new" in own_rules))])
    found = abilities(node)
    assert (done.returncode, found) == (code, expected), (
        f"{arguments[0]} of {users} into '{own_rules}' gives {found}: {done}")
    assert code == 0 or "ACL SETUSER" in done.stderr, f"the tool says what to do: {done.stderr}"


def test_finish_reports_that_the_restrictions_are_missing(binary, start_node, directory):
    arguments = served_by_redis(binary, ["default >old"])
    node = start_node()
    tool = harness.start([binary, *arguments, "--follow", "--node", node.address], f"{directory}/import.log")

    def has_marked():
        connection = node.connect(20)
        connection.call("SELECT", 15)
        markers = [connection.call("GET", name) for name in connection.call("KEYS", "mneme:import:position*")]
        return markers and all(marker and b"\n\x02" in marker for marker in markers)

    wait_until(has_marked, 60, "the import has noted that the source has a password")
    tool.kill()
    status = harness.run([binary, "cluster", "status", "--node", node.address]).stdout
    assert "mneme import --finish" in " ".join(status.split()), f"status names the way out: {status}"
    done = harness.run([binary, "import", "--finish", "--node", node.address])
    assert done.returncode == 1 and "'default' lacks restrictions" in done.stderr, f"--finish says so: {done}"


def test_a_source_without_a_list_of_users_does_not_leave_the_cluster_open(binary, start_node, start_redis):
    arguments = served_by_redis(binary, ["default >old -acl"])
    node = start_node()
    done = harness.run([binary, *arguments, "--node", node.address])
    assert done.returncode == 1 and "--no-users" in done.stderr, f"the import does not know the users: {done}"
    flags = "--rename-command", "ACL", "", "--requirepass", "old"  # as Redis 5
    url = f"redis://:old@127.0.0.1:{start_redis(*flags).port}"
    done = harness.run([binary, "import", url, "--scan", "--replace", "--node", node.address])
    assert (done.returncode, abilities(node)) == (0, {"old": "read write flush"}), f"the password comes along: {done}"
