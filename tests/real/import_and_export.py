"""Moves data in from files and from a running Redis, compares it, and exports it again."""
import gzip
import random
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support import generators
from support.contents import contents, pairs, require_contents
from support.imports import Following, import_command, node_and_client, run_import
from support.random_commands import Generator
from support.redis_servers import Redis, busy, folder_of
from support.sample_data import YEAR_MS, collections, fill, stream

LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 7 end)"

pytestmark = pytest.mark.usefixtures("server")


def log_read_counts(redis):
    """Redis 7.0 tells neither its log nor its replicas how many entries a group has read."""
    for key in redis.call("SCAN", 0, "COUNT", 10**6, "TYPE", "stream")[1]:
        for group in map(pairs, redis.call("XINFO", "GROUPS", key)):
            if (read := group[b"entries-read"]) is not None:
                redis.call("XGROUP", "SETID", key, group[b"name"], group[b"last-delivered-id"], "ENTRIESREAD", read)


def filled_redis(*flags):
    redis = Redis(*flags)
    fill(redis)
    log_read_counts(redis)
    redis.pipeline([["DEL", "stream:disputed"], ["FUNCTION", "LOAD", LIBRARY], ["SELECT", 15], ["SET", "last", 1],
                    ["SELECT", 0]])
    return redis


def require_equal(ours, theirs):
    for database in (15, 0):
        for client in (ours, theirs):
            client.call("SELECT", database)
        require_contents(ours, contents(theirs))
    assert ours.call("FCALL", "f", 0) == 7, "the function has come along"


def exported(node, *flags):
    folder = harness.temporary_directory()
    done = harness.run([node.command[0], "export", f"{folder}/dump.rdb", "--node", f"127.0.0.1:{node.port}", *flags])
    assert done.returncode == 0, f"export says {done}"
    redis = Redis("--dir", folder, "--sanitize-dump-payload", "yes")
    wait_until(lambda: redis.ask("DBSIZE").startswith(b":"), 30, "Redis has loaded the file")
    return redis


def test_an_rdb_file_is_imported_verified_and_exported(binary):
    redis = filled_redis()
    redis.pipeline([*collections("large", [f"{i:0300}" for i in range(2000)]), *stream("stream:large", range(9000)),
                    ["SET", "spooled", random.Random(1).randbytes(17 << 20), "PX", YEAR_MS], ["SAVE"]])
    file = folder_of(redis) / "dump.rdb"
    node, mneme = node_and_client(binary, "--shards", "3")
    run_import(node, file, "--dry-run", says="can hold all keys")
    run_import(node, file, says="from 1 file")
    run_import(node, file, code=69, says="give --replace")
    require_equal(mneme, redis)
    run_import(node, file, "--verify", says="different: 0")
    changes = [["SETRANGE", "sparse", 3 << 20, "end"], ["LSET", "list:large", 900, "x"], ["PERSIST", "hash:many"],
               ["DEL", "string:0"], ["ZINCRBY", "zset:many", 1, 2], ["XACK", "stream:many", "g", "1-0"]]
    mneme.pipeline(changes)
    report = run_import(node, redis.url, "--verify", "--json", code=1)
    assert ({one["key"] for one in report["differing"]} == {words[1] for words in changes[1:]}
            and report["extra_keys"] == 1), f"the report is {report}"
    redis.pipeline(changes)
    require_equal(exported(node), redis)


def test_verify_compares_times_and_functions(binary):
    redis = Redis()
    redis.pipeline([["XADD", "jobs", "1-0", "f", "v"], ["XGROUP", "CREATE", "jobs", "g", 0],
                    ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "jobs", ">"], ["FUNCTION", "LOAD", LIBRARY], ["SAVE"]])
    node, mneme = node_and_client(binary)
    run_import(node, redis.url)
    mneme.call("FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("7", "6"))
    for source in redis.url, folder_of(redis) / "dump.rdb":
        run_import(node, source, "--verify", code=1, says="other code")
    mneme.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)

    mneme.call("HSETEX", "h", "PX", YEAR_MS, "FIELDS", 2, "f", "v", "g", "w")
    file = Path(harness.temporary_directory(), "dump.rdb")
    harness.run([binary, "export", file, "--for", "valkey-9.1", "--node", f"127.0.0.1:{node.port}"])
    for rule in "-dump", "+dump":  # compared in parts, and whole
        mneme.call("ACL", "SETUSER", "default", rule)
        run_import(node, file, "--verify", says="different: 0")
    mneme.pipeline([["HPEXPIRE", "h", YEAR_MS - 60_000, "FIELDS", 1, "g"],
                    ["XCLAIM", "jobs", "g", "c", 0, "1-0", "IDLE", 600_000, "JUSTID"]])
    for rule in "-dump", "+dump":
        mneme.call("ACL", "SETUSER", "default", rule)
        run_import(node, file, "--verify", code=1, says="different: 2")


