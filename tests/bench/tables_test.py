"""Tests script/bench --write with made-up figures, on a copy of the page. Needs no build, and measures nothing."""
import argparse
import contextlib
import io
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import capacity
import main
import scale
import tables
from common import ROOT, Figure, Problem, Report

FIGURES = re.compile(r"<!-- figures: (\w+) -->.*?<!-- end of the figures: \1 -->", re.DOTALL)


def measure(report: Report, _: argparse.Namespace) -> None:
    report.add(Figure("any", "a|b", "x peer", 1.5, details={"ours/s": 3000.0, "p99 us": "1/2"}))


class Write(unittest.TestCase):
    def setUp(self) -> None:
        self.old = tables.PAGE.read_text()
        self.page = Path(self.enterContext(tempfile.TemporaryDirectory()), "page.md")
        self.page.write_text(self.old)
        self.measure = mock.Mock(side_effect=measure)
        self.commit = self.enterContext(mock.patch.object(tables, "measured_commit", return_value="abc1234"))
        self.enterContext(mock.patch.object(tables, "PAGE", self.page))
        self.enterContext(mock.patch.dict(main.PARTS, dict.fromkeys(main.PARTS, self.measure)))
        self.enterContext(mock.patch.dict(os.environ, MNEME_BENCH_BINARY=""))
        self.enterContext(mock.patch("shutil.which", return_value="found"))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def bench(self, *words: str) -> int:
        with mock.patch("sys.argv", ["bench", "--write", *words]):
            return main.main()

    def test_replaces_every_table_and_no_other_text(self) -> None:
        self.assertEqual(self.bench(), 0)
        new = self.page.read_text()
        self.assertEqual(FIGURES.sub("", new), FIGURES.sub("", self.old))
        self.assertEqual(new.count("Commit abc1234"), len(main.PARTS))
        rows = ["| figure | result | ours/s |", "|---|---:|---:|", "| a\\|b | 1.50 x peer | 3,000 |"]
        self.assertEqual(re.findall(r"^\|.*", new, re.MULTILINE), rows * len(main.PARTS))

    def test_a_failed_part_keeps_no_figure_of_another_commit(self) -> None:
        main.PARTS["echo"] = mock.Mock(side_effect=Problem("no server\nits log"))
        self.assertEqual(self.bench(), 1)
        self.assertIn(f"{tables.processors()}.\n\nNot measured: no server\n\n<!-- end of the figures: echo",
                      self.page.read_text())

    def test_named_parts_are_renewed_alone_and_stay_after_an_interruption(self) -> None:
        main.PARTS["single"] = mock.Mock(side_effect=KeyboardInterrupt)
        self.assertRaises(KeyboardInterrupt, self.bench, "echo", "single")
        changed = [found[1] for found in FIGURES.finditer(self.page.read_text()) if found[0] not in self.old]
        self.assertEqual(changed, ["echo"])

    def test_refuses_a_partial_table_or_a_missing_marker_before_it_measures(self) -> None:
        for words in (["--scale", "2"], ["--quick"], ["--only", "SET"]):
            self.assertRaises(SystemExit, self.bench, *words)
        self.page.write_text(self.old.replace("<!-- figures: sim -->", ""))
        self.assertRaises(SystemExit, self.bench)
        self.measure.assert_not_called()

    def test_writes_nothing_if_the_commit_changes_meanwhile(self) -> None:
        self.commit.side_effect = ["abc1234", "def5678"]
        self.assertEqual(self.bench(), 1)
        self.assertEqual(self.page.read_text(), self.old)


class Sources(unittest.TestCase):
    @unittest.skipUnless(shutil.which("git"), "needs git")
    def test_uncommitted_code_is_refused(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "a.cc").touch()
            for words in (["init", "-q"], ["add", "a.cc"]):
                subprocess.run(["git", *words], cwd=folder, check=True)
            self.assertRaisesRegex(Problem, "commit your changes", tables.measured_commit, folder)

    @unittest.skipUnless(shutil.which("git"), "needs git")
    def test_the_plot_that_a_part_has_written_is_no_change_of_the_code(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            plot = Path(folder, capacity.PLOT.relative_to(ROOT))
            plot.parent.mkdir(parents=True)
            plot.touch()
            for words in (["init", "-q"], ["add", "."], ["commit", "-qm", "plot", "--no-gpg-sign"]):
                subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=", *words], cwd=folder, check=True)
            before = tables.measured_commit(folder)
            plot.write_text("<svg/>")
            self.assertEqual(tables.measured_commit(folder), before)

    def test_a_large_cluster_is_one_row(self) -> None:
        phases = [{"name": name, "virtual_s": 10, "cpu_s": 2} for name in ("start", "idle", "grow", "lose")]
        result = {"converged": True, "wrong": 0, "phases": phases, "cpu_s": 8, "cpu_ms_per_operation": 1, "peak_mib": 7}
        self.assertIn("| big | 8 CPU s | 10 | 10 | 10 | 5.00 | 1 | 7 |", tables.table([scale.figure_of("big", result)]))


if __name__ == "__main__":
    unittest.main()
