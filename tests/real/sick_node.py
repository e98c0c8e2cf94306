"""Tests that three nodes go on serving while one has syncs that hang, a full disk, or a link that fails one way.

Prints the seconds from the fault until all healthy nodes serve all shards. No time fails a test:
tests/unit/node/sickness_test.cc holds the nodes to seconds, in virtual time.
"""

import os

import pytest

import harness
from harness import wait_until
from support import sickness
from support.sickness import OK, PATIENCE, Ward

SMALL = ["--segment", "2", "--checkpoint", "4", "--max-memory", "200mb"]

pytestmark = pytest.mark.namespace


def write_much(node, mebibytes):
    for number in range(mebibytes * 4):
        value = os.urandom(256 << 10)
        wait_until(lambda: node.ask("SET", f"large{number % 16}", value) == OK, PATIENCE, "a write succeeds")


def require_recovery(ward):
    ward.wait_until_healthy()
    wait_until(lambda: harness.replicas_agree(ward.nodes), PATIENCE, "all replicas have caught up")


@pytest.mark.parametrize("io", ["thread", "blocking", "adaptive"])
def test_the_others_serve_while_the_syncs_of_a_node_hang(binary, directory, io):
    if why := sickness.why_strace_fails():
        pytest.skip(why)
    with Ward(binary, directory, lambda _: [*SMALL, "--io", io]) as ward:
        sick = ward.busiest_leader()
        with sickness.hung_syncs(ward, sick) as healthy:
            wait_until(lambda: not sick.serves(0.2), PATIENCE, "a sync hangs")
            seconds = 0.2 + ward.seconds_until_service(healthy)
            wait_until(lambda: not sick.is_ready(), PATIENCE, "the sick node is not ready")
            before = sick.resident_kib()
            write_much(healthy[0], 64)
            growth = sick.resident_kib() - before
            assert growth < 48 << 10, f"the sick node grows by {growth} KiB while the others take 64 MiB"
            if io != "blocking":
                assert sick.readiness().startswith("disk stalled"), f"/readyz says {sick.readiness()!r}"
                assert not sick.led_groups(), "the sick node leads nothing"
        require_recovery(ward)
    print(f"{seconds:.1f} s until service")


def test_the_others_serve_while_the_disk_of_a_node_is_full(binary, directory):
    with Ward(binary, directory, lambda _: SMALL) as ward:
        sick = ward.busiest_leader()
        with sickness.full_disk(ward, sick) as healthy:
            wait_until(lambda: sick.info("storage").get("disk_full") == "1", PATIENCE, "the node notices")
            seconds = ward.seconds_until_service(healthy)
            write_much(healthy[0], 8)
            wait_until(lambda: sick.readiness().startswith("disk full"), PATIENCE, "the full node is not ready")
            wait_until(lambda: not sick.led_groups(), PATIENCE, "the full node leads nothing")
            spare = harness.Node(binary, ward.directory, 4, join=healthy[0].address, flags=[*SMALL, "--no-auth"],
                                 ip=sickness.BRIDGE)
            with sickness.full_disk(ward, healthy[1]):
                wait_until(lambda: healthy[0].ask("SET", "k", "v").startswith(b"-OOM disk full"), PATIENCE,
                           "writes are refused while two disks of three are full")
            ward.seconds_until_service(healthy)
        require_recovery(ward)

        spare.start()
        wait_until(lambda: healthy[0].ask("MNEME.MAP").count(b'"state":"up"') == 4, PATIENCE, "a fourth node is up")
        with sickness.full_disk(ward, sick):
            wait_until(lambda: sick.info("storage").get("disk_full") == "1", PATIENCE, "the node notices")
            done = harness.run([binary, "cluster", "drain", f"n{sick.id}", "--node", healthy[0].address], 2 * PATIENCE)
            assert done.returncode == 0, f"the full node is drained: {done.stdout}{done.stderr}"
        spare.kill()
    print(f"{seconds:.1f} s until service")


def test_all_nodes_serve_while_a_link_fails_one_way(binary, directory):
    with Ward(binary, directory, lambda _: SMALL) as ward:
        sender = ward.busiest_leader()
        third = ward.nodes[(sender.id + 1) % 3]
        with sickness.one_way(ward, sender) as healthy:
            seconds = ward.seconds_until_service(healthy)
            wait_until(lambda: len(third.led_groups()) == 5, PATIENCE, "the node that both reach leads all groups")
            ward.wait_until_healthy()
        require_recovery(ward)
    print(f"{seconds:.1f} s until service")