def test_verify_compares_values_that_exceed_a_reply(binary):
    """The cluster refuses DUMP of these, so --verify compares them in parts. A user without DUMP forces the same."""
    redis = filled_redis()
    redis.pipeline([*collections("large", [f"{i:0300}" for i in range(2000)]), *stream("stream:large", range(9000)),
                    ["SETRANGE", "long", 65 << 20, "end"]])
    node, mneme = node_and_client(binary)
    run_import(node, redis.url)
    run_import(node, redis.url, "--verify", says="different: 0")
    mneme.call("ACL", "SETUSER", "default", "-dump")
    run_import(node, redis.url, "--verify", says="different: 0")
    changes = [["SETRANGE", "long", 64 << 20, "x"], ["LSET", "list:large", 1900, "x"], ["SADD", "set:large", "x"],
               ["HSET", "hash:large", f"{7:0300}", "x"], ["ZINCRBY", "zset:large", 1, f"{2:0300}"],
               ["XACK", "stream:many", "g", "1-0"], ["XDEL", "stream:large", "64000001-2"], ["SET", "list:many", 1]]
    mneme.pipeline(changes)
    report = run_import(node, redis.url, "--verify", "--json", code=1)
    assert {one["key"] for one in report["differing"]} == {words[1] for words in changes}, f"the report is {report}"
    mneme.call("ACL", "SETUSER", "default", "-lrange")
    assert run_import(node, redis.url, "--verify", "--json", code=1)["uncompared_keys"] > 0, "lists are not compared"


def test_fields_keep_their_times_through_export_and_import(binary):
    node, mneme = node_and_client(binary)
    wait_until(lambda: mneme.ask("HSETEX", "h", "PX", YEAR_MS, "FIELDS", 1, "f", "v") == b":1\r\n", 20, "HSETEX works")
    mneme.call("HSET", "h", *range(600))
    expected = contents(mneme)
    done = subprocess.run([binary, "export", "-", "--node", f"127.0.0.1:{node.port}"], capture_output=True, timeout=60)
    assert b"only Valkey 9" in done.stderr and b"'h'" in done.stderr, f"export says {done.stderr}"
    others = [exported(node)] if "valkey" in Redis.program else []
    mneme.call("FLUSHALL")
    subprocess.run(import_command(node, "-"), input=gzip.compress(done.stdout), timeout=60, check=True)
    for client in (mneme, *others):
        require_contents(client, expected)
        timed, lasting = client.call("HPTTL", "h", "FIELDS", 2, "f", 0)
        assert round(timed / YEAR_MS, 3) == 1 and lasting == -1, "only the one field expires"


@pytest.fixture(scope="module")
def whole_file(start_redis):
    """The bytes of an RDB file with keys in two databases."""
    redis = start_redis()
    redis.pipeline([["SET", "first", 1], ["SELECT", 1], ["SET", "k", random.Random(1).randbytes(999)], ["SAVE"]])
    return (folder_of(redis) / "dump.rdb").read_bytes()


@pytest.fixture(scope="module")
def empty_node(start_node):
    return start_node()


def test_a_missing_file_is_named(empty_node, directory):
    run_import(empty_node, Path(directory, "a file.rdb"), code=2, says="No such file")


BAD_FILES = {
    "is empty": lambda whole: b"",
    "neither": lambda whole: b"BZh91AY&SY",
    "too early, in the key 'k'": lambda whole: whole[:-99],
    "checksum": lambda whole: whole[:-99] + bytes(9) + whole[-90:],
    "bytes follow": lambda whole: whole * 2,
    "gzipped data ends": lambda whole: gzip.compress(whole)[:-4],
    "version 77": lambda whole: b"REDIS0077" + whole[9:],
    "byte 10: type 99": lambda whole: b"REDIS0009\x63",
    "too early": lambda whole: b"REDIS0009\0\1k\x81" + b"\xff" * 9,
    "redis-check-aof": lambda whole: harness.request("MULTI") + harness.request("SET", "k", 1),
}


