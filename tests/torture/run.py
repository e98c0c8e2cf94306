"""One cluster under torture, from its founding to the verdict.

A run is a series of episodes. In each, an operation begins, one or two faults strike for a few seconds, and then the
cluster must become healthy and serve its clients again.
"""

import collections
import contextlib
import itertools
import os
import random
import sys
import time

from faults import FAULTS, lose_writes
from harness import Failed, require
from ledger import Ledger
from operations import OPERATIONS, backup
from support.workloads import PATIENCE, Clients

FAULT_SECONDS = (0.2, 4)  # from less than an election timeout to more than the clients' timeout
LONGEST_DELAY = 0.3  # seconds from the beginning of an operation or fault to the next fault
BACKUP_ATTEMPTS = 5  # a busy machine causes elections and timeouts, too


def name_of(kind):
    return kind.__name__.replace("_", "-")


def in_rounds(kinds, chance):
    """Yields the kinds for ever, shuffled anew for each round, so that even a short run has all of them."""
    while kinds:
        yield from chance.sample(kinds, len(kinds))


def result_of(generator):
    try:
        next(generator)
    except StopIteration as end:
        return end.value


class Run:
    def __init__(self, flags, testbed, seed):
        self.testbed = testbed
        self.random = None  # of the present episode, so that its draws do not depend on what earlier ones have met
        self.clients = self.ledger = None
        self.backed_up = 0  # writes of the ledger that were acknowledged before the last complete backup began
        self.findings = []
        self._flags = flags
        self._seed = seed
        self._begun = time.monotonic()
        self._tried, self._succeeded = collections.Counter(), collections.Counter()  # by kind

    def perform(self, seconds):
        with self._judging():
            self.testbed.found_cluster()
            self.clients = Clients(self._flags.clients, self.testbed.directory, self._seed, seconds + 5 * PATIENCE,
                                   [machine.address for machine in self.testbed.machines])
            self.ledger = Ledger(self.testbed)
            self.wait_for_progress()
            self._torture(time.monotonic() + seconds)
            self._audit()
        self.findings += self.clients.findings if self.clients else []

    def wait_for_progress(self):
        for condition in self.clients.progress(), self.ledger.progress():
            self.testbed.wait_until(condition, "the clients make progress without any fault")

    def summary(self):
        yield "faults      " + ", ".join(f"{self._tried[kind]} {name_of(kind)}" for kind in FAULTS)
        yield "completed   " + ", ".join(f"{self._succeeded[kind]} of {self._tried[kind]} {name_of(kind)}"
                                         for kind in OPERATIONS)
        if self.ledger:
            yield f"history     {self.clients.summary()}"
            yield f"ledger      {len(self.ledger.acknowledged):,} writes, {self.backed_up:,} in the last backup"
            yield f"audited     {', '.join(self.clients.audited) or 'no workload'}"

    @contextlib.contextmanager
    def _judging(self):
        try:
            yield
        except Failed as failure:
            self.findings.append(str(failure))

    def _tell(self, text):
        line = f"{time.monotonic() - self._begun:6.1f} s {self.clients.acknowledged:>9,} operations   {text}"
        print(line, file=sys.stderr, flush=True)
        with open(os.path.join(self.testbed.directory, "faults.log"), "a") as log:
            print(time.strftime("%T", time.gmtime()), line, file=log)

    def _wants(self, kind):
        return name_of(kind) not in self._flags.without

    def _torture(self, end):
        plan = random.Random(self._seed)
        faults, operations = (in_rounds(list(filter(self._wants, kinds)), plan) for kinds in (FAULTS, OPERATIONS))
        self.random = random.Random(plan.random())
        while time.monotonic() < end and not self.clients.findings:
            self._episode([*itertools.islice(operations, 1), *itertools.islice(faults, plan.randint(1, 2))],
                          plan.uniform(*FAULT_SECONDS))
            self.random.seed(plan.random())
        if self._wants(backup):
            require(any(self._episode([backup]) for _ in range(BACKUP_ATTEMPTS)),
                    "backups fail without any fault; see tools.log")
        if self._flags.plant_loss:
            self._episode([lose_writes])

    def _episode(self, kinds, seconds=0):
        """Begins these operations and faults, and ends them in reverse order. Returns the result of the first."""
        begun, texts, result = [], [], None
        for kind in kinds:
            generator = kind(self)
            texts.append(next(generator))
            begun.append((kind, generator))
            self._tried[kind] += 1
            time.sleep(LONGEST_DELAY * self.random.random() ** 2)
        self._tell("; ".join(texts) + (f"; for {seconds:.1f} s" if seconds else ""))
        time.sleep(seconds)
        for kind, generator in reversed(begun):
            result = result_of(generator)
            self._succeeded[kind] += bool(result)
        self.testbed.wait_until(self.testbed.is_healthy, "all nodes and shards serve again after the faults")
        self.wait_for_progress()
        return result

    def _audit(self):
        self._tell("reading all keys, checking the history, comparing the replicas, verifying the files")
        self.ledger.finish()
        with self._judging():
            self.clients.finish(self.testbed.binary)
        with self._judging():
            self.ledger.require_in(self.testbed.machines[0], len(self.ledger.acknowledged), "the cluster")
        self.testbed.examine()
