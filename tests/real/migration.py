"""Moves keys of all types and encodings between Redis and Mneme, by MIGRATE, DUMP, RESTORE and `mneme import`.

--server=PROGRAM takes the place of redis-server: another release, or valkey-server.
"""
import os
import random
import signal
import subprocess
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.certificates import Authority
from support.contents import contents, require_contents
from support.imports import drafts, import_command, node_and_client, run_import
from support.redis_servers import Redis
from support.sample_data import DISPUTED_WORD, LONG_WORDS, YEAR_MS, collections, fill, stream

pytestmark = pytest.mark.usefixtures("server")


def test_migrate_dump_and_restore_keep_all_types(binary):
    redis = Redis("--sanitize-dump-payload", "yes")
    node, mneme = node_and_client(binary)
    fill(redis)
    expected = contents(redis)
    packs_as_redis_7 = DISPUTED_WORD + b"\x00\xff\xff" in redis.call("DUMP", "stream:disputed")
    redis.call("MIGRATE", "127.0.0.1", node.port, "", 3, 20000, "KEYS", *expected)
    mneme.call("SELECT", 3)
    require_contents(mneme, expected)
    if not packs_as_redis_7:
        del expected[b"stream:disputed"]
    for key in expected:
        redis.call("RESTORE", key, max(mneme.call("PTTL", key), 0), mneme.call("DUMP", key))
    require_contents(redis, expected)


def test_an_export_has_the_form_that_its_server_reads(binary):
    node, mneme = node_and_client(binary)
    folder = harness.temporary_directory()

    def export(*words, code=0, says=""):
        done = harness.run([binary, "export", f"{folder}/dump.rdb", "--node", f"127.0.0.1:{node.port}", *words])
        assert done.returncode == code and says in done.stderr, str(done)

    def loaded():
        redis = Redis("--dir", folder, "--sanitize-dump-payload", "yes")
        wait_until(lambda: redis.ask("DBSIZE").startswith(b":"), 30, "the server has loaded the file")
        return redis

    mneme.pipeline(stream("portable", LONG_WORDS + [bytes(122)]) + collections("disputed", [DISPUTED_WORD]))
    export()
    require_contents(loaded(), contents(mneme))
    whole = Path(folder, "dump.rdb").read_bytes()
    entries = [["f", DISPUTED_WORD], [DISPUTED_WORD, "v"], ["f", bytes(2097146)]]
    for entry in entries:
        mneme.pipeline([["DEL", "s"], ["XADD", "s", "*", *entry]])
        export(code=2, says="name the server with --for")
        assert os.listdir(folder) == ["dump.rdb"] and Path(folder, "dump.rdb").read_bytes() == whole, (
            "an export that fails leaves the earlier file, and no other")
    mneme.pipeline([["XADD", "s", "*", *entry] for entry in entries])
    for wrong in "valkey", "valkey-9", "redis-6.2", "other-9.1":
        export("--for", wrong, code=2, says="--for needs")
    for target, suffix in ("redis-8.0", b"\0\xff\xff"), ("Redis 8.10.1", b"\x7f\xff"), ("valkey:9.1", b"\x7f\xff"):
        export("--for", target)
        with open(f"{folder}/dump.rdb", "rb") as file:
            assert DISPUTED_WORD + suffix in file.read(), f"{target} gets its form"
    name, _, release = harness.run([Redis.program, "--version"]).stdout.split()[:3]
    export("--for", f"{name}-{release[2:]}")
    require_contents(loaded(), contents(mneme))
    mneme.call("HSETEX", "timed", "PX", YEAR_MS, "FIELDS", 1, "f", "v")
    export("--for", "valkey-8.1", code=2, says="the hash 'timed'")
    export("--for", "valkey-9.0")


def test_all_databases_and_large_keys_are_imported(binary):
    redis = Redis("--databases", 64)
    node, mneme = node_and_client(binary, "--shards", "3")
    fill(redis)
    redis.pipeline([["SELECT", 40], *collections("large", [f"{i:0300}" for i in range(4000)]),
                    *stream("stream:large", range(20100)), ["PEXPIRE", "list:large", YEAR_MS],
                    ["SET", "longest", longest := random.Random(1).randbytes(8 << 20)],
                    ["SET", "spooled", longest * 2 + b"!"], ["SET", "compressed", (longest[:5000] + bytes(700)) * 2000],
                    ["RPUSH", "beyond a request", longest, longest[:5 << 20]]])
    redis.call("MSET", *range(2400))  # more than one page
    for flags in ([], ["--scan"]):
        mneme.call("FLUSHALL")
        report = run_import(node, redis.url, "--json", *flags)
        assert (report["snapshot"], report["source_changes"], report["expiring_keys"]) == (not flags, 0, 3), (
            f"the report is {report}")
        for database in ("0", "40"):
            for client in (redis, mneme):
                client.call("SELECT", database)
            require_contents(mneme, contents(redis))
            assert report["databases"][database] == redis.call("DBSIZE"), f"the report is {report}"


