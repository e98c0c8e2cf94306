"""Runs the tools of backups on a full disk, as process 1, and without the files of time zones, as in a container."""
import os
import signal
import socket
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.imports import node_and_client

MIB = 1 << 20


class Site:
    def __init__(self, binary):
        self.binary = binary
        self.node, self.client = node_and_client(binary)

    def run(self, *words, code=0, says="", **variables):
        done = harness.run([self.binary, *map(str, words)],
                           env=harness.surroundings({"MNEME_NODE": self.node.address, **variables}))
        assert done.returncode == code and says in done.stdout + done.stderr, str(done)
        return harness.as_json(done.stdout)

    def replace_data(self, size=MIB):
        self.client.pipeline([["FLUSHALL"], ["SET", "data", os.urandom(size)]])

    def generations(self, place):
        return [one["generation"] for one in self.run("backup", place, "--list", "--json")["generations"]]


@pytest.fixture
def site(binary):
    return Site(binary)


@pytest.fixture
def disk(directory, small_disk):
    return Path(small_disk(directory, 4 * MIB))


def fill(path):
    with open(path, "wb", buffering=0) as file:
        try:
            while True:
                file.write(bytes(4096))
        except OSError:
            pass


@pytest.mark.namespace
def test_a_full_disk_is_thinned_first(site, disk):
    place = disk / "thinned"
    for _ in range(3):
        site.replace_data()
        site.run("backup", place, "--keep", 3)
    fill(disk / "other")  # not even a catalogue fits
    site.replace_data(MIB // 2)
    site.run("backup", place, says="the place is full")
    assert site.generations(place) == [2, 3, 4], "only the generation that was due is gone"
    site.run("verify", place, says="is intact")
    site.replace_data(5 * MIB)
    site.run("backup", place, "--keep-for", "1s", code=74, says="make room")
    assert site.generations(place)[-1] == 4, "the last generation stays although the new one does not fit"
    site.run("verify", place, says="is intact")


@pytest.mark.namespace
def test_the_last_good_generation_stays(site, disk):
    place = disk / "spoilt"
    for _ in range(2):
        site.replace_data(MIB // 4)
        site.run("backup", place, "--keep", 4)
    before = set((place / "sorted").iterdir())
    site.replace_data(MIB // 4)
    site.run("backup", place)
    newest = max(set((place / "sorted").iterdir()) - before, key=lambda path: path.stat().st_size)
    newest.write_bytes(newest.read_bytes()[::-1])
    site.client.call("FLUSHALL")
    site.run("backup", place)
    site.replace_data(5 * MIB)
    site.run("backup", place, "--keep", 1, code=74, says="make room")
    assert site.generations(place) == [2, 4], "neither a damaged nor an empty generation counts as good"
    site.run("restore", place, "--generation", 2, "--replace", says="restored 1 key")


@pytest.mark.namespace
def test_sigterm_ends_a_tool_that_is_process_1(site):
    place = harness.temporary_directory()
    site.run("backup", place)
    with socket.create_server((harness.LOOPBACK, 0)) as silent:
        silent.settimeout(60)
        address = f"{harness.LOOPBACK}:{silent.getsockname()[1]}"
        for words in (["backup", place, "--every", "1s"], ["restore", place], ["export", "/dev/null"],
                      ["import", f"redis://{address}"], ["cluster", "init"]):
            command = ["unshare", "--pid", "--fork", "--kill-child", site.binary, *words, "--node", address]
            parent = harness.start(command, f"{harness.temporary_directory()}/log")
            with silent.accept()[0]:
                os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), signal.SIGTERM)
                wait_until(lambda: parent.poll() is not None, 60, f"{words[0]} ends")
            assert parent.returncode == 128 + signal.SIGTERM, f"{words[0]} ends with {parent.returncode}"


def test_a_time_zone_is_used_or_refused(site):
    place, no_zones = harness.temporary_directory(), harness.temporary_directory()
    site.run("backup", place)
    at = ("restore", place, "--dry-run", "--missing", "--at")
    site.run(*at, "14:05", code=2, says="which this system lacks", TZ="Europe/Berlin", TZDIR=no_zones)
    for zone in "Europe/Berln", "Berlin", "Europe", ":/nowhere", "Etc/GMT+15":
        site.run(*at, "14:05", code=2, says="which this system lacks", TZ=zone)
    site.run(*at, "now", TZ="Europe/Berlin", TZDIR=no_zones)
    site.run(*at, "2001-01-03 14:05 +01:00", code=2, says="13:05:00 UTC", TZ="Europe/Berlin", TZDIR=no_zones)
    site.run(*at, "2001-07-03 14:05", code=2, says="12:05:00 UTC", TZ="CET-1CEST,M3.5.0,M10.5.0/3", TZDIR=no_zones)
    site.run(*at, "2001-07-03 14:05", code=2, says="14:05:00 UTC", TZ="UTC", TZDIR=no_zones)
    if os.path.exists("/usr/share/zoneinfo/Europe/Berlin"):
        site.run(*at, "2001-01-03 14:05", code=2, says="13:05:00 UTC", TZ="Europe/Berlin")
