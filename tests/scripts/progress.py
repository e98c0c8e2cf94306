"""Tests that script/ninja shows progress without a terminal, and passes on the messages and the failure of a build."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[2] / "script" / "ninja"
RULES = """
rule quick
  command = touch $out
rule waiting
  command = timeout 60 sh -c 'until [ -e go ]; do sleep 0.1; done'; echo 'error: it is broken'; false
build first: quick
build second: waiting first
"""


class Progress(unittest.TestCase):
    def test_progress_during_a_long_step_and_then_its_error(self):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "build.ninja").write_text(RULES)
            with subprocess.Popen([SCRIPT, "-C", folder], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                  env={**os.environ, "MNEME_PROGRESS_SECONDS": "1"}) as build:
                has_progress = any(line.startswith("building: 1 of 2 steps done after") for line in build.stderr)
                Path(folder, "go").touch()
                output = build.communicate()[0]
        self.assertTrue(has_progress)
        self.assertIn("\nerror: it is broken\n", output)
        self.assertEqual(build.returncode, 1)


unittest.main()
