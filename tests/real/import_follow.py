"""An import has the rules of a replica, leaves its source alone, and says "safe" only when that is true.

A test that needs a command which the server lacks says so, and is skipped.
"""
import signal
import time
from pathlib import Path

import pytest

import harness
from harness import Connection, wait_until
from support.contents import contents, require_contents
from support.imports import Following, node_and_client, run_import
from support.redis_servers import (FLAGS, PATIENCE, Member, Redis, await_cluster, await_replica, folder_of, knows,
                                   move_slot, replica_of)
from support.sample_data import YEAR_MS

pytestmark = pytest.mark.usefixtures("server", "small_segments")


def followed(binary, *flags):
    redis = Redis(*FLAGS, *flags)
    redis.call("SET", "first", 1)
    node, mneme = node_and_client(binary)
    return redis, mneme, Following(node, redis.url)


def lines(text):
    return [line.split() for line in text.strip().splitlines()]


def test_newer_forms_in_a_log_are_applied_or_reported(binary):
    """As Valkey 9.1 and Redis 8.8 write them. The time 1500 has long passed."""
    later = int(time.time() * 1000) + YEAR_MS
    file = Path(harness.temporary_directory(), "appendonly.aof")
    file.write_bytes(b"".join(harness.request(*words) for words in lines(f"""
        HSETEX h PXAT 1500 FIELDS 2 renewed v ended v
        HSETEX h FIELDS 1 px 1 PXAT 1500
        HPEXPIREAT h {later} FIELDS 1 renewed XX
        HPERSIST h FIELDS 1 px
        XADD s 1-0 f v
        XADD s KEEPREF MAXLEN = 1 LIMIT 50 2-0 limit keepref
        XTRIM s MINID = 2-0 LIMIT 9
        XGROUP CREATE s g 0
        XSETID s 3-0 ENTRIESADDED 3
        SET k v IFNE x
        MOVE k 1
        SELECT 1
        MOVE k 0""")))
    node, mneme = node_and_client(binary)
    run_import(node, file, "--dry-run", says="lacks no command")
    run_import(node, file)
    renewed, ended, lasting = mneme.call("HPEXPIRETIME", "h", "FIELDS", 3, "renewed", "ended", "px")
    assert abs(renewed - later) < 60_000 and (ended, lasting) == (-2, -1), f"{renewed} {ended} {lasting}"
    assert (mneme.pipeline([["HGET", "h", "px"], ["GET", "k"], ["XRANGE", "s", "-", "+"]])
            == [b"1", b"v", [[b"2-0", [b"limit", b"keepref"]]]]), "all writes are applied"
    mneme.call("FLUSHALL")
    file.write_bytes(b"".join(harness.request(*words) for words in lines("""
        BITOP DIFF d a b
        XADD s ACKED MAXLEN = 1 1-0 f v
        ZUNIONSTORE z 1 a AGGREGATE COUNT
        SORT a BY w* ALPHA STORE ties""")))
    for flags in (["--dry-run"], []):
        report = run_import(node, file, "--json", *flags, code=1)
        assert [one["key"] for one in report["refused"] + report["inexact"]] == ["d", "s", "z", "ties"], str(report)


def test_keys_are_fetched_after_writes_that_mneme_cannot_repeat(binary):
    """The server refuses those that it lacks."""
    redis, mneme, following = followed(binary)
    redis.call("SADD", "set", *(f"m{i}" for i in range(300)))
    for round in range(30):
        redis.ask_all(lines(f"""
            XADD s MAXLEN ~ 10 LIMIT 50 * f v
            XADD s KEEPREF * f v
            XADD acked ACKED MAXLEN 3 {round}-1 f v
            XDELEX acked IDS 1 {round - 1}-1
            SET k {round} IFNE x
            BITOP DIFF bits k first
            APPEND bits x
            SORT set BY none* ALPHA LIMIT {round} 50 STORE ties
            LMOVE ties taken LEFT RIGHT
            COPY taken copy{round}"""))
        time.sleep(0.02)
        if round == 20:
            following = following.restarted()
    following.finish()
    require_contents(mneme, contents(redis))


