"""`script/torture --sick`: makes one of three nodes after the other sick, while they run job queues under a memory cap
and another client sends the costliest commands."""

import itertools
import random
import shutil
import sys
import tempfile
import threading
import time

from crowds import Crowds
from harness import Closed, Failed
from jobs import Jobs
from support import costly_commands
from support.sickness import PATIENCE, SICKNESSES, Ward

LONGEST_GAP = 5  # seconds
SICK_SECONDS = (8, 15)
DISK_BYTES = 4 << 30  # of a tmpfs, which takes only the memory that it uses
MEMORY_CAP = ["prlimit", f"--data={512 << 20}"]  # as `ulimit -d`
IO_WAYS = ["thread", "adaptive", "thread"]
PIPELINE_SECONDS = 5  # no limit ends a pipeline, and a single one should not take the whole run


def name_of(sickness):
    return sickness.__name__.replace("_", "-")


class CostlyClient(threading.Thread):
    """Faults may fail any of its commands, so their replies are not judged."""

    def __init__(self, nodes, seed, log):
        super().__init__(daemon=True)
        self.answered = 0
        self.over = threading.Event()
        self._nodes, self._log = nodes, log
        self._built = {}  # _size_of() by the name of the data, which is built again when a recipe has changed it
        self._random = random.Random(seed)

    def run(self):
        while not self.over.wait(0.1):
            recipe = self._random.choice(costly_commands.all_recipes())
            try:
                connection = self._random.choice(self._nodes).connect(PATIENCE)
                with connection.socket:
                    self._try(connection, recipe)
            except (OSError, Closed, Failed):
                pass

    def _try(self, connection, recipe):
        self._note(f"data for {recipe.text}")
        for name in recipe.data:
            if self._size_of(connection, name) != self._built.get(name):
                costly_commands.build(connection, [name])
                self._built[name] = self._size_of(connection, name)
        mode, most = self._random.choice(costly_commands.MODES), costly_commands.MAX_QUEUED
        self._note(f"{recipe.text} ({mode})")
        if mode == "pipelined":
            began = time.monotonic()
            costly_commands.exchange(connection, recipe.request("alone"))
            most = int(PIPELINE_SECONDS / (time.monotonic() - began))
        self.answered += not costly_commands.exchange(connection, recipe.request(mode, most)).closed
        costly_commands.remove_results(connection)

    def _note(self, text):
        with open(self._log, "a") as log:
            print(time.strftime("%H:%M:%S", time.gmtime()), text, file=log)

    @staticmethod
    def _size_of(connection, name):
        return connection.ask("MEMORY", "USAGE", costly_commands.keys_of(name)[0])


def make_sick(ward, jobs, sicknesses, seconds, chance):
    """Returns the number of episodes. Each sickness comes once before any comes again."""
    end = time.monotonic() + seconds
    rounds = (chance.sample(sicknesses, len(sicknesses)) for _ in itertools.count())
    for episode, sickness in enumerate(itertools.chain.from_iterable(rounds)):
        if time.monotonic() >= end:
            return episode
        node = ward.nodes[episode % len(ward.nodes)]
        jobs.occasion = f"{name_of(sickness)} on n{node.id}"
        print(f"{seconds - (end - time.monotonic()):6.1f} s  {jobs.occasion}", file=sys.stderr, flush=True)
        with sickness(ward, node) as healthy:
            jobs.judge_only(healthy)
            time.sleep(chance.uniform(*SICK_SECONDS))
        ward.wait_until_healthy()
        jobs.judge_only(ward.nodes)


def perform(flags, directory, lines, findings):
    def flags_of(number):
        return ["--max-memory", "230mb", "--segment", "16", "--io", IO_WAYS[number - 1]]

    with Ward(flags.binary, directory, flags_of, DISK_BYTES, MEMORY_CAP, 16 if flags.crowds else 4) as ward:
        jobs = Jobs(ward.nodes)
        costly = (Crowds if flags.crowds else CostlyClient)(ward.nodes, flags.seed, f"{directory}/costly.log")
        if "costly" not in flags.without:
            costly.start()
        try:
            sicknesses = [sickness for sickness in SICKNESSES if name_of(sickness) not in flags.without]
            lines.append(f"episodes    {make_sick(ward, jobs, sicknesses, flags.seconds, random.Random(flags.seed))}")
        finally:
            jobs.stop()
            costly.over.set()
            gap, place = jobs.longest_gap
            lines += [f"costly      {costly.answered} requests answered",
                      f"aborts      {sum(not node.alive() for node in ward.nodes)}",
                      f"longest gap {gap:.1f} s ({place})"]
        lines.append("peak memory " + ", ".join(f"{node.resident_kib(peak=True) >> 10} MiB" for node in ward.nodes))
        lost = jobs.lost()
        lines.append(f"jobs        {len(jobs.acknowledged)} acknowledged, {len(jobs.done)} done, {len(lost)} lost")
        if lost:
            findings.append(f"{len(lost)} acknowledged jobs are lost, such as {min(lost)[:20]!r}")
        if not jobs.done:
            findings.append("no job was done")
        if gap > LONGEST_GAP:
            findings.append(f"a healthy node did not serve for {gap:.1f} s; the limit is {LONGEST_GAP} s")


def torture(flags):
    """Returns whether the run has passed. Keeps the logs only if there are findings."""
    directory = tempfile.mkdtemp(prefix=f"mneme-torture-{flags.seed}-")
    print(f"seed {flags.seed}: 3 nodes for {flags.seconds:g} s, logs in {directory}", file=sys.stderr, flush=True)
    lines, findings = [], []
    try:
        perform(flags, directory, lines, findings)
    except Failed as failure:
        findings.append(str(failure))
    finally:
        if not findings:
            shutil.rmtree(directory)
    lines += [f"FOUND       {finding}" for finding in findings] + [f"evidence    {directory}"] * bool(findings)
    print(f"{'FAIL' if findings else 'PASS'} torture --sick seed {flags.seed}", *lines, sep="\n  ", flush=True)
    return not findings
