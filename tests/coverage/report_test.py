"""Tests what script/coverage makes of counts and exclusions. Needs no build."""
import random
import tempfile
import unittest
from pathlib import Path

import exclusions
import page
from counts import Branch, Line, source
from reach import Reach, Share

FILE = "core/base/check.h"
ENTRY = f'[[excluded]]\nkind = "real"\nwhy = "<b>"\nfile = "{FILE}"\n'


def read(text):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "a.toml").write_text(text)
        return exclusions.read(Path(folder))


def statement(chance, depth):
    """Returns the lines of one random statement."""
    if depth == 0 or chance.random() < 0.4:
        return chance.choice([['f("}\\"(");'], ["f('{', 1'000, ')');  // }"], ["if (a)", "return f(a,", "b);"]])
    first, last = chance.choice([("if (a) {", "}"), ("f([&] {", "});")])
    return [first, *(line for _ in range(chance.randrange(3)) for line in statement(chance, depth - 1)), last]


class Exclusions(unittest.TestCase):
    def test_those_of_the_project_fit_the_code(self):
        self.assertEqual(exclusions.read()[1], [])

    def test_a_block_is_one_statement(self):
        for seed in range(500):
            before, block, after = (statement(random.Random(3 * seed + part), 4) for part in range(3))
            self.assertEqual(exclusions.block_at(before + block + after, len(before)),
                             range(len(before), len(before + block)), f"seed {seed}")

    def test_else_is_a_block_of_its_own(self):
        lines = ["if (a) {", "f();", "} else {", "g();", "}", "h();"]
        self.assertEqual([exclusions.block_at(lines, first) for first in (0, 2)], [range(0, 2), range(2, 5)])

    def test_a_text_chooses_its_lines(self):
        excluded, mistakes = read("\ufeff" + ENTRY + 'lines = ["#pragma"]\r\n')
        self.assertEqual(([source(FILE)[line] for _, line in excluded], mistakes), (["#pragma once"], []))

    def test_a_mistake_excludes_nothing(self):
        for text in (ENTRY + 'lines = ["absent"]', ENTRY + 'line = ["CHECK"]', ENTRY + 'lines = "CHECK"',
                     ENTRY.replace("real", "hard"), "["):
            excluded, mistakes = read(text)
            self.assertEqual((excluded, len(mistakes)), ({}, 1), text)


class Report(unittest.TestCase):
    branches = {Branch(FILE, line, 1, "a<b>c", "true"): seeds for line, seeds in enumerate([0, 0, 9, 10], 1)}
    lines = {Line(FILE, line): line != 5 for line in range(1, 6)}
    reach = Reach(lines, branches, {Line(FILE, 1): exclusions.Exclusion("real", FILE, "a<b>c")}, seeds=1000)

    def test_shares(self):
        self.assertEqual(self.reach.share(self.branches), Share(reached=2, reachable=3, excluded=1))
        self.assertEqual(self.reach.share(self.lines).percent(), 80)

    def test_gaps(self):
        self.assertEqual({line: state for (_, line), (state, _) in self.reach.remarks().items()},
                         {2: "partly", 3: "rare", 5: "unreached"})

    def test_code_stays_text_on_the_page(self):
        self.assertNotIn("a<b>c", page.html(self.reach))
        self.assertIn("a&lt;b&gt;c", page.html(self.reach))


if __name__ == "__main__":
    unittest.main()