def test_json_writes_in_a_log_are_refused_where_modules_differ(binary):
    """The keys from `last` on get other results from RedisJSON than from valkey-json."""
    later = int(time.time() * 1000) + YEAR_MS
    writes = lines(f"""
        JSON.SET k $ {{"a":1,"b":[1],"c":"x","d":0}}
        JSON.SET k $.a 2
        JSON.ARRAPPEND k .b 2 3
        JSON.ARRPOP k $.b
        JSON.NUMINCRBY k $.a 3
        JSON.STRAPPEND k $['c'] "y"
        JSON.DEL k $.d
        JSON.MERGE k $ {{"e":[0],"none":null}}
        JSON.CLEAR k $.e
        JSON.SET renewed $ 1
        PEXPIREAT renewed {later}
        JSON.SET renewed $ 2
        PEXPIREAT renewed {later}""")
    disputed = lines(f"""
        JSON.SET last $ {{"a":1}}
        JSON.DEL last $.a
        JSON.SET secret $ {{"a":"secret"}}
        JSON.CLEAR secret $.a
        JSON.MERGE patch $ {{"a":null}}
        JSON.SET timed $ 1
        PEXPIREAT timed {later}
        JSON.SET timed $ 2""")
    unknown = lines("""
        JSON.MSET all $ [{}] deep $ {} large $ {"n":9007199254740992} trimmed $ [1,2]
        JSON.ARRTRIM trimmed $ 1 -1
        JSON.SET all $[*].a 1
        JSON.SET deep $.a.b 1
        JSON.NUMINCRBY large $.n 1""")
    file = Path(harness.temporary_directory(), "appendonly.aof")
    node, mneme = node_and_client(binary)

    def refused(commands, base=b"", code=1):
        mneme.call("FLUSHALL")
        file.write_bytes(base + b"".join(harness.request(*words) for words in commands))
        return {one["key"] for one in run_import(node, file, "--json", code=code)["refused"]}
    assert refused(writes, code=0) == set(), "all modules agree on these writes"
    assert mneme.call("JSON.GET", "k") == b'{"a":5,"b":[1,2],"c":"xy","e":[]}', "the writes are applied"
    run_import(node, file, "--dry-run", says="lacks no command")
    keys = refused(writes + disputed + unknown)
    assert keys == {"last", "secret", "patch", "timed", "all", "deep", "large", "trimmed"}, f"the report has {keys}"
    of_redis_8 = b"REDIS0012\xfa\x09redis-ver\x058.2.0\xfa\x08aof-base\xc0\x01\xff" + bytes(8)
    assert refused(disputed, of_redis_8, code=0) == set(), "the module of Redis 8 is known"
    for flags, says in ((["--for", "valkey-9.1"], "Valkey needs the module valkey-json"), ([], "RedisJSON")):
        done = harness.run([binary, "export", file, "--node", f"127.0.0.1:{node.port}", *flags])
        assert done.returncode == 0 and "3 JSON documents" in done.stderr and says in done.stderr, str(done)


def test_json_keys_are_fetched_where_modules_differ(binary):
    """The source's JSON commands are those of hashes under other names. So a key that the import fetches is a hash."""
    redis, mneme, following = followed(binary, "--rename-command", "HSET", "JSON.SET",
                                       "--rename-command", "HDEL", "JSON.DEL")
    for key in ("plain", "last", "timed", "renewed", "filtered"):
        redis.pipeline([["JSON.SET", key, "$", "{}"], ["JSON.SET", key, "$.a", 1]])
    redis.pipeline(lines("""
        JSON.DEL last $.a
        EXPIRE timed 100000
        JSON.SET timed $ 2
        JSON.SET filtered $[?(@>0)] 2
        MULTI
        EXPIRE renewed 100000
        JSON.SET renewed $ 2
        EXPIRE renewed 100000
        EXEC"""))
    following.catches_up(redis)
    following.finish()
    fetched = {key for key in mneme.call("KEYS", "*") if mneme.call("TYPE", key) == b"hash"}
    assert fetched == {b"last", b"timed", b"filtered"}, f"the import has fetched {fetched}"
    assert mneme.call("JSON.MGET", "plain", "renewed", ".") == [b'{"a":1}', b"2"], "and has repeated the other writes"


def test_a_key_that_cannot_be_fetched_is_reported(binary):
    redis, _, following = followed(binary)
    redis.pipeline(lines("ACL SETUSER default -dump\nSADD set a b\nSORT set BY none* ALPHA STORE ties"))
    following.wait_for(lambda text: "except those of the warnings" in text and "'ties'" in text)
    following.process.send_signal(signal.SIGINT)
    following.ends(1, "lacks 1 write")