@pytest.mark.parametrize("cause", BAD_FILES)
def test_a_bad_file_is_refused_before_any_write(empty_node, whole_file, directory, cause):
    file = Path(directory, "a file.rdb")
    file.write_bytes(BAD_FILES[cause](whole_file))
    run_import(empty_node, file, code=74, says=cause)
    assert empty_node.connect().call("DBSIZE") == 0, "the import has written"


def test_a_module_type_is_reported_or_skipped(binary, directory):
    node, mneme = node_and_client(binary)
    file = Path(directory, "a file.rdb")
    file.write_bytes(b"REDIS0009\7\1m\1\5\1x\0" + b"\xfc\1" + bytes(7) + b"\0\1e\0" + b"\0\1k\1v\xff" + bytes(8))
    for flags in (["--dry-run"], []):
        report = run_import(node, file, "--json", *flags, code=1, says="module type")
        assert (report["keys"], report["expired_keys"], mneme.call("DBSIZE")) == (1, 1, 1 - len(flags)), str(report)
    run_import(node, file, "--replace", "--skip-unknown", says="skipped 1 key")


def test_a_redis_conf_is_translated_into_flags(binary, directory):
    file = Path(directory, "redis.conf")
    file.write_text("# Redis\r\nport 6380\r\nmaxmemory 1000000\r\nrequirepass s3cret\r\n")
    said = harness.run([binary, "node", "--config", file]).stderr
    assert "--listen 127.0.0.1:6380 --max-memory 1000000b" in said and "s3cret" not in said, said


def test_append_only_files_are_replayed(binary):
    redis = filled_redis("--appendonly", "yes", "--appendfsync", "no")
    node, mneme = node_and_client(binary, "--shards", "3")
    for rewrites in (False, True):
        if rewrites:
            redis.call("BGREWRITEAOF")
            wait_until(lambda: b"aof_rewrite_in_progress:0" in redis.call("INFO"), 30, "the log is rewritten")
        # The first times of these keys have passed when the import replays them.
        redis.pipeline([["MULTI"], ["SET", "renewed", 1, "PX", 50], ["INCR", "renewed"],
                        ["PEXPIRE", "renewed", YEAR_MS], ["SET", "ended", 1, "PX", 50], ["INCR", "ended"], ["EXEC"],
                        ["SWAPDB", 0, 15], ["RPUSH", "after", "swap"], ["SWAPDB", 15, 0], ["MOVE", "string:1", 15],
                        ["RENAME", "list:many", "moved"], ["RENAME", "moved", "list:many"]])
        copy = shutil.copytree(folder_of(redis) / "appendonlydir", harness.temporary_directory(), dirs_exist_ok=True)
        wait_until(lambda: not redis.call("EXISTS", "ended"), 10, "a key expires")
        run_import(node, copy, says="from 2 files")
        wait_until(lambda: not mneme.call("EXISTS", "ended"), 10, "an imported key expires")
        require_equal(mneme, redis)
        run_import(node, copy, "--replace", code=69, says="needs an empty cluster")
        mneme.call("FLUSHALL")


def test_users_come_along_and_missing_commands_are_named(binary):
    redis = Redis()
    redis.pipeline([["ACL", "SETUSER", "app", "on", ">s3cret", "~a*", "+@read", "(~b*", "+set)"], ["PFSELFTEST"],
                    ["ACL", "SETUSER", "open", "on", "nopass"]])
    node, mneme = node_and_client(binary)
    run_import(node, redis.url, "--dry-run", code=1, says="lacks the command pfselftest")
    run_import(node, redis.url, says="'open' needs no password")
    file = Path(harness.temporary_directory(), "users.acl")
    file.write_text("user filed on >s3cret\r\n\r\nuser wrong on s3cret\r\n", encoding="utf-8-sig")
    run_import(node, redis.url, "--acl-file", file, code=1, says="rule number 2")
    assert mneme.ask("AUTH", "open", "x").startswith(b"-"), "a user without a password is switched off"
    mneme.pipeline([["AUTH", "filed", "s3cret"], ["AUTH", "app", "s3cret"], ["SET", "b", 1]])
    assert mneme.ask("SET", "a", 1).startswith(b"-NOPERM"), "the rules have come along"
    redis.call("ACL", "SETUSER", "default", "-psync")
    node.connect().call("FLUSHALL")
    run_import(node, redis.url, "--follow", code=69, says="without --follow")


