"""Tests that import and restore carry the restrictions of the user `default`, and never loosen it or lock all out.

usage: default_user.py MNEME
"""

import shutil

import harness
from harness import Connection, Node, bulk, require, wait_until

ADMIN = "admin on >boss ~* &* +@all"
# The source's users, the rules of the cluster's `default`, the exit code, and who can then read, write and flush.
CASES = [
    ([ADMIN, "default off"], "", 0, {}),
    (["default >old"], "", 0, {"old": "read write flush"}),
    (["default >old"], ">new", 0, {"new": "read write flush"}),
    ([], ">new -flushall", 0, {"new": "read write"}),
    (["default >old -flushall"], ">new", 0, {"new": "read write"}),
    ([ADMIN, "default -@all +@read"], "", 0, {"": "read"}),
    ([ADMIN, "default -set"], "-flushall", 1, {"": "read write"}),
    (["worker on >w ~* +@all -acl|setuser", "default off"], "", 1, {"": "read write flush"}),
]
PROBES = {"read": ["GET", "key"], "write": ["SET", "key", "v"], "flush": ["FLUSHALL"]}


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
        require(connection.ask("ACL", "SETUSER", *user.split()) == b"+OK\r\n", f"the rules {user} are taken")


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
    require(done.returncode == 0, f"the backup succeeds: {done}")
    return ["restore", f"{folder}/backup"]


def served_by_redis(_binary, users):
    port = harness.start_redis(harness.temporary_directory())[1]
    connection = Connection(port)
    connection.ask_all([["SET", "key", "v"], ["CONFIG", "SET", "repl-diskless-sync-delay", 0]])
    set_users(connection, users)
    user, password = login_for(users)
    return ["import", f"redis://{f'{user}:{password}@' if password else ''}127.0.0.1:{port}"]


def carries_restrictions(binary, source, users, own_rules, code, expected):
    arguments = source(binary, users)
    node = Node(binary, harness.temporary_directory()).started()
    set_users(node.connect(20), [f"default {own_rules}"])
    done = harness.run([binary, *arguments, "--node", node.address, *(["--password", "new"] * (">new" in own_rules))])
    found = abilities(node)
    require((done.returncode, found) == (code, expected),
            f"{arguments[0]} of {users} into '{own_rules}' gives {found}: {done}")
    require(code == 0 or "ACL SETUSER" in done.stderr, f"the tool says what to do: {done.stderr}")


def finish_misses_restrictions(binary):
    arguments = served_by_redis(binary, ["default >old"])
    folder = harness.temporary_directory()
    node = Node(binary, folder).started()
    tool = harness.start([binary, *arguments, "--follow", "--node", node.address], f"{folder}/import.log")

    def has_marked():
        connection = node.connect(20)
        connection.ask("SELECT", 15)
        connection.send(harness.request("KEYS", "mneme:import:position*"))
        markers = [bulk(connection.ask("GET", bulk(name))) for name, _ in connection.reply()[1] or []]
        return markers and all(marker and b"\n\x02" in marker for marker in markers)

    wait_until(has_marked, 60, "the import has noted that the source has a password")
    tool.kill()
    status = harness.run([binary, "cluster", "status", "--node", node.address]).stdout
    require("mneme import --finish" in " ".join(status.split()), f"status names the way out: {status}")
    done = harness.run([binary, "import", "--finish", "--node", node.address])
    require(done.returncode == 1 and "'default' lacks restrictions" in done.stderr, f"--finish says so: {done}")


def source_without_a_list_of_users(binary):
    arguments = served_by_redis(binary, ["default >old -acl"])
    node = Node(binary, harness.temporary_directory()).started()
    done = harness.run([binary, *arguments, "--node", node.address])
    require(done.returncode == 1 and "--no-users" in done.stderr, f"the import does not know the users: {done}")
    flags = "--rename-command", "ACL", "", "--requirepass", "old"  # as Redis 5
    url = f"redis://:old@127.0.0.1:{harness.start_redis(harness.temporary_directory(), flags=flags)[1]}"
    done = harness.run([binary, "import", url, "--scan", "--replace", "--node", node.address])
    require((done.returncode, abilities(node)) == (0, {"old": "read write flush"}), f"the password comes along: {done}")


def test(binary, arguments):
    if not shutil.which("redis-server"):
        return "redis-server not found"
    for source in saved_in_backup, served_by_redis:
        for case in CASES:
            since = harness.mark()
            carries_restrictions(binary, source, *case)
            harness.clean_up(since)
    finish_misses_restrictions(binary)
    source_without_a_list_of_users(binary)


harness.main(test, 120)
