"""The faults of a torture run. Each is a generator: it strikes, yields what it has done, and then heals.

Two faults may overlap, so a node may be down or stopped already.
"""

import errno
import os
import shutil
import signal
import tempfile


def names(machines):
    return ",".join(sorted(machine.name for machine in machines))


def some(run):
    return run.random.sample(run.testbed.machines, run.random.choice([1, 1, 2]))


def killed(machines):
    for machine in machines:
        machine.kill()
    yield f"kill -9 {names(machines)}"
    for machine in machines:
        machine.start()


def dropping(text, rules):
    """`rules`: for each machine, an nftables expression that matches the arriving packets to drop."""
    for machine, rule in rules.items():
        machine.drop([*machine.dropped, rule])
    yield text
    for machine in rules:
        machine.drop([])


def coming_from(machines):
    return "ip saddr { " + ", ".join(machine.host.address for machine in machines) + " }"


def kill(run):
    yield from killed(some(run))


def kill_all(run):
    yield from killed(run.testbed.machines)


def pause(run):
    machines = some(run)
    for machine in machines:
        machine.signal(signal.SIGSTOP)
    yield f"SIGSTOP {names(machines)}"
    for machine in machines:
        machine.signal(signal.SIGCONT)


def partition(run):
    """Clients still reach both sides, so a deposed leader can give stale replies."""
    left = some(run)
    right = [machine for machine in run.testbed.machines if machine not in left]
    rules = {machine: coming_from(right if machine in left else left) for machine in run.testbed.machines}
    yield from dropping(f"partition {names(left)} | {names(right)}", rules)


def one_way(run):
    machine, *senders = run.random.sample(run.testbed.machines, run.random.randint(2, len(run.testbed.machines)))
    yield from dropping(f"drop packets from {names(senders)} to {machine.name}", {machine: coming_from(senders)})


def packet_loss(run):
    machines, percent = some(run), run.random.choice([5, 20, 50, 100])
    rule = f"meta l4proto tcp numgen random mod 100 <= {percent - 1}"
    yield from dropping(f"drop {percent} % of the packets to {names(machines)}", dict.fromkeys(machines, rule))


def full_disk(run):
    machine, left = run.random.choice(run.testbed.machines), run.random.choice([0, 0, 1 << 20])
    machine.is_full = machine.was_full = True
    with tempfile.TemporaryFile(dir=machine.disk) as ballast:
        while (free := shutil.disk_usage(machine.disk).free) > left:
            try:
                os.posix_fallocate(ballast.fileno(), ballast.seek(0, os.SEEK_END), free - left)
            except OSError as error:  # the node may have taken some of the room meanwhile
                if error.errno != errno.ENOSPC:
                    raise
        yield f"full disk on {machine.name}"
    machine.is_full = False


def lose_writes(run):
    """The planted bug: all disks forget their newest writes, as if every fsync had lied before a power loss."""
    machines = run.testbed.machines
    for machine in machines:
        machine.signal(signal.SIGSTOP)
    for machine in machines:
        os.waitid(os.P_PID, machine.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        shutil.copytree(machine.data, machine.data + ".old")
    for machine in machines:
        machine.signal(signal.SIGCONT)
    for _ in range(4):
        run.wait_for_progress()
    for machine in machines:
        machine.kill()
        shutil.rmtree(machine.data)
        os.rename(machine.data + ".old", machine.data)
    yield "PLANTED: all disks lose their newest writes"
    for machine in machines:
        machine.start()


FAULTS = [kill, kill_all, pause, partition, one_way, packet_loss, full_disk]