def work(job):
    """Commands that add two jobs and complete one, so each lost or repeated write shows in a list or a counter."""
    return [["LPUSH", "waiting", 2 * job, 2 * job + 1], ["BLMOVE", "waiting", "active", "RIGHT", "LEFT", 1],
            ["EVAL", "redis.call('rpush', 'done', redis.call('rpop', KEYS[1]))", 1, "active"],
            ["MULTI"], ["INCR", "completed"], ["HINCRBY", f"stats:{job % 50}", "runs", 1],
            ["XADD", "events", "MAXLEN", "~", 200, "*", "job", job], ["PUBLISH", "news", job], ["EXEC"],
            ["XREADGROUP", "GROUP", "g", f"c{job % 3}", "STREAMS", "events", ">"],
            ["SET", "lease", job, "PX", YEAR_MS]]


def test_a_busy_job_queue_is_followed_through_crashes(start_cluster):
    redis = filled_redis("--repl-backlog-size", "64mb")
    redis.call("XGROUP", "CREATE", "events", "g", 0, "MKSTREAM")
    cluster = start_cluster(shards=16, balance=True)
    first, second, _ = cluster.nodes
    mneme = second.connect()

    def catches_up():
        goal = redis.call("LLEN", "done") + 20
        following.wait_for(lambda _: (reply := mneme.ask("LLEN", "done"))[:1] == b":" and int(reply[1:]) > goal)

    with busy(redis, work, pause=0.005):
        following = Following(first, redis.url)
        catches_up()
        first.kill()
        catches_up()
        first.started()
        following.process.kill()
        following = Following(second, redis.url)
        catches_up()
        redis.call("CLIENT", "KILL", "TYPE", "replica")
        catches_up()
    log_read_counts(redis)
    following.finish()
    assert b"sync_full:1\r" in redis.call("INFO"), "the keys were copied once"
    require_equal(mneme, redis)
    require_equal(exported(second), redis)
    mneme.pipeline(work(0))


def test_drawn_commands_leave_equal_data(binary):
    """Whatever form the source gives a write for its replicas, the cluster must end with the same data."""
    redis = Redis()
    node, _ = node_and_client(binary, "--shards", "3")
    following = Following(node, redis.url)
    generator = Generator(1, list(generators.load(None, None)), False)
    writes = set(redis.call("ACL", "CAT", "write")) - set(redis.call("ACL", "CAT", "blocking"))
    for _ in range(10):
        drawn = (generator.command(may_spoil=False) for _ in range(400))
        redis.ask_all([words for words in drawn if words[0].lower() in writes | {b"xgroup"}])
        following.catches_up(redis)
        following.wait_for(lambda _: b"{t}" not in following.marker())  # no key is stale
        run_import(node, redis.url, "--verify")
    following.finish()


def test_verify_ignores_a_key_that_has_expired_on_the_source(binary):
    """A key that has expired on the source is no difference, although the cluster waits for its DEL."""
    redis = Redis("--enable-debug-command", "yes")
    node, mneme = node_and_client(binary)
    following = Following(node, redis.url)
    redis.pipeline([["DEBUG", "SET-ACTIVE-EXPIRE", 0], ["SET", "kept", 1, "PX", YEAR_MS], ["SET", "brief", 1, "PX", 1]])
    following.catches_up(redis)
    with following.paused():
        wait_until(lambda: redis.call("EXISTS", "brief") == 0, 20, "the key has expired")
        assert mneme.call("DBSIZE") == 2, "the cluster still stores the key"
        run_import(node, redis.url, "--verify", says="only in the cluster: 0")
        redis.call("DEL", "kept")
        run_import(node, redis.url, "--verify", code=1, says="only in the cluster: 1")
    following.finish()


def test_an_import_does_not_resume_after_the_backlog_is_lost(binary):
    redis = Redis("--repl-backlog-size", "16kb", "--repl-diskless-sync", "no")
    redis.call("SET", "k", 1, "PX", YEAR_MS)
    node, mneme = node_and_client(binary)
    Following(node, redis.url).process.kill()
    run_import(node, redis.url, "--verify", says="is not finished")
    done = harness.run([binary, "export", "/dev/null", "--node", f"127.0.0.1:{node.port}"])
    assert done.returncode == 69 and "--finish" in done.stderr, f"held times are exported: {done}"
    wait_until(lambda: b"connected_slaves:0" in redis.call("INFO"), 20, "the source has lost its replica")
    redis.pipeline([["SET", "long", "x" * 20000]] * 50)
    run_import(node, redis.url, "--follow", code=69, says="backlog")
    run_import(node, "--finish", code=1, says="lacks keys")
    require_contents(mneme, {b"k": (b"1", 365)})
    run_import(node, redis.url, "--follow", code=69, says="not empty")


