"""Takes frequent backups through the loss of a node, and brings keys back into the working cluster."""
import os
import re
import time
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.contents import contents, require_contents
from support.sample_data import collections, fill, stream


class Site:
    """The backups begin at the first node; all else goes to the last."""

    def __init__(self, cluster):
        self.binary, self.cluster = cluster.binary, cluster
        self.node = self.cluster.nodes[-1]
        self.client = self.node.connect()
        self.place, self.log = harness.temporary_directory(), Path(harness.temporary_directory(), "log")

    def run(self, command, *words, code=0, says=""):
        done = harness.run([self.binary, command, self.place, "--node", self.node.address, *map(str, words)])
        assert done.returncode == code and says in done.stdout + done.stderr, str(done)
        return harness.as_json(done.stdout)

    def start_backups(self):
        harness.start([self.binary, "backup", self.place, "--node", self.cluster.nodes[0].address, "--every", "1s",
                       "--keep-for", "7d"], self.log)
        self.wait_for_backup()

    def wait_for_backup(self):
        """Returns a time after a backup that has all earlier writes."""
        def count():
            return self.log.read_text().count("new file")
        before = count()
        wait_until(lambda: count() >= before + 2, 60, "the backups go on")
        now = time.time()
        time.sleep(0.01)  # times have milliseconds
        return f"@{now:.3f}"


@pytest.fixture(scope="module")
def shared_site(start_cluster):
    site = Site(start_cluster("--together", "list:", shards=4))
    site.start_backups()
    site.cluster.nodes[0].kill()
    site.wait_for_backup()
    return site


@pytest.fixture
def site(shared_site):
    """An empty cluster that has lost one of three nodes, and is saved every second."""
    shared_site.client.call("FLUSHALL")
    return shared_site


def test_frequent_backups_do_not_inherit_the_count_of_nightly_ones(start_cluster):
    site = Site(start_cluster(count=1))
    site.run("backup", "--keep", 7)
    site.run("backup", "--every", "1s", code=2, says="such as --keep-for 30d")
    site.run("backup", "--every", "1s", "--keep", 7, code=2, says="leave out --keep")
    site.run("backup", "--keep-for", 30, code=2, says="with a unit")
    site.start_backups()
    site.run("backup", "--list", says="with --keep-for 7d")


def test_deletions_are_undone(site):
    client = site.client
    client.call("MSET", *(word for i in range(3000) for word in (f"cart:{i}", i)), "other", "old")
    client.pipeline([["SELECT", 3], ["SET", "cart:1", "of 3"], ["SELECT", 0]])
    before = site.wait_for_backup()
    client.call("DEL", *(f"cart:{i}" for i in range(3000)), "other")
    client.call("SET", "cart:7", "newer")
    site.wait_for_backup()
    choice = ("restore", "--at", before, "--match", "cart:*", "--db", 0)
    site.run(*choice, code=69, says="give --missing or --replace")
    site.run("restore", "--at", "2001-01-01", "--missing", code=2, says="no generation is from before")
    site.run("restore", "--at", "2101-01-01", "--missing", code=2, says="in the future")
    site.run("restore", "--match", "other", "--missing", says="give an earlier time")
    site.run(*choice, "--missing", "--dry-run", says="would restore 2,999 keys")
    assert client.call("DBSIZE") == 1, "a dry run changes nothing"
    done = site.run(*choice, "--missing", "--json")
    assert (done["restored_keys"], done["existing_keys"]) == (2999, 1), str(done)
    assert client.call("MGET", "cart:1", "cart:7") == [b"1", b"newer"] and client.call("DBSIZE") == 3000, (
        "only the missing keys that match are back")
    site.run(*choice, "--replace", says="restored 3,000 keys")
    assert client.call("GET", "cart:7") == b"7", "--replace overwrites"


def test_a_busy_queue_gets_its_jobs_back(site):
    client = site.client
    jobs = [b"%d" % number for number in range(5000)]
    client.call("LPUSH", "jobs", *jobs[:4000])
    before = site.wait_for_backup()
    client.call("DEL", "jobs")
    client.call("LPUSH", "jobs", *jobs[4000:])
    site.run("restore", "--at", before, "--match", "jobs", "--prefix", "old:", "--missing", says="'old:jobs'")
    client.pipeline([["LMOVE", "old:jobs", "jobs", "LEFT", "RIGHT"]] * 4000)
    assert client.call("LRANGE", "jobs", 0, -1) == jobs[::-1], "the queue has the old and the new jobs, in order"


def test_a_flush_is_undone_with_the_time_from_the_log(site):
    client = site.client
    earlier_log = len(site.node.whole_output())
    client.pipeline([["SET", "swapped", 1], ["SELECT", 3], ["SET", "flushed", 1], ["SELECT", 0]])
    client.pipeline([["SWAPDB", 0, 3], ["MULTI"], ["FLUSHDB"], ["EXEC"]])
    fill(client)
    words = [os.urandom(150) for _ in range(2000)]
    client.pipeline([*collections("large", words), *stream("stream:large", words), ["SET", "long", os.urandom(2**21)],
                     ["EXPIRE", "set:large", 864_000], ["HEXPIRE", "hash:large", 86_400, "FIELDS", 1, words[0]]])
    expected = contents(client)
    site.wait_for_backup()
    client.call("FLUSHALL")
    site.wait_for_backup()
    lines = re.findall(r"^(\S+) .* (SWAPDB 0 3|FLUSHDB of database 0|FLUSHALL) by user 'default' at 127.0.0.1:\d+$",
                       site.node.whole_output()[earlier_log:], re.MULTILINE)
    assert len(lines) == 3, site.node.output()
    waiter = site.node.connect()
    waiter.send(harness.request("BLMOVE", "list:short", "list:short", "LEFT", "LEFT", 0))
    site.run("restore", "--at", lines[-1][0], "--missing")
    waiter.reply()
    require_contents(client, expected)
    assert client.call("HTTL", "hash:large", "FIELDS", 1, words[0])[0] > 86_000, "a field keeps its time to live"