def test_an_import_names_what_it_refuses(binary):
    redis = Redis("--databases", 257)
    node, mneme = node_and_client(binary, "--max-memory", "64mb")
    redis.pipeline([["SELECT", 256], ["SET", "k", "v"], ["SELECT", 0], ["SET", "k", "new"], ["SET", "k" * 65536, "v"],
                    ["HSET", "hash\n", "f", bytes(9 << 20)], ["RPUSH", "list", "short", bytes(9 << 20)]])
    mneme.call("MSET", "k", "old", "other", "stays")
    run_import(node, redis.url, code=2, says="no database 256")
    run_import(node, f"127.0.0.1:{node.port}", code=2, says="mneme backup")
    redis.call("SWAPDB", 256, 1)
    run_import(node, redis.url, code=69, says="give --replace")
    assert mneme.call("GET", "k") == b"old", "a refused import has written"
    report = run_import(node, redis.url + "/0", "--replace", "--json", code=1, says="leaves out 1 key")
    assert sorted(each["key"][:8] for each in report["refused"]) == ["hash\\n", "k" * 8, "list"], str(report)
    require_contents(mneme, {b"k": (b"new", 0), b"other": (b"stays", 0)})


def test_a_source_may_need_a_password_and_tls(binary):
    authority = Authority(harness.temporary_directory())
    certificate, key = authority.issue("both")
    port = harness.free_ports(1)[0]
    redis = Redis("--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key,
                  "--tls-ca-cert-file", authority.certificate, "--requirepass", "s3cret")
    redis.pipeline([["AUTH", "s3cret"], ["SET", "k", "v"],
                    ["ACL", "SETUSER", "reader", "on", ">s3cret@/%", "~*", "+info", "+scan", "+dump", "+pttl"]])
    node, mneme = node_and_client(binary)
    url = f"rediss://reader:s3cret@/%25@127.0.0.1:{port}"
    run_import(node, redis.url, code=69, says="NOAUTH")
    run_import(node, f"redis://:s3cret2@127.0.0.1:{redis.port}", code=69, says="rejects")
    run_import(node, url, url, code=2, says="one URL")
    run_import(node, redis.url, "--timeout", url, code=2, says="--timeout")
    run_import(node, url, code=69, says="certificate")
    run_import(node, url, "--source-tls-ca", authority.certificate, "--source-tls-cert", certificate,
               "--source-tls-key", key, code=1, says="give --acl-file")  # the reader cannot list the users
    require_contents(mneme, contents(redis))
    run_import(node, redis.url, "--replace", env=harness.surroundings({"MNEME_IMPORT_SOURCE_PASSWORD": "s3cret"}))


def test_a_redis_cluster_is_imported_only_while_its_slots_are_stable(binary):
    buses = harness.free_ports(2)
    first, second = masters = [Redis("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
    first.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    second.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    node, mneme = node_and_client(binary)
    run_import(node, first.url, code=69, says="slot 8192")
    first.call("CLUSTER", "MEET", "127.0.0.1", second.port, buses[1])
    wait_until(lambda: all(b"cluster_state:ok" in each.ask("CLUSTER", "INFO") for each in masters), 60, "Redis is up")
    first.call("SET", "b", 1)
    second.call("SET", "a", 2)
    run_import(node, first.url, says="from 2 servers")
    first.pipeline([["SET", "c", 3], ["MIGRATE", "127.0.0.1", node.port, "c", 0, 20000, "COPY"]])  # RESTORE-ASKING
    require_contents(mneme, contents(first) | contents(second))
    first.call("CLUSTER", "SETSLOT", 0, "MIGRATING", second.call("CLUSTER", "MYID"))
    run_import(node, first.url, "--replace", code=69, says="moving slots")


def test_an_import_survives_an_interruption_and_a_lost_leader(start_cluster):
    redis = Redis()
    elements = [f"{i:020000}" for i in range(600)]
    redis.call("RPUSH", "list", *elements)
    cluster = start_cluster()
    leader = cluster.leader()
    survivor = next(node for node in cluster.nodes if node is not leader)
    mneme = survivor.connect()

    def import_a_part(mark):
        """Lets an import run in short steps, and leaves it stopped after its first pieces."""
        redis.call("LSET", "list", 0, mark)
        process = harness.adopt(subprocess.Popen(import_command(leader, redis.url, "--replace"), text=True,
                                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT))

        def has_begun():
            process.send_signal(signal.SIGSTOP)
            if any(mark in mneme.ask("LINDEX", key, 0) for key in (*drafts(mneme), "list")):
                return True
            process.send_signal(signal.SIGCONT)

        wait_until(has_begun, 60, "the import writes")
        return process

    import_a_part(b"first").kill()
    process = import_a_part(b"second")
    is_midway = mneme.call("LLEN", "list") < len(elements)
    redis.pipeline([["SET", "meanwhile", 1], ["DEL", "meanwhile"]])
    leader.kill()
    process.send_signal(signal.SIGCONT)
    output = process.communicate(timeout=120)[0]
    assert process.returncode == 0 and ("had 2 changes" in output or not is_midway), f"the import says: {output}"
    survivor.wait_ready()
    require_contents(mneme, contents(redis))
