"""Kills the leader of three nodes repeatedly, while clients record every acknowledged write.

After each kill, writes must continue, the killed node must catch up after its restart, and every node must return every
acknowledged write. At the end leadership is transferred, and SIGTERM ends each node with exit code 0.
"""

import json
import time

import pytest

import harness
from harness import require
from support.writers import Writer, read_back

FIRST_WRITE_WITHIN = 10  # seconds after a kill; an election takes 1 to 2 with the default timeouts, and may fail once
CAUGHT_UP_WITHIN = 2000  # log entries


def wait_for_writes(writers, count, when):
    def acknowledged():
        for writer in writers:
            if writer.crash:
                raise writer.crash
        return sum(len(writer.acknowledged) for writer in writers)

    goal = acknowledged() + count
    harness.wait_until(lambda: acknowledged() >= goal, 120, f"{count} writes are acknowledged {when}")


def command(binary, *words):
    """Runs `mneme cluster` and returns its JSON output."""
    done = harness.run([binary, "cluster", *words, "--json"], 20)
    require(done.returncode == 0, f"mneme cluster {' '.join(words)}: exit code {done.returncode}; {done.stderr}")
    return json.loads(done.stdout)


def hand_over(binary, cluster):
    """Transfers leadership. Afterwards `mneme cluster status` must show the new leader, whichever node is asked."""
    leader = cluster.leader()
    transferee, other = [node for node in cluster.nodes if node is not leader]
    def shown_leader(status):
        return next(shard["leader"] for shard in status["shards"] if shard["group"] == harness.FIRST_SHARD)

    before = command(binary, "status", "--node", f"127.0.0.1:{other.port}")
    require(shown_leader(before) == leader.id, f"status names the leader, node {leader.id}: {before}")
    require(before["wrong"] == [] and len(before["nodes"]) == 3, f"status reports three nodes and no problem: {before}")
    shard = str(harness.FIRST_SHARD)
    done = command(binary, "transfer", shard, f"n{transferee.id}", "--node", f"127.0.0.1:{other.port}")
    require(done["outcome"] == "done", f"the transfer from {leader.id} to {transferee.id} succeeds: {done}")
    after = command(binary, "status", "--node", f"127.0.0.1:{leader.port}")
    require(shown_leader(after) == transferee.id, f"node {transferee.id} leads after the transfer: {after}")
    unknown = harness.run([binary, "cluster", "transfer", shard, "9", "--node", f"127.0.0.1:{other.port}"], 20)
    require(unknown.returncode == 2 and "node 9 is unknown" in unknown.stderr, unknown.stderr)
    shown = harness.run([binary, "cluster", "status", "--node", f"127.0.0.1:{other.port}"], 20).stdout
    require(all(f"n{n}" in shown for n in (1, 2, 3)) and max(map(len, shown.splitlines())) <= 100, shown)
    print(f"leadership transferred from node {leader.id} to node {transferee.id} in {done['ms']} ms")


def same_state(cluster):
    """Whether all nodes have applied the same entries and have equal digests."""
    seen = [{group: (one["applied"], one["digest"]) for group, one in n.groups().items()} for n in cluster.nodes]
    return seen[0] != {} and all(one == seen[0] for one in seen)


@pytest.mark.timeout(0)  # --rounds decides how long it takes
def test_acknowledged_writes_survive_kills_of_the_leader(binary, option, request):
    cluster = harness.Cluster(binary).start()
    leader = cluster.leader()
    acknowledged = []
    for round in range(option("rounds", 2)):
        ports = [n.port for n in cluster.nodes]
        writers = [Writer(round * 100 + i, ports) for i in range(6)]
        for writer in writers:
            writer.start()
            request.addfinalizer(writer.stop)
        wait_for_writes(writers, 1000, "before the kill")
        killed_at = time.monotonic()
        leader.kill()
        time.sleep(0.05)  # replies that were sent before the kill
        others = [n for n in cluster.nodes if n is not leader]

        def first():
            times = [t for w in writers for t, _, _ in list(w.acknowledged) if t > killed_at + 0.05]
            return min(times, default=None)

        first_at = harness.wait_until(first, FIRST_WRITE_WITHIN, "a write is acknowledged after the leader was killed")
        wait_for_writes(writers, 2 * CAUGHT_UP_WITHIN, "while the node is down")
        require(cluster.leader() in others, "another node leads")
        leader.start()
        back_at = time.monotonic()
        leader.wait_ready(30)

        def caught_up():
            index = [int(n.groups().get(harness.FIRST_SHARD, {}).get("applied", 0)) for n in cluster.nodes]
            return min(index) > 0 and min(index) >= max(index) - CAUGHT_UP_WITHIN

        harness.wait_until(caught_up, 30, "the killed node catches up while writes go on")
        caught_at = time.monotonic()
        wait_for_writes(writers, 500, "after the node has caught up")
        for writer in writers:
            writer.ending = True
        for writer in writers:
            writer.join(20)
            require(not writer.is_alive(), "a writer thread ends")
            if writer.crash:
                raise writer.crash
        harness.wait_until(lambda: same_state(cluster), 30,
                           "all nodes have applied the same entries and have equal digests")
        acknowledged += [a for w in writers for a in w.acknowledged]
        for node in cluster.nodes:
            read_back(node, acknowledged)
        print(
            f"round {round + 1}: {sum(len(w.acknowledged) for w in writers)} writes acknowledged, "
            f"{sum(w.unknown for w in writers)} of unknown outcome, {sum(w.refused for w in writers)} refused; "
            f"kill to first acknowledged write {first_at - killed_at:.3f} s, "
            f"restart to caught up {caught_at - back_at:.3f} s",
            flush=True,
        )
        leader = cluster.leader()
    hand_over(binary, cluster)
    for node in cluster.nodes:
        begun = time.monotonic()
        code = node.terminate()
        require(code == 0, f"SIGTERM ends node {node.id} with exit code {code}: {node.output()}")
        print(f"node {node.id} ended {time.monotonic() - begun:.3f} s after SIGTERM")
    for node in cluster.nodes:
        node.start()
    cluster.leader()
    for node in cluster.nodes:
        node.wait_ready()
        read_back(node, acknowledged)
    print(f"{len(acknowledged)} acknowledged writes read back from every node, and again after a restart of all nodes")