def test_renewed_fields_do_not_expire(binary):
    redis = Redis(*FLAGS)
    if not knows(redis, "hsetex"):
        pytest.skip("needs Valkey 9 or Redis 8")
    many = [word for i in range(3000) for word in (i, "v" * 300)]
    redis.pipeline([["HSETEX", "large", "PX", YEAR_MS, "FIELDS", 3000, *many], ["HSET", "copied", "other", 1],
                    ["HSETEX", "copied", "PX", YEAR_MS, "FIELDS", 1, 2999, "v"]])
    node, mneme = node_and_client(binary)
    following = Following(node, redis.url)
    with following.paused():
        redis.pipeline([["RESTORE", "restored", 0, redis.call("DUMP", "copied")], ["MULTI"],
                        ["HSETEX", "late", "PX", 100, "FIELDS", 1, 2999, "v"],
                        ["HPEXPIRE", "late", YEAR_MS, "FIELDS", 1, 2999], ["EXEC"]])
        time.sleep(0.2)

    def years():
        return {round(mneme.call("HPTTL", key, "FIELDS", 1, 2999)[0] / YEAR_MS)
                for key in ("large", "copied", "restored", "late")}
    following.catches_up(redis)
    assert years() == {1}, f"no field has expired, and reads show the true times: {years()}"
    following.restarted().finish()
    assert years() == {1}, f"all times are released: {years()}"
    assert max(mneme.call("HPTTL", "large", "FIELDS", 3000, *range(3000))) < 2 * YEAR_MS, "also in a large hash"
    require_contents(mneme, contents(redis))


def test_expiries_do_not_count_as_writers(binary):
    redis, _, following = followed(binary)
    redis.ask_all([words for i in range(1, 3000) for words in (
        ["SET", i, 1, "PX", 100 * i], ["HSETEX", f"h{i // 2}", "PX", 100 * i, "FIELDS", 1, i, 1])])
    following.catches_up(redis)
    following.finish()


def test_unknown_types_are_reported_or_skipped(binary):
    redis = Redis(*FLAGS)
    if not knows(redis, "arset"):
        pytest.skip("needs Redis 8.8")
    redis.pipeline([["ARSET", "array", 5, "short", 7, 1.5, "long" * 20], ["ARINSERT", "array", "x"], ["SET", "k", 1],
                    ["VADD", "vectors", "VALUES", 2, 1, 1, "e"], ["SET", "replaced", 1], ["SAVE"]])
    node, mneme = node_and_client(binary)
    for source in (redis.url, folder_of(redis) / "dump.rdb"):
        run_import(node, source, code=1, says="lacks 2 keys")
        run_import(node, source, "--replace", "--skip-unknown", says="skipped 2 keys")
        mneme.call("FLUSHALL")
    following = Following(node, redis.url, "--skip-unknown", "--verify")
    redis.pipeline([["COPY", "array", "replaced", "REPLACE"], ["RENAME", "array", "other"],
                    ["VADD", "vectors", "VALUES", 2, 1, 2, "f"]])
    following.finish()
    require_contents(mneme, {b"k": (b"1", 0)})


def test_changes_of_users_are_followed(binary):
    redis, mneme, following = followed(binary)
    lacking = "-delex" if knows(redis, "delex") else "-cluster|bumpepoch"
    redis.pipeline([["ACL", "SETUSER", name, "on", ">old", "~*", "+@all"] for name in ("changed", "deleted")])
    following.wait_for(lambda _: b"deleted" in following.marker())
    following = following.restarted()
    redis.pipeline([["ACL", "DELUSER", "deleted"], ["ACL", "SETUSER", "changed", "<old", ">new"],
                    ["ACL", "SETUSER", "added", "on", ">new", "~*", "+@all", lacking, "-set", f"(~a +@all {lacking})"]])
    following.finish()
    for name, password, reply in (("deleted", "old", b"-"), ("changed", "old", b"-"), ("changed", "new", b"+"),
                                  ("added", "new", b"+")):
        assert mneme.ask("AUTH", name, password)[:1] == reply, f"AUTH {name} {password}"
    mneme.pipeline([["INCR", "b"], ["SET", "a", 1]])
    assert all(b"NOPERM" in reply for reply in mneme.ask_all([["SET", "b", 1], ["CAS", "b", 1, 2]])), "SET is denied"


def test_a_dry_run_warns_of_a_source_that_evicts(binary):
    redis = Redis("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru")
    done = harness.run([binary, "import", redis.url, "--dry-run", "--json"])
    assert "evicts keys (allkeys-lru)" in done.stderr and harness.as_json(done.stdout)["source_evicts"], str(done)


def test_failover_picks_the_real_replica(binary):
    master, mneme, following = followed(binary)
    master.pipeline([["INCR", "n"], ["FAILOVER"], ["INCR", "n"]])
    following.wait_for(lambda text: "aborted the failover" in text)
    replica = replica_of(master)
    replica.process.send_signal(signal.SIGSTOP)
    master.call("INCR", "n")
    following.catches_up(master)
    assert master.call("WAIT", 1, 500) == 0, "WAIT does not count the import"
    master.call("FAILOVER")
    following.wait_for(lambda text: "failing over" in text.rpartition("switch")[2])
    replica.process.send_signal(signal.SIGCONT)
    await_replica(master, replica)
    replica.call("INCR", "n")
    following.catches_up(replica)
    following.finish()
    require_contents(mneme, contents(replica))


