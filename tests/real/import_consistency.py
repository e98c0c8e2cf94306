"""What clients find in a cluster during and after an import: whole keys, true times, and one moment of the source."""
import signal
import subprocess
import time
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.contents import contents, require_contents
from support.imports import Following, drafts, import_command, node_and_client, run_import
from support.redis_servers import FLAGS, PATIENCE, Member, Redis, await_cluster, busy, info
from support.sample_data import YEAR_MS

HOLD_MS = 6200 * YEAR_MS

pytestmark = pytest.mark.usefixtures("server", "small_segments")


def is_loading(reply):
    return reply.startswith(b"-LOADING") and b"mneme import --finish" in reply


def evicted(mneme):
    return int(info(mneme, "stats")["evicted_keys"])


def source_of_hashes():
    """They take about 1 MB."""
    redis = Redis(*FLAGS)
    redis.pipeline([["HSET", f"user:{i}", "name", "n" * 1000, "visits", 0] for i in range(1000)])
    return redis, [["HINCRBY", f"user:{i}", "visits", 1] for i in range(1000)]


def test_an_import_into_a_full_cache_fails_instead_of_evicting(binary):
    """The source has more than the cluster may hold."""
    redis, visits = source_of_hashes()
    node, mneme = node_and_client(binary)
    mneme.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "max-data", "300kb")
    log = Path(harness.temporary_directory(), "log")
    with busy(redis, lambda turn: visits[turn % 10::10]):
        process = harness.start(import_command(node, redis.url, "--follow", "--timeout", "2s"), log)
        wait_until(lambda: process.poll() is not None or evicted(mneme), PATIENCE, "the import ends")
    assert evicted(mneme) == 0 and process.returncode == 69 and "max-data" in log.read_text(), log.read_text()
    assert all(mneme.call("HLEN", key) == 2 for key in mneme.call("KEYS", "user:*")), "all hashes are whole"
    mneme.pipeline([["FLUSHALL"], ["CONFIG", "SET", "max-data", "100mb"]])
    with busy(redis, lambda turn: visits[turn % 10::10]):
        following = Following(node, redis.url)
    following.finish()
    require_contents(mneme, contents(redis))


def test_eviction_waits_for_the_end_of_an_import(binary):
    redis, visits = source_of_hashes()
    node, mneme = node_and_client(binary)
    following = Following(node, redis.url)
    following.catches_up(redis)
    mneme.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "max-data", "300kb")
    following.process.kill()
    time.sleep(1)  # several rounds of eviction
    mneme.call("CONFIG", "SET", "max-data", 0)
    redis.pipeline(visits)
    following.restarted().finish()
    require_contents(mneme, contents(redis))
    mneme.call("CONFIG", "SET", "max-data", "300kb")
    wait_until(lambda: evicted(mneme), PATIENCE, "eviction goes on after the import")


def test_a_large_value_arrives_whole_or_not_at_all(binary):
    """The cluster evicts between two chunks of the value."""
    redis = Redis()
    redis.pipeline([["RPUSH", "list", *(f"{i:020000}" for i in range(300))], ["PEXPIRE", "list", YEAR_MS]])
    node, mneme = node_and_client(binary)

    def stopped_between_pieces():
        process = harness.adopt(subprocess.Popen(import_command(node, redis.url, "--replace"), text=True,
                                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT))

        def is_midway():
            process.send_signal(signal.SIGSTOP)
            assert mneme.call("LLEN", "list") in (1, 300), "a client sees a part of the value"
            if any(0 < mneme.call("LLEN", draft) < 200 for draft in drafts(mneme)):
                return True
            process.send_signal(signal.SIGCONT)

        mneme.pipeline([["DEL", "list"], ["RPUSH", "list", "old"]])
        while process.poll() is None and not is_midway():
            time.sleep(0.001)
        return process if process.poll() is None else stopped_between_pieces()

    process = stopped_between_pieces()
    mneme.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "max-data", "1b")
    wait_until(lambda: not mneme.call("EXISTS", "list"), PATIENCE, "the cluster evicts all that it may")
    mneme.call("CONFIG", "SET", "max-data", 0)
    process.send_signal(signal.SIGCONT)
    assert process.wait(PATIENCE) == 0, process.stdout.read()
    require_contents(mneme, contents(redis))
    process = stopped_between_pieces()
    assert all(0 < mneme.call("TTL", draft) <= 3600 for draft in drafts(mneme)), "a draft that is left would expire"
    mneme.call("DEL", *drafts(mneme))
    process.send_signal(signal.SIGCONT)
    assert process.wait(PATIENCE) == 69 and mneme.call("LRANGE", "list", 0, -1) == [b"old"], process.stdout.read()


