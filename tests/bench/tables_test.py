"""Tests script/bench --write with made-up figures on a copy, and that the real pages agree with their rows.

Needs no build, and measures nothing. Without matplotlib, it skips only the test that draws.
"""
import contextlib
import io
import re
import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import main
import plots
import publish
import published_run
import summary
import tables
import three_nodes
from common import ROOT, Figure, Problem, Report
from parts import PARTS, PUBLISHED, Part

STALE = "run python3 tests/bench/publish.py"
SETUP = published_run.Setup("abc1234", "GCC 16", "2 cores", "Valkey 9")
ROW = {"figure": "a|b", "result": "1.50 x peer", "ours/s": "3,000"}


def copy_pages(test: unittest.TestCase) -> Path:
    """Lets publish.py work on a copy until the test ends."""
    folder = Path(test.enterContext(tempfile.TemporaryDirectory()))
    shutil.copy(publish.FOLDER / "figures.json", folder)
    shutil.copy(publish.README, folder)
    test.enterContext(mock.patch.multiple(publish, FOLDER=folder, README=folder / "README.md"))
    return folder


def bench(*words: str) -> int:
    with mock.patch("sys.argv", ["bench", *words]):
        return main.main()


class Write(unittest.TestCase):
    """The parts are made up, and run in this process."""

    def setUp(self) -> None:
        self.folder = copy_pages(self)
        self.binary = self.folder / "mneme"
        self.binary.write_text("one build")
        self.measured: list[str] = []
        self.errors: dict[str, BaseException] = {}  # what a part raises after its row
        self.enterContext(mock.patch.multiple(
            published_run, MNEME=self.binary, SAVED=self.folder / "saved", describe=lambda: SETUP, SYNCS=1,
            run_part=lambda part, path: bench("--published", "--save", str(path), part)))
        self.enterContext(mock.patch.object(Part, "module", lambda part: self.module_of(part)))
        self.enterContext(mock.patch("os.sync"))
        self.draw = self.enterContext(mock.patch.object(publish, "draw"))
        self.out = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def module_of(self, part: Part) -> mock.Mock:
        name = next(name for name, one in PARTS.items() if one == part)

        def measure(report: Report, _: object) -> None:
            self.measured.append(name)
            report.add(Figure(name, "a|b", "x peer", 1.5, details={"ours/s": 3000.0}))
            if name in self.errors:
                raise self.errors[name]

        return mock.Mock(measure=measure, __doc__="The method.")

    def measured_by_write(self, *parts: str) -> list[str]:
        self.measured.clear()
        self.assertEqual(bench("--write", *parts), 0)
        return self.measured

    def test_a_run_replaces_every_row_with_those_of_the_published_parts(self) -> None:
        self.assertEqual(self.measured_by_write(), PUBLISHED)
        written = {part: (one.turns, one.scale, one.rows) for part, one in publish.read().sections.items()}
        self.assertEqual(written, {part: (*PARTS[part].published, [ROW]) for part in PUBLISHED})

    def test_no_figure_outlives_its_row_in_the_pages_or_the_plots(self) -> None:
        bench("--write")
        page = " ".join((self.folder / "BENCHMARKS.md").read_text().split())
        self.assertEqual(page.count(summary.UNKNOWN), summary.TEMPLATE.read_text().count("{{"))
        self.assertIn("at commit abc1234, built by GCC 16. The machine has 2 cores.", page)
        self.assertEqual(publish.README.read_text().count(summary.UNKNOWN),
                         "".join(summary.HEADLINES.values()).count("{{"))
        self.draw.assert_called_with(plots.plots({}))

    def test_failed_parts_stop_no_other_and_only_they_run_again(self) -> None:
        self.errors = {"three": Problem("no server\nits log"), "sim": ZeroDivisionError()}
        self.assertEqual(bench("--write"), 1)
        self.assertEqual(self.measured, PUBLISHED)
        self.assertEqual(publish.read().sections["three"].missing, ["no server"])
        self.errors = {}
        self.assertEqual(self.measured_by_write(), ["three", "sim"])
        self.assertEqual(list(publish.read().sections), PUBLISHED)

    def test_a_part_whose_process_dies_has_no_rows(self) -> None:
        bench("--write")
        with mock.patch.object(published_run, "run_part"):
            self.assertEqual(bench("--write", "sim"), 1)
        self.assertEqual(publish.read().sections["sim"].rows, [])

    def test_an_interrupted_run_changes_no_page_and_goes_on_later(self) -> None:
        before = publish.read()
        self.errors = {PUBLISHED[2]: KeyboardInterrupt()}
        self.assertRaises(KeyboardInterrupt, bench, "--write")
        self.assertEqual(publish.read(), before)
        self.errors = {}
        self.assertEqual(self.measured_by_write(), PUBLISHED[2:])

    def test_a_named_part_is_measured_again(self) -> None:
        bench("--write")
        self.assertEqual(self.measured_by_write("sim"), ["sim"])

    def test_another_binary_gets_no_saved_row(self) -> None:
        bench("--write")
        self.binary.write_text("another build")
        self.assertEqual(self.measured_by_write("sim"), PUBLISHED)

    def test_refuses_other_sizes_and_what_it_could_not_write_before_it_measures(self) -> None:
        for words in (["--scale", "2"], ["--turns", "1"], ["--quick"], ["--only", "SET"], ["tools"]):
            self.assertRaises(SystemExit, bench, "--write", *words)
        with mock.patch.object(publish, "draw", side_effect=Problem("no matplotlib")):
            self.assertEqual(bench("--write"), 2)
        publish.README.write_text("no table")
        self.assertEqual(bench("--write"), 2)
        self.assertEqual(self.measured, [])

    def test_show_prints_the_method_and_the_saved_rows_and_measures_nothing(self) -> None:
        bench("--write")
        self.measured.clear()
        self.assertEqual(bench("--show", "sim"), 0)
        self.assertIn("The method.", self.out.getvalue())
        self.assertIn("figure       result  ours/s\na|b     1.50 x peer   3,000\n", self.out.getvalue())
        self.assertEqual(self.measured, [])

    def test_a_damaged_file_of_figures_is_named(self) -> None:
        whole = (self.folder / "figures.json").read_text()
        for damaged in (whole.replace('"result"', '"r"', 1), whole.replace('"origin"', '"o"', 1), whole[:-9], "[]"):
            self.assertRaisesRegex(Problem, "figures.json is damaged", tables.from_json, damaged)