def test_the_source_does_not_count_the_import_as_a_replica(binary):
    master, _, following = followed(binary, "--shutdown-timeout", 3600)
    master.call("CONFIG", "SET", "min-replicas-to-write", 1)
    following.wait_for(lambda _: master.ask("INCR", "n").startswith(b"-NOREPLICAS"))
    master.pipeline([["CONFIG", "SET", "min-replicas-to-write", 0], ["INCR", "n"]])
    following.catches_up(master)
    master.process.terminate()
    assert master.process.wait(PATIENCE) == 0, "the source does not wait for the import"


def test_an_import_follows_a_failover_by_sentinel(binary):
    master = Redis(*FLAGS)
    replica = replica_of(master)
    folder, port = Path(harness.temporary_directory()), harness.free_ports(1)[0]
    (folder / "conf").write_text(f"port {port}\nbind 127.0.0.1\nsentinel monitor m 127.0.0.1 {master.port} 1\n")
    harness.start([Redis.program, folder / "conf", "--sentinel"], folder / "log")
    wait_until(lambda: master.call("PUBSUB", "CHANNELS"), PATIENCE, "Sentinel watches")
    sentinel = Connection(port)
    sentinel.call("SENTINEL", "DEBUG", "INFO-PERIOD", 200, "PUBLISH-PERIOD", 500)
    node, mneme = node_and_client(binary)
    run_import(node, f"redis://127.0.0.1:{port}", code=2, says="is a Sentinel")
    following = Following(node, master.url)
    following.wait_for(lambda text: "switch is safe" in text)
    wait_until(lambda: sentinel.ask("SENTINEL", "FAILOVER", "m") == b"+OK\r\n", PATIENCE, "Sentinel fails over")
    wait_until(lambda: ":master" in harness.run(["redis-cli", "-p", str(replica.port), "INFO"]).stdout
               and ":slave" in harness.run(["redis-cli", "-p", str(master.port), "INFO"]).stdout, PATIENCE,
               "the roles have changed")
    promoted = Connection(replica.port)  # Sentinel closes the connections of clients
    promoted.call("SET", "after", 1)
    following.catches_up(promoted)
    following.finish()
    assert len(sentinel.call("SENTINEL", "REPLICAS", "m")) == 1, "Sentinel knows only the real replica"
    require_contents(mneme, contents(promoted))


def test_a_switch_is_not_safe_while_there_are_two_masters(binary):
    master = Redis(*FLAGS)
    replica = replica_of(master)
    node, mneme = node_and_client(binary)
    following = Following(node, master.url, "--verify")
    replica.pipeline([["REPLICAOF", "NO", "ONE"], ["SET", "kept", 1]])
    master.call("SET", "lost", 1)
    following.wait_for(lambda text: "is a master now" in text and mneme.call("EXISTS", "lost"))
    replica.call("ACL", "SETUSER", "default", "-info")
    following = following.restarted()
    following.wait_for(lambda text: "may be a master now" in text)
    assert "is safe" not in following.log.read_text(), "a new import remembers the replica"
    replica.call("ACL", "SETUSER", "default", "+info")
    master.process.kill()
    following.catches_up(replica)
    following.finish()
    require_contents(mneme, {b"kept": (b"1", 0)})


def test_a_source_that_restarts_with_less_erases_nothing(binary):
    redis, mneme, following = followed(binary)
    following.wait_for(lambda _: redis.ask("SAVE") == b"+OK\r\n")
    redis.call("SET", "unsaved", 1)
    following.catches_up(redis)
    redis.process.kill()
    redis.process.wait()
    harness.start(redis.process.args, following.log.with_name("redis"))
    following.ends(69, "as after a restart")
    run_import(following.node, redis.url.replace("127.0.0.1", "localhost"), "--follow", code=69, says="a restart")
    assert mneme.call("EXISTS", "first", "unsaved") == 2, "the cluster keeps the only copy"


def test_an_import_fails_when_slots_move(binary):
    giver = Member([], slots=(0, 16383))
    taker = Member([giver])
    node, mneme = node_and_client(binary)
    await_cluster([giver, taker])
    for is_atomic, tag in ((True, "{a}"), (False, "{b}")):
        giver.pipeline([["SET", f"{tag}{i}", i] for i in range(50)])
        following = Following(node, giver.url)
        following.wait_for(lambda text: "switch is safe" in text)
        with following.paused():
            move_slot(giver, taker, giver.call("CLUSTER", "KEYSLOT", tag), is_atomic)
            following.process.send_signal(signal.SIGINT)
        following.ends(69, "slots of the source move")
        assert "at the cluster now" not in following.log.read_text(), "the import has not told the clients to switch"
        run_import(node, "--finish", code=1, says="lacks keys")
        mneme.call("FLUSHALL")