def test_clients_see_true_times_and_cannot_write_during_an_import(binary):
    redis = Redis(*FLAGS, "--enable-debug-command", "yes")
    sessions = [f"session:{i}" for i in range(20_000)]
    redis.pipeline([["DEBUG", "SET-ACTIVE-EXPIRE", 0], ["RPUSH", "jobs", 1], ["SET", "far", 1, "PX", 3000 * YEAR_MS],
                    *(["SET", key, 1, "PX", YEAR_MS] for key in sessions)])
    node, mneme = node_and_client(binary)
    worker = node.connect()
    worker.send(harness.request("BLPOP", "jobs", 0))
    wait_until(lambda: info(mneme, "clients")["blocked_clients"] == "1", PATIENCE, "a worker waits")
    following = Following(node, redis.url)
    assert is_loading(worker.reply()[0]) and mneme.call("LLEN", "jobs") == 1, "a waiting worker takes no job"

    def has_true_times(keys):
        return all(0.99 * YEAR_MS < ms < 1.01 * YEAR_MS for ms in mneme.pipeline([["PTTL", key] for key in keys]))

    with busy(redis, lambda turn: [["PEXPIRE", sessions[turn % 50], YEAR_MS]]):
        for _ in range(200):
            assert has_true_times(sessions[:50]), "reads beside the import's writes show true times"
    redis.call("SET", "brief", 1, "PX", 1)  # the source sends no DEL for it
    following.catches_up(redis)
    wait_until(lambda: mneme.call("GET", "brief") is None, PATIENCE, "a key ends at its time")
    shown = mneme.pipeline([["MGET", "brief", "far"], ["EXISTS", "brief", "far"], ["KEYS", "[bf]*"]])
    assert shown == [[None, b"1"], 1, [b"far"]], f"a key whose time is over is hidden: {shown}"
    assert "avg_ttl=0," in info(mneme, "keyspace")["db0"], "as on a replica of Redis, the mean time is unknown"
    assert abs(mneme.call("PEXPIRETIME", "far") - redis.call("PEXPIRETIME", "far")) < 60_000, "a far time stays"
    for words in (["SET", "brief", 1, "NX"], ["DEL", "far"], ["FLUSHDB"], ["EVAL_RO", "return 1", 0]):
        assert is_loading(mneme.ask(*words)), f"{words} is refused"
    assert is_loading(mneme.ask_all([["MULTI"], ["PTTL", sessions[0]], ["EXEC"]])[2]), "a transaction is refused"

    following.wait_for(lambda text: text.rfind("switch is safe") > text.rfind("do not switch"))
    following.process.send_signal(signal.SIGINT)
    while "point the clients at the cluster now" not in following.log.read_text():
        assert following.process.poll() in (None, 0), following.log.read_text()
    following.process.kill()
    longest = "local most = 0 for _, k in ipairs(KEYS) do most = math.max(most, redis.call('pttl', k)) end return most"
    assert mneme.call("EVAL", longest, len(sessions), *sessions) < 1.01 * YEAR_MS, "the stored times are true"
    assert mneme.call("SET", "brief", 2, "NX") == b"OK", "clients can write when they are told to move"
    assert mneme.call("ACL", "USERS") == [b"default"], "the import has left no mark"