def test_refused_writes_are_reported_also_after_a_restart(binary):
    redis = Redis()
    node, mneme = node_and_client(binary)
    mneme.call("FUNCTION", "LOAD", LIBRARY.replace("7", "6"))
    following = Following(node, redis.url)
    redis.pipeline([["FUNCTION", "LOAD", LIBRARY], ["PFADD", "seen", 1], ["PFCOUNT", "seen"], ["SET", "token", 1]])
    following.wait_for(lambda text: "switch is safe" in text and mneme.call("EXISTS", "token"))
    run_import(node, redis.url, "--verify")
    told = len(following.log.read_text())
    redis.call("GETDEL", "token")
    following.wait_for(lambda text: "do not switch" in text[told:] or text.endswith("does not answer\n"))
    redis.pipeline([["SET", "k" * 70000, 1], ["HSET", "h", "f" * 70000, 1]])
    following.wait_for(lambda text: text.count("is not copied") == 2)
    redis.pipeline([["FLUSHDB"], ["SET", "after", 1]])
    following.catches_up(redis)
    following.process.kill()
    following = Following(node, redis.url)
    following.wait_for(lambda text: "except those of the warnings" in text)
    following.process.send_signal(signal.SIGINT)
    following.ends(1, "an earlier run")
    require_contents(mneme, contents(redis))
    assert mneme.call("FCALL", "f", 0) == 7, "the library of the source has replaced that of the cluster"


def test_a_later_import_of_a_redis_cluster_replaces_the_earlier_one(binary):
    buses = harness.free_ports(2)
    first, second = masters = [Redis("--cluster-enabled", "yes", "--cluster-port", bus, "--repl-diskless-sync-delay", 0)
                               for bus in buses]
    first.pipeline([["CLUSTER", "ADDSLOTSRANGE", 0, 8191], ["CLUSTER", "MEET", "127.0.0.1", second.port, buses[1]]])
    second.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    node, mneme = node_and_client(binary)
    wait_until(lambda: all(b"cluster_state:ok" in each.ask("CLUSTER", "INFO") for each in masters), 60, "Redis is up")
    first.call("INCR", "b")
    earlier = Following(node, first.url)
    following = Following(node, second.url, "--verify")
    first.call("INCR", "b")
    second.call("INCR", "a")
    earlier.ends(69, "another import")
    following.finish()
    require_contents(mneme, {b"a": (b"1", 0), b"b": (b"2", 0)})


def test_an_import_follows_the_failover_of_a_redis_cluster(binary):
    buses = harness.free_ports(2)
    master, replica = [Redis("--cluster-enabled", "yes", "--cluster-port", bus, "--repl-diskless-sync-delay", 0,
                             "--cluster-node-timeout", 3000) for bus in buses]
    master.pipeline([["CLUSTER", "ADDSLOTSRANGE", 0, 16383], ["CLUSTER", "MEET", "127.0.0.1", replica.port, buses[1]]])
    name = master.call("CLUSTER", "MYID")
    wait_until(lambda: replica.ask("CLUSTER", "REPLICATE", name) == b"+OK\r\n", 60, "the replica knows its master")
    wait_until(lambda: master.ask("INCR", "n") == b":1\r\n", 60, "Redis is up")
    wait_until(lambda: master.call("SET", "m", 1) and b"%d" % replica.port in master.ask("CLUSTER", "SLOTS"), 60,
               "the master names its replica")
    node, mneme = node_and_client(binary)
    following = Following(node, master.url)
    master.call("INCR", "n")
    wait_until(lambda: master.call("WAIT", 1, 100) == 1, 60, "the replica has the write")
    following.catches_up(master)
    master.process.kill()
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    wait_until(lambda: replica.ask("INCR", "n") == b":3\r\n", 60, "the replica takes writes")
    following.wait_for(lambda _: mneme.call("GET", "n") == b"3")
    following.finish()
    require_contents(mneme, {b"m": (b"1", 0), b"n": (b"3", 0)})
