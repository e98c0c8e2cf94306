#!/usr/bin/env python3
"""Tests the reports of runs that crash or hang, in all commands, and that slow runs are not taken for hung ones.

usage: mistakes.py PROGRAM [TEST...]     PROGRAM is built from mistakes.cc
"""
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

PROGRAM = os.path.abspath(sys.argv.pop(1))
VIOLATED, USAGE = 1, 2
PLACE = r"s2, fiber 'worker', at \d+\.\d+ s"
# By the function that has the mistake: the property, and words of the report.
MISTAKES = {
    "holds_mutex": ("hang", "another fiber holds this std::mutex"),
    "awaits_future": ("hang", "blocks the thread"),
    "catches_all": ("hang", "catch (...) swallows"),
    "spins": ("hang", "a busy wait or an endless loop"),
    "yields": ("hang", "a busy wait that only yields"),
    "aborts": ("crash", "signal 6"),
    "exits": ("crash", "a call of exit()"),
    "fails_check": ("check", "CHECK failed: env.scheduler.cancelled()"),
    "throws": ("crash", "uncaught exception std::out_of_range: no such account"),
    "writes_null": ("crash", "a null pointer"),
    "calls_null": ("crash", "a null pointer"),
    "recurses": ("crash", "has overflowed its stack"),
    "lingers": ("crash", "put a fiber::Shield in that destructor"),
}


def replay(system, *more):
    """Returns the command of a run in which the worker starts once."""
    return [PROGRAM, "replay", "1", "--scenario", system, "--set", "duration=1s", "compute=0", "kills=0",
            "power_losses=0", "blackouts=0", "start_ambushes=0", *more]


class Mistakes(unittest.TestCase):
    def output(self, exit_code, command, **options):
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=280,
                              **options)
        self.assertEqual(done.returncode, exit_code, done.stdout)
        return " ".join(done.stdout.split())

    def assert_tells(self, report, mistake):
        self.assertRegex(report, PLACE)
        self.assertIn(MISTAKES[mistake][1], report)
        self.assertRegex(report, rf"mistakes\.cc:\d+ {mistake}")

    def test_a_report_names_machine_fiber_time_cause_and_stack(self):
        for mistake, (violated, _) in MISTAKES.items():
            with self.subTest(mistake):
                report = self.output(VIOLATED, replay(mistake))
                self.assertIn(f"FAIL seed 1 {violated} ", report)
                self.assert_tells(report, mistake)
                self.assertRegex(report, r" [1-9]\d* events")

    def test_all_commands_tell_the_same(self):
        for mistake in ("holds_mutex", "throws"):
            with self.subTest(mistake):
                case = f"cases/{mistake}-1"
                for command in (["sim", mistake, "--seed", "1", "--verify"], ["replay", f"{case}.case", "--node", "s2"],
                                ["shrink", f"{case}.case", "-j", "1"], ["explain", f"{case}-small.case", "-j", "1"]):
                    report = self.output(VIOLATED, [PROGRAM, *command])
                    self.assert_tells(report, mistake)
                    self.assertNotRegex(report, "diverged|not exactly as recorded|needs [1-9]")
                report = self.output(0, replay(mistake, "--at", "end"), input="nodes\n")
                self.assert_tells(report, mistake)
                self.assertIn("machine state", report)

    def test_a_crash_shrinks_to_the_fault_that_it_needs(self):
        report = self.output(VIOLATED, [PROGRAM, "sim", "aborts_after_restart", "-j", "1"])
        self.assertNotRegex(report, r" 0 (faults|events)")
        small = self.output(VIOLATED, [PROGRAM, "shrink", re.search(r"cases/\S+", report)[0], "-j", "1"])
        self.assertRegex(small, r"needs 1 of \d+ faults")

    def test_json_has_the_stack(self):
        report = json.loads(self.output(VIOLATED, [PROGRAM, "sim", "throws", "--seed", "1", "--json"]))
        self.assert_tells("{summary} {details}".format(**report["failures"][0]), "throws")

    def test_an_exception_of_the_judge_is_a_crash(self):
        self.assertRegex(self.output(VIOLATED, replay("throwing_judge")), "outside all machines: .*no verdict.*judge")

    def test_the_stack_needs_no_other_program(self):
        self.assert_tells(self.output(VIOLATED, replay("aborts"), env={"PATH": "/nowhere"}), "aborts")

    def test_the_limit_is_an_option(self):
        self.assertIn("raise --hang-after", self.output(VIOLATED, replay("computes_long")))
        for limit in ("0", "30s"):
            self.output(0, replay("computes_long", "--hang-after", limit))
        self.assertIn("--hang-after", self.output(USAGE, replay("spins", "--hang-after", "soon")))
        self.assertIn("--hang-after from 5.000 s", self.output(VIOLATED, replay("holds_mutex"), env={}))

    def test_slow_oracles_do_not_hang(self):
        self.output(0, replay("slow_oracles"))

    def test_a_run_that_gets_no_cpu_does_not_hang(self):
        with subprocess.Popen(replay("computes_often"), stdout=subprocess.PIPE, start_new_session=True) as run:
            for _ in range(3):
                time.sleep(0.1)
                os.killpg(run.pid, signal.SIGSTOP)
                time.sleep(0.4)
                os.killpg(run.pid, signal.SIGCONT)
            self.assertIn(b"pass seed 1", run.communicate(timeout=280)[0])

    def test_a_run_that_waits_for_a_person_does_not_hang(self):
        for command in (replay("prints_much", "--trace"), replay("computes_often", "--at", "150ms")):
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as run:
                run.stdout.read(1)
                time.sleep(1)
                self.assertNotIn(b"stands still", run.communicate(timeout=280)[0])
                self.assertEqual(run.returncode, 0)

    @unittest.skipUnless(shutil.which("strace"), "needs strace")
    def test_a_run_in_a_debugger_does_not_hang(self):
        self.output(0, ["strace", "-f", "-o", "/dev/null", *replay("computes_long")])


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    os.environ["MNEME_HANG_AFTER"] = "200ms"
    unittest.main()