def test_a_killed_import_keeps_writers_out_until_it_is_finished(binary, start_cluster):
    redis = Redis(*FLAGS)
    redis.pipeline([["SET", "lock", "old", "PX", YEAR_MS], ["SET", "session", 1, "PX", YEAR_MS]])
    cluster = start_cluster(shards=3)
    following = Following(cluster.nodes[0], redis.url)
    redis.call("PEXPIRE", "lock", 1000)
    following.catches_up(redis)
    following.process.kill()
    cluster.kill()
    cluster.start()
    for node in cluster.nodes:
        mneme = node.connect()
        assert is_loading(mneme.ask("SET", "lock", "new", "NX")), "the cluster takes no write after a restart"
        wait_until(lambda: mneme.ask("GET", "lock") == b"$-1\r\n", PATIENCE, "the lock ends")
        assert round(mneme.call("PTTL", "session") / YEAR_MS) == 1, "a time to live is true"
        assert is_loading(mneme.ask("SUNION", *range(30))), "a read of several shards is refused"
    run_import(node, redis.url, "--replace", code=69, says="an earlier import is not finished")

    done = harness.run([binary, "backup", harness.temporary_directory(), "--node", node.address], PATIENCE)
    assert done.returncode == 69 and "--finish" in done.stderr, f"no backup has held times: {done}"
    run_import(node, "--finish", says="the import is finished")
    assert mneme.call("SET", "lock", "new", "NX") == b"OK", "the lock is free"
    require_contents(mneme, {b"lock": (b"new", 0), b"session": (b"1", 365)})


def test_no_write_is_acknowledged_during_a_copy(binary):
    redis = Redis("--repl-diskless-sync-delay", 2)
    redis.call("SET", "k", "old")
    node, mneme = node_and_client(binary)

    def waiting_import():
        process = harness.start(import_command(node, redis.url), f"{harness.temporary_directory()}/log")
        wait_until(lambda: b"db15" in mneme.call("INFO", "keyspace"), PATIENCE, "the import has set its marker")
        assert is_loading(mneme.ask("SET", "k", "new")), "no write is acknowledged, and then overwritten"
        return process

    assert waiting_import().wait(PATIENCE) == 0, "the import succeeds"
    assert mneme.call("GETDEL", "k") == b"old" and b"db15" not in mneme.call("INFO", "keyspace"), "it leaves no trace"
    waiting_import().kill()
    run_import(node, redis.url, code=69, says="give --replace")
    run_import(node, redis.url, "--replace")
    assert mneme.call("GETDEL", "k") == b"old", "the repeated import ends the first one"


def test_finish_is_refused_without_an_unfinished_import(binary):
    redis = Redis(*FLAGS)
    redis.call("SET", "k", 1)
    node, mneme = node_and_client(binary)
    run_import(node, "--finish", code=69, says="no unfinished import")
    Following(node, redis.url).process.kill()
    mneme.call("FLUSHALL")
    run_import(node, redis.url)
    run_import(node, "--finish", "--json", code=69, says="no unfinished import")
    redis.call("ACL", "SETUSER", "default", "-psync")
    mneme.call("FLUSHALL")
    run_import(node, redis.url, "--follow", code=69, says="without --follow")
    assert mneme.call("INCR", "k") == 1, "an import that could not begin leaves the cluster writable"


