"""Tests what script/coverage makes of counts. Needs no build."""
import unittest

import page
from counts import Branch, Line
from reach import Reach, Share

FILE = "core/base/check.h"


class Report(unittest.TestCase):
    branches = {Branch(FILE, line, 1, "a<b>c", "true"): seeds for line, seeds in enumerate([0, 0, 9, 10], 1)}
    lines = {Line(FILE, line): line != 5 for line in range(1, 6)}
    reach = Reach(lines, branches, seeds=1000)

    def test_shares(self):
        self.assertEqual(self.reach.share(self.branches), Share(reached=2, reachable=4))
        self.assertEqual(self.reach.share(self.lines).percent(), 80)

    def test_gaps(self):
        self.assertEqual({line: state for (_, line), (state, _) in self.reach.remarks().items()},
                         {1: "partly", 2: "partly", 3: "rare", 5: "unreached"})

    def test_code_stays_text_on_the_page(self):
        self.assertNotIn("a<b>c", page.html(self.reach))
        self.assertIn("a&lt;b&gt;c", page.html(self.reach))


if __name__ == "__main__":
    unittest.main()
