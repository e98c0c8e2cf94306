"""Keeps generations of a backup in a folder and in S3, and restores the one before a FLUSHALL."""
import os
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.contents import contents, require_contents
from support.imports import node_and_client

ODD_PLACE = "s3://bucket/caf\u00e9 & co/a+b=c/"


class Tools:
    def __init__(self, binary, variables, shards=3):
        node, self.client = node_and_client(binary, "--shards", str(shards))
        wait_until(lambda: node.info().get("cluster_version") == str(harness.CLUSTER_VERSION), 30, "the version rises")
        self.binary, self.scratch = binary, harness.temporary_directory()
        self.variables = {**variables, "MNEME_NODE": f"127.0.0.1:{node.port}", "TMPDIR": self.scratch}

    def run(self, *words, code=0, says="", **variables):
        done = harness.run([self.binary, *map(str, words)], env=harness.surroundings({**self.variables, **variables}))
        output = done.stdout + done.stderr
        assert done.returncode == code and says in output and "s3cret" not in output, str(done)
        assert not os.listdir(self.scratch), f"{words} leaves temporary files"
        return harness.as_json(done.stdout)


@pytest.fixture
def s3():
    pytest.importorskip("botocore", reason="python3-botocore is not installed")
    from support.s3_server import S3Server

    with S3Server() as s3:
        yield s3
        s3.shutdown()


@pytest.fixture
def tools(binary, s3):
    """The tools use `s3`, and a node that has keys in each shard."""
    tools = Tools(binary, s3.variables)
    tools.client.call("MSET", *(os.urandom(200) for _ in range(2000)))
    return tools


def require_survival_of_flushall(tools, place):
    client = tools.client
    tools.run("export", "/dev/null")
    tools.run("cluster", "status", says="last backup: none")
    tools.run("restore", place, code=2, says="has succeeded")
    client.pipeline([["FLUSHALL"], ["MSET", *range(200)]])
    tools.run("backup", place)
    client.call("FLUSHALL")
    tools.run("backup", place, says="generation 1 still has them")
    tools.run("backup", place, "--list", says="with --keep-for 30d")
    tools.run("restore", place, "--generation", 1, says="restored 100 keys")
    client.call("FLUSHALL")
    client.call("MSET", *(os.urandom(200) for _ in range(2000)))
    tools.run("backup", place, "--keep", 3, says="generation 3")
    client.call("RPUSH", "list", *range(999))
    expected = contents(client)
    tools.run("backup", place)
    client.call("FLUSHALL")
    tools.run("backup", place, says="generation 4 still has them")
    listed = tools.run("backup", place, "--list", "--json")["generations"]
    assert [(one["generation"], one["keys"]) for one in listed] == [(3, 1000), (4, 1001), (5, 0)], str(listed)
    tools.run("verify", place, says="is intact")
    tools.run("export", "/dev/null", "--from", place, "--generation", 3, says="1,000 keys")
    tools.run("restore", place, "--generation", 1, code=2, says="the oldest is 3")
    tools.run("restore", place, "--generation", 4)
    require_contents(client, expected)
    wait_until(lambda: 10 * (taken := tools.run("backup", place, "--json"))["copied_bytes"] < taken["bytes"], 30,
               "generations share their files, once compaction has ended")
    tools.run("cluster", "status", says="last backup: 0 minutes ago")


def test_generations_in_a_folder_survive_flushall(binary, directory):
    require_survival_of_flushall(Tools(binary, {}), directory)


def test_generations_in_s3_survive_flushall(binary, s3):
    require_survival_of_flushall(Tools(binary, s3.variables), ODD_PLACE)


def test_generations_on_a_real_s3_server_survive_flushall(binary, option):
    if not option("s3"):
        pytest.skip("needs --s3")
    require_survival_of_flushall(Tools(binary, {}), option("s3"))


def test_a_backup_replaces_damaged_and_missing_objects(tools, s3):
    place = ODD_PLACE
    for _ in range(2):  # generations with files of their own
        tools.run("backup", place, "--keep", 3)
        tools.client.pipeline([["FLUSHALL"], ["MSET", *(os.urandom(200) for _ in range(2000))]])
    taken = tools.run("backup", place, "--keep", 1, "--json")
    files = [key for key in s3.objects if "/sorted/" in key]
    assert len(files) == taken["files"], "the files of dropped generations are removed"
    s3.objects[files[0]] = s3.objects[files[0]][::-1]
    tools.run("verify", place, code=74, says="is damaged")
    tools.run("backup", place)
    tools.run("verify", place, says="is intact")  # the damage does not pass to the next generation
    del s3.objects[next(key for key in s3.objects if "/sorted/" in key)]
    tools.run("verify", place, code=74, says="is missing")
    tools.run("backup", place)
    tools.run("verify", place)