def test_an_import_of_an_older_release_is_resumed_or_finished(binary):
    """Such an import has left held times and its position, but has kept neither clients nor eviction out."""
    redis = Redis(*FLAGS)
    redis.call("SET", "session", 1, "PX", YEAR_MS)
    node, mneme = node_and_client(binary)

    def leave_unfinished():
        mneme.call("FLUSHALL")
        Following(node, redis.url).process.kill()
        mneme.call("MNEME.IMPORT", "END", mneme.call("MNEME.IMPORT", "STATE"))
        wait_until(lambda: mneme.call("PTTL", "session") > HOLD_MS, PATIENCE, "the time is held")

    leave_unfinished()
    Following(node, redis.url).finish()
    require_contents(mneme, contents(redis))
    leave_unfinished()
    mneme.pipeline([["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"], ["HSET", "h", "f", 1],
                    ["HPEXPIRE", "h", HOLD_MS + YEAR_MS, "FIELDS", 1, "f"]])
    run_import(node, redis.url, "--follow", code=69, says="may have evicted")
    run_import(node, "--finish")
    assert round(mneme.call("HPTTL", "h", "FIELDS", 1, "f")[0] / YEAR_MS) == 1, "the time of a field is true"
    require_contents(mneme, contents(redis) | {b"h": ({b"f": b"1"}, 0)})
    mneme.call("PEXPIRE", "session", HOLD_MS + YEAR_MS)  # it has died while it had no marker
    run_import(node, "--finish", code=1, says="lacks keys")
    assert round(mneme.call("PTTL", "session") / YEAR_MS) == 1, "the time is true"


def test_a_source_that_renames_is_copied_at_one_moment(binary):
    keys = 5000
    redis = Redis()
    redis.pipeline([["SET", f"0:{i}", i] for i in range(keys)])
    node, mneme = node_and_client(binary)
    places = [0] * keys

    def renames(turn):
        commands = []
        for i in range(turn % 50, keys, 50):
            commands.append(["RENAME", f"{places[i]}:{i}", f"{1 - places[i]}:{i}"])
            places[i] = 1 - places[i]
        return commands

    with busy(redis, renames):
        report = run_import(node, redis.url, "--json", says="snapshot")
        numbers = sorted(int(key[2:]) for key in mneme.call("KEYS", "*"))
        assert report["snapshot"] and numbers == list(range(keys)), f"each key has one name: {len(numbers)}"
        run_import(node, redis.url, "--replace", "--scan", code=1, says="stop the writers")
        redis.call("ACL", "SETUSER", "default", "-psync", "-replconf")
        run_import(node, redis.url, "--replace", "--no-users", code=1, says="NOPERM")
    mneme.call("FLUSHALL")
    assert not run_import(node, redis.url, "--json")["snapshot"], "a quiet source needs no snapshot"
    require_contents(mneme, contents(redis))


def test_a_save_on_the_source_hides_no_writes(binary):
    """A save resets the counter of changes, so it could hide writes, or make a quiet source look busy."""
    redis = Redis()
    redis.pipeline([["SET", "k", 1], ["ACL", "SETUSER", "default", "-psync"]])
    node, mneme = node_and_client(binary)
    for write, code, says in ((["GET", "k"], 0, "had no writes"), (["INCR", "k"], 1, "may have had writes")):
        mneme.call("CLIENT", "PAUSE", 1000 * PATIENCE, "WRITE")
        redis.call("CONFIG", "RESETSTAT")
        process = harness.adopt(subprocess.Popen(import_command(node, redis.url, "--replace", "--no-users"), text=True,
                                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        wait_until(lambda: "cmdstat_dump" in info(redis, "commandstats"), PATIENCE, "the import has read the key")
        redis.pipeline([write, ["SAVE"]])
        mneme.call("CLIENT", "UNPAUSE")
        output = process.communicate(timeout=PATIENCE)[0]
        assert process.returncode == code and says in output, output


def test_writes_during_the_copy_of_several_masters_are_reported(binary):
    first = Member([], slots=(0, 8191))
    second = Member([first], slots=(8192, 16383))
    node, mneme = node_and_client(binary)
    await_cluster([first, second])
    with busy(first, lambda _: [["INCR", "b"]] * 10):
        run_import(node, first.url, code=1, says="each master was copied at its own moment")
    run_import(node, first.url, "--replace", says="had no writes")
    require_contents(mneme, contents(first))