class Parts(unittest.TestCase):
    def test_each_part_can_be_imported_and_has_a_method(self) -> None:
        for name, part in {**PARTS, "against": main.AGAINST}.items():
            self.assertTrue(part.module().__doc__ and part.module().measure, name)

    def test_a_turn_without_a_reply_in_time_has_the_rate_of_its_late_replies(self) -> None:
        results = three_nodes.results_of('{"requests": 32, "rate": 0}\n{"requests": 50, "rate": 90}\n', wall=2)
        self.assertEqual([one["rate"] for one in results], [16, 90])

    def test_the_help_lists_the_parts(self) -> None:
        text = " ".join(Path(ROOT, "script/bench").read_text().replace("\n#", "").split())
        others = [name for name in PARTS if name not in PUBLISHED]
        self.assertIn(f"Published parts: {' '.join(PUBLISHED)}. Only for profiling: {' '.join(others)}.", text)


class Pages(unittest.TestCase):
    def test_pages_and_plots_are_those_of_the_rows(self) -> None:
        figures, readme = publish.read(), publish.README.read_text()
        self.assertEqual((publish.FOLDER / "figures.json").read_text(), tables.to_json(figures), STALE)
        self.assertEqual((publish.FOLDER / "BENCHMARKS.md").read_text(), summary.page(figures), STALE)
        self.assertEqual(readme, summary.readme(readme, figures.sections), STALE)
        for name, plot in plots.plots(figures.sections).items():
            self.assertTrue(plots.digest(plot) in (publish.FOLDER / name).read_text(), f"{name}: {STALE}")

    def test_pages_and_plots_find_their_rows_unless_a_part_says_why_not(self) -> None:
        figures = publish.read()
        with mock.patch.object(tables, "select", wraps=tables.select) as select:
            summary.page(figures)
            summary.readme(publish.README.read_text(), figures.sections)
            plots.plots(figures.sections)
        excused = [one.rows for one in figures.sections.values() if one.missing]
        lost = [call.args[1:] for call in select.call_args_list
                if not tables.select(*call.args) and call.args[0] not in excused]
        self.assertEqual(lost, [])

    def test_the_summary_has_no_typed_figure(self) -> None:
        text = summary.PLACEHOLDER.sub("", summary.TEMPLATE.read_text())
        self.assertEqual(re.findall(r"\d\.\d+|\d+\s+(?:times|ms|CPU|a second)\b", text), [])

    def test_a_placeholder_becomes_the_range_of_the_rows_with_its_name_and_unit(self) -> None:
        figures = [Figure("any", "GET 1", "x peer", 1.164, details={"ours/s": 52_305.0, "turns": "0.9..1.31"}),
                   Figure("any", "GET 2", "x peer", 0.618), Figure("any", "GET 3", "ms", 9.0),
                   Figure("any", "MGET 1", "x peer", 7.0)]
        sections = {"any": tables.section(1, 1, 0, figures, [])}
        self.assertEqual(summary.range_of(sections, "any", "GET .", "x peer"), "0.62 to 1.16")
        self.assertEqual(summary.range_of(sections, "any", "GET .", "ours/s"), "52,000")
        self.assertEqual(summary.range_of(sections, "any", "GET .", "turns"), "0.9 to 1.31")

    def test_plots_can_be_drawn_with_all_rows_or_none_and_repeat_exactly(self) -> None:
        try:
            publish.draw({})
        except (Problem, OSError):
            self.skipTest("needs matplotlib")
        full = plots.plots(publish.read().sections)
        folder = copy_pages(self)
        publish.draw(full | {"empty-" + name: plot for name, plot in plots.plots({}).items()})
        publish.draw({"again.svg": full["three.svg"]})
        self.assertEqual((folder / "again.svg").read_bytes(), (folder / "three.svg").read_bytes())


if __name__ == "__main__":
    unittest.main()