def test_wrong_credentials_and_buckets_are_explained(tools):
    place = ODD_PLACE
    tools.run("backup", place, code=74, says="check AWS_ACCESS_KEY_ID", AWS_SECRET_ACCESS_KEY="s3cret2")
    tools.run("backup", place, code=2, says="needs AWS_ACCESS_KEY_ID", AWS_ACCESS_KEY_ID=None)
    tools.run("backup", "s3://me:s3cret@bucket/x", code=2, says="s3://BUCKET/PREFIX")
    tools.run("backup", "s3://other/x", code=74, says="create the bucket")


def test_a_full_bucket_is_thinned_first(binary, s3):
    place, size = "s3://bucket/full", 1 << 20
    tools = Tools(binary, s3.variables, shards=1)  # so each generation has only its own value
    for generation in range(1, 5):
        if generation == 4:
            s3.quota = sum(map(len, s3.objects.values())) + size // 8
        tools.client.pipeline([["FLUSHALL"], ["SET", "data", os.urandom(size // generation)]])
        tools.run("backup", place, "--keep", 3, says="the place is full" if generation == 4 else "")
    tools.client.call("SET", "more", os.urandom(4 * size))
    tools.run("backup", place, code=74, says="make room")
    s3.quota = float("inf")
    listed = tools.run("backup", place, "--list", "--json")["generations"]
    assert [one["generation"] for one in listed] == [3, 4], f"only those that were due are gone: {listed}"
    tools.run("verify", place, says="is intact")


def test_a_backup_whose_files_vanish_adds_no_generation(tools, s3):
    place, objects = "s3://bucket/vanishing", s3.objects
    s3.on_put = s3.unlisted.add
    tools.run("backup", place, "--keep", 3)  # a listing that lags is no loss
    s3.unlisted.clear()
    catalogue = objects["vanishing/catalogue"]
    for damage in objects.pop, lambda key: objects.update({key: b"short"}):
        s3.on_put = lambda key: "/sorted/" in key and damage(key)
        tools.client.call("INCR", "changes")
        tools.run("backup", place, code=74, says="has vanished")
        assert objects["vanishing/catalogue"] == catalogue, "a backup without its files adds no generation"
    s3.on_put = lambda key: None
    for key in [key for key in objects if key.startswith("vanishing/sorted/")]:
        del objects[key]
    tools.run("backup", place, says="generation 1 cannot be restored")


def test_a_server_without_conditional_writes_needs_single_writer(tools, s3):
    place = ODD_PLACE
    tools.run("backup", place)
    s3.matches = lambda given, tag: given == tag.strip('"')
    tools.run("backup", place)
    s3.matches = lambda given, tag: '"' not in given
    tools.run("backup", place, code=78, says="ignores conditional writes")
    s3.matches = lambda given, tag: False
    tools.run("backup", place, code=78, says="rejects correct conditional writes")
    s3.obeys_conditions = False
    for s3.refusal in None, 400, 501:
        tools.run("backup", place, code=78, says="give --single-writer")
        tools.run("backup", place, "--single-writer")
    tools.run("verify", place)
    tools.run("backup", "s3://bucket/single", MNEME_BACKUP_SINGLE_WRITER="true")
    s3.on_put = lambda key: s3.objects.update({"single/catalogue": b"of another backup"})
    tools.client.call("INCR", "changes")
    tools.run("backup", "s3://bucket/single", "--single-writer", code=69, says="another backup")


def test_verify_and_restore_notice_that_a_backup_drops_their_generation(tools, s3):
    place = "s3://bucket/busy"
    tools.run("backup", place, "--keep", 1)
    older = dict(s3.objects)
    tools.client.pipeline([["FLUSHALL"], ["SET", "new", 1]])
    tools.run("backup", place)
    newer = dict(s3.objects)
    assert older.keys() - newer.keys(), "the second backup has removed files"

    def end_backup(key):
        if "/sorted/" in key:
            s3.objects = dict(newer)

    s3.on_get = end_backup
    for words, code, says in (["verify"], 0, "is intact"), (["restore", "--replace"], 69, "has just dropped"):
        s3.objects = dict(older)
        tools.run(*words, place, code=code, says=says)


def test_frequent_backups_end_when_they_are_locked_out(tools, s3):
    def require_end(lock_out, code, says):
        log = Path(harness.temporary_directory(), "log")
        series = harness.start([tools.binary, "backup", "s3://bucket/frequent", "--every", "1s", "--user", "saver"],
                               log, {**tools.variables, "MNEME_PASSWORD": "first"})
        wait_until(lambda: "generation" in log.read_text(), 60, "the first backup ends")
        lock_out()
        wait_until(lambda: series.poll() is not None, 60, "the command ends")
        assert series.returncode == code and says in log.read_text(), log.read_text()

    tools.client.call("ACL", "SETUSER", "saver", "on", ">first", "+mneme.backup", "+acl|list", "%R~*")
    require_end(lambda: setattr(s3, "has_expired", True), 74, "with new credentials")
    s3.has_expired = False
    require_end(lambda: tools.client.call("ACL", "SETUSER", "saver", "resetpass", ">second"), 69, "the password")
