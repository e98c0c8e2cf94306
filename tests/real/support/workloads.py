"""Loads real nodes with the simulator's clients (tests/torture/clients.cc), and judges them with its checker.

    clients = Clients(program, directory, seed, longest_s, addresses)
    ...                                     # faults
    clients.finish(binary)                  # when all nodes serve again
    require(not clients.findings, ...)
"""

import os
import subprocess
import threading

import harness
from harness import require

PATIENCE = 120  # seconds for anything that a sound cluster does at once, even on a busy machine
LEAST_PROGRESS = 100  # acknowledged operations


class Clients:
    def __init__(self, program, directory, seed, longest_s, addresses, flags=()):
        self.acknowledged = self.unknown = self.refused = 0  # operations of the history
        self.findings = []  # "PROPERTY: SENTENCE"
        self.audited = []  # workloads
        self.history = os.path.join(directory, "history.jsonl")
        command = [program, *flags, str(seed), f"{longest_s:.0f}s", self.history, *addresses]
        self._process = harness.adopt(subprocess.Popen(command, stdout=subprocess.PIPE, errors="replace"))
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self):
        for line in self._process.stdout:
            kind, rest = line.rstrip().split(" ", 1)
            if kind == "operations":
                self.acknowledged, self.unknown, self.refused = map(int, rest.split())
            else:
                {"finding": self.findings, "audited": self.audited}[kind].append(rest)

    def progress(self, operations=LEAST_PROGRESS):
        """Returns a condition that holds when this many more operations are acknowledged."""
        goal = self.acknowledged + operations

        def is_reached():
            require(self._process.poll() is None, f"the clients ended with {self._process.poll()}")
            return self.acknowledged >= goal

        return is_reached

    def finish(self, binary):
        """Lets the clients audit the data, and checks their history. Adds to `findings`."""
        self._process.terminate()
        self._reader.join()
        require(self._process.wait() == 0, f"the clients ended with {self._process.poll()}")
        require(self.acknowledged >= LEAST_PROGRESS, f"{self.acknowledged} operations are too few to judge")
        checked = harness.run([binary, "check", self.history], None)  # the checker's budget counts steps
        report = (checked.stdout + checked.stderr).strip()
        require(checked.returncode in (0, 1), f"the checker has no verdict: {report}")
        if checked.returncode == 1:
            self.findings.append(f"linearizable: {report}")

    def kill(self):
        self._process.kill()

    def summary(self):
        return (f"{self.acknowledged:,} acknowledged operations, {self.unknown:,} of unknown outcome, "
                f"{self.refused:,} refused")
