"""Tests script/bench --write with made-up figures on a copy, and that the real pages agree with their rows.

Needs no build, and measures nothing. Without matplotlib, it skips only the test that draws.
"""
import argparse
import contextlib
import io
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import main
import plots
import publish
import scale
import summary
import tables
from common import Figure, Problem, Report

STALE = "run python3 tests/bench/publish.py"


def measure(report: Report, _: argparse.Namespace) -> None:
    report.add(Figure("any", "a|b", "x peer", 1.5, details={"ours/s": 3000.0, "p99 us": "1/2"}))


def copy_pages(test: unittest.TestCase) -> Path:
    """Lets publish.py work on a copy until the test ends."""
    folder = Path(test.enterContext(tempfile.TemporaryDirectory()))
    shutil.copy(publish.FOLDER / "figures.json", folder)
    test.enterContext(mock.patch.object(publish, "FOLDER", folder))
    return folder


class Write(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = copy_pages(self)
        self.page = self.folder / "figures.json"
        self.old = publish.read()
        self.measure = mock.Mock(side_effect=measure)
        self.commit = self.enterContext(mock.patch.object(tables, "measured_commit", return_value="abc1234"))
        self.draw = self.enterContext(mock.patch.object(publish, "draw"))
        self.enterContext(mock.patch.dict(main.PARTS, dict.fromkeys(main.PARTS, self.measure)))
        self.enterContext(mock.patch.dict(os.environ, MNEME_BENCH_BINARY=""))
        self.enterContext(mock.patch("shutil.which", return_value="found"))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def bench(self, *words: str) -> int:
        with mock.patch("sys.argv", ["bench", "--write", *words]):
            return main.main()

    def test_a_whole_run_replaces_every_row(self) -> None:
        self.assertEqual(self.bench(), 0)
        part = {"commit": "abc1234", "machine": tables.processors(), "turns": 5, "missing": [],
                "rows": [{"figure": "a|b", "result": "1.50 x peer", "ours/s": "3,000"}]}
        self.assertEqual(json.loads(self.page.read_text()), dict.fromkeys(main.PARTS, part))

    def test_show_prints_the_method_and_the_saved_rows_and_measures_nothing(self) -> None:
        self.bench("scale")
        self.measure.reset_mock()
        with mock.patch("sys.argv", ["bench", "--show", "scale"]), contextlib.redirect_stdout(io.StringIO()) as out:
            self.assertEqual(main.main(), 0)
        self.assertIn(str(scale.__doc__).strip(), out.getvalue())
        self.assertIn("at commit abc1234", out.getvalue())
        self.assertIn("figure       result  ours/s\na|b     1.50 x peer   3,000\n", out.getvalue())
        self.measure.assert_not_called()

    def test_no_figure_outlives_its_row_in_the_summary_or_the_plots(self) -> None:
        self.bench()
        words = (self.folder / "BENCHMARKS.md").read_text().split()
        self.assertEqual(" ".join(words).count(summary.UNKNOWN), summary.TEMPLATE.read_text().count("{{"))
        self.draw.assert_called_with(plots.plots({}))

    def test_a_later_part_leaves_the_others_their_commit(self) -> None:
        self.bench()
        self.commit.return_value = "def5678"
        self.bench("echo", "--turns", "2")
        origins = {name: (one.commit, one.turns) for name, one in publish.read().items()}
        self.assertEqual(origins, dict.fromkeys(main.PARTS, ("abc1234", 5)) | {"echo": ("def5678", 2)})

    def test_a_failed_part_keeps_no_figure_of_another_commit(self) -> None:
        main.PARTS["echo"] = mock.Mock(side_effect=Problem("no server\nits log"))
        self.assertEqual(self.bench("echo"), 1)
        self.assertEqual(publish.read()["echo"], tables.Section("abc1234", tables.processors(), 5, [], ["no server"]))

    def test_named_parts_are_renewed_alone_and_stay_after_an_interruption(self) -> None:
        main.PARTS["single"] = mock.Mock(side_effect=KeyboardInterrupt)
        self.assertRaises(KeyboardInterrupt, self.bench, "echo", "single")
        self.assertEqual([name for name, one in publish.read().items() if one != self.old.get(name)], ["echo"])

    def test_refuses_a_partial_table_a_damaged_page_or_missing_matplotlib_before_it_measures(self) -> None:
        for words in (["--scale", "2"], ["--quick"], ["--only", "SET"]):
            self.assertRaises(SystemExit, self.bench, *words)
        with mock.patch.object(publish, "draw", side_effect=Problem("no matplotlib")):
            self.assertRaises(SystemExit, self.bench)
        whole = self.page.read_text()
        for damaged in (whole.replace('"result"', '"r"', 1), whole.replace('"commit"', '"c"', 1), whole[:-9], "[]"):
            self.page.write_text(damaged)
            self.assertRaises(SystemExit, self.bench)
        self.measure.assert_not_called()

    def test_writes_nothing_if_the_commit_changes_meanwhile(self) -> None:
        self.commit.side_effect = ["abc1234", "def5678"]
        self.assertEqual(self.bench(), 1)
        self.assertEqual(publish.read(), self.old)


class Pages(unittest.TestCase):
    def test_pages_and_plots_are_those_of_the_rows(self) -> None:
        sections = publish.read()
        self.assertEqual((publish.FOLDER / "figures.json").read_text(), tables.to_json(sections), STALE)
        self.assertEqual((publish.FOLDER / "BENCHMARKS.md").read_text(), summary.page(sections), STALE)
        for name, plot in plots.plots(sections).items():
            self.assertTrue(plots.digest(plot) in (publish.FOLDER / name).read_text(), f"{name}: {STALE}")

    def test_summary_and_plots_find_their_rows_unless_a_part_says_why_not(self) -> None:
        sections = publish.read()
        with mock.patch.object(tables, "select", wraps=tables.select) as select:
            summary.page(sections)
            plots.plots(sections)
        excused = [one.rows for one in sections.values() if one.missing]
        lost = [call.args[1:] for call in select.call_args_list
                if not tables.select(*call.args) and call.args[0] not in excused]
        self.assertEqual(lost, [])

    def test_the_summary_has_no_typed_figure(self) -> None:
        text = summary.PLACEHOLDER.sub("", summary.TEMPLATE.read_text())
        text = re.sub(r"(Redis|etcd|Valkey|Kvrocks)\s[\d.]+", "", text)  # their versions
        self.assertEqual(re.findall(r"\d\.\d+|\d+\s+(?:times|ms|CPU|a second)\b", text), [])

    def test_a_placeholder_becomes_the_range_of_the_rows_with_its_name_and_unit(self) -> None:
        figures = [Figure("any", "GET 1", "x peer", 1.164, details={"ours/s": 52_305.0}),
                   Figure("any", "GET 2", "x peer", 0.618), Figure("any", "GET 3", "ms", 9.0),
                   Figure("any", "MGET 1", "x peer", 7.0)]
        sections = {"any": tables.section("abc1234", 1, figures, [])}
        self.assertEqual(summary.range_of(sections, "any", "GET .", "x peer"), "0.62 to 1.16")
        self.assertEqual(summary.range_of(sections, "any", "GET .", "ours/s"), "52,000")

    def test_plots_can_be_drawn_with_all_rows_or_none_and_repeat_exactly(self) -> None:
        try:
            publish.draw({})
        except (Problem, OSError):
            self.skipTest("needs matplotlib")
        full = plots.plots(publish.read())
        folder = copy_pages(self)
        publish.draw(full | {"empty-" + name: plot for name, plot in plots.plots({}).items()})
        publish.draw({"again.svg": full["three.svg"]})
        self.assertEqual((folder / "again.svg").read_bytes(), (folder / "three.svg").read_bytes())


@unittest.skipUnless(shutil.which("git"), "needs git")
class Commits(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.git("init", "-q")
        self.write("a.cc")
        self.git("commit", "-qm", "code", "--no-gpg-sign")

    def git(self, *words: str) -> None:
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=", *words], cwd=self.folder, check=True)

    def write(self, name: str) -> None:
        Path(self.folder, name).parent.mkdir(parents=True, exist_ok=True)
        Path(self.folder, name).touch()
        self.git("add", name)

    def test_uncommitted_code_is_refused(self) -> None:
        self.write("b.cc")
        self.assertRaisesRegex(Problem, "commit your changes", tables.measured_commit, self.folder)

    def test_pages_and_plots_are_no_change_of_the_code_even_when_committed(self) -> None:
        before = tables.measured_commit(self.folder)
        self.assertRegex(before, "^[0-9a-f]{7}$")
        for name in ("docs/reference/figures.json", "docs/reference/nodes.svg", "tests/bench/benchmarks.md.in"):
            self.write(name)
        self.assertEqual(tables.measured_commit(self.folder), before)
        self.git("commit", "-qm", "pages", "--no-gpg-sign")
        self.assertEqual(tables.measured_commit(self.folder), before)


class Rows(unittest.TestCase):
    def test_a_large_cluster_is_one_row(self) -> None:
        phases = [{"name": name, "virtual_s": 10, "cpu_s": 2} for name in ("start", "idle", "grow", "lose")]
        result = {"converged": True, "wrong": 0, "phases": phases, "cpu_s": 8, "cpu_ms_per_operation": 1, "peak_mib": 7}
        rows = tables.section("abc1234", 1, [scale.figure_of("big", result)], []).rows
        self.assertEqual([list(row.values()) for row in rows], [["big", "8 CPU s", "10", "10", "10", "5.00", "1", "7"]])


if __name__ == "__main__":
    unittest.main()
