"""What an operator does during the faults of a torture run.

Each operation is a generator. It begins on a healthy cluster and yields what it does; faults strike and heal; then it
waits for its end, and returns whether it has succeeded.
"""

import os

WAIT = ["--wait", "30s"]
BACKUP_RATE = "8mb"  # per second, so that a backup lasts into the faults


def on_shard(run, *words):
    tool = run.testbed.tool(run.random.choice(run.testbed.machines), "cluster", *words, *WAIT)
    yield " ".join(map(str, words))
    return tool.succeeded()


def draw_shard(run):
    """Returns the group and the nodes of a shard, or of the shard map. The leader is the last node."""
    shard = run.random.choice(run.testbed.status["shards"])
    return shard["group"], sorted((one["node"] for one in shard["replicas"]), key=lambda id: id == shard["leader"])


def split(run):
    return on_shard(run, "split", max(run.testbed.status["shards"][1:], key=lambda shard: shard["bytes"])["group"])


def move(run):
    group, holders = draw_shard(run)
    target = min((machine.id for machine in run.testbed.machines), key=holders.count)
    return on_shard(run, "move", group, f"n{run.random.choice(holders)}", f"n{target}")


def transfer(run):
    group, holders = draw_shard(run)
    return on_shard(run, "transfer", group, f"n{holders[0]}")


def join(run, machine):
    machine.start_empty("--join", ",".join(other.address for other in run.testbed.others(machine)))


def leave(run, machine, verb):
    """Repeats `mneme cluster VERB` until all other nodes know that the machine's node is removed."""
    others = run.testbed.others(machine)
    command = [others[0], "cluster", verb, f"n{machine.id}", *WAIT]

    def knows(other):
        status = run.testbed.status_at(other)
        return status and any((node["id"], node["state"]) == (machine.id, "removed") for node in status["nodes"])

    tool = run.testbed.tool(*command)
    yield f"{verb} n{machine.id} on {machine.name}"
    if not tool.succeeded():
        run.testbed.wait_until(lambda: knows(others[0]) or run.testbed.tool(*command).succeeded(), f"{verb} succeeds")
    run.testbed.wait_until(lambda: all(map(knows, others)), f"all nodes know that n{machine.id} is removed")


def remove(run):
    """A node is drained and removed. Then an empty one joins."""
    machine = run.random.choice(run.testbed.machines)
    machine.is_leaving = True
    yield from leave(run, machine, "remove")
    join(run, machine)
    return True


def replace(run):
    """A machine loses its disk, and joins as a new node at the same address."""
    machine = run.random.choice(run.testbed.machines)
    join(run, machine)
    yield from leave(run, machine, "replace")
    return True


def backup(run):
    """All backups go to one folder. If a backup fails, the one before must still be usable."""
    testbed, spare = run.testbed, run.testbed.spare
    folder = os.path.join(testbed.directory, "backup")
    acknowledged = len(run.ledger.acknowledged)
    tool = testbed.tool(run.random.choice(testbed.machines), "backup", folder, "--rate", BACKUP_RATE)
    yield "backup"
    if succeeded := tool.succeeded():
        run.backed_up = acknowledged
    if run.backed_up:
        spare.start_empty("--shards", "3")
        testbed.wait_until(lambda: spare.ask_all([["DBSIZE"]]) == [b":0\r\n"], "an empty node serves")
        testbed.wait_until(lambda: testbed.tool(spare, "restore", folder).succeeded(), "the backup is restored")
        run.ledger.require_in(spare, run.backed_up, "the restored backup")
        spare.kill()
    return succeeded


OPERATIONS = [split, move, transfer, remove, replace, backup]
