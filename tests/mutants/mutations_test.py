#!/usr/bin/env python3
"""Tests the generator of mechanical mutants, and the kill rate. Compiles nothing."""
import unittest

import mechanical
from mutations import mutations_of


def mutate(*lines, file="core/raft/a.cc"):
    return mutations_of(file, "void f() {\n" + "".join(f"  {line}\n" for line in lines) + "}\n")


def after(operator, *lines):
    return [one.after() for one in mutate(*lines) if one.operator == operator]


class Mutations(unittest.TestCase):
    def test_conditions_are_negated_without_their_initializers(self):
        self.assertEqual(after("negate", "while (a || g(')')) ++i;", "if (auto r = g(); !r) return;"),
                         ["while (!(a || g(')'))) ++i;", "if (auto r = g(); !(!r)) return;"])

    def test_only_statements_that_are_calls_are_dropped(self):
        self.assertEqual(after("drop", "if (a) b->c().d(1);", "TRY(g());", "Writer w(out);", "x = g();", "return g();"),
                         ["if (a) {}", "{}"])

    def test_comparisons_are_off_by_one_but_not_templates_or_shifts(self):
        self.assertEqual(after("off-by-one", "std::vector<int> v = a << 2 + 10;", "x = a < b + 1;"),
                         ["x = a <= b + 1;", "x = a < b;"])

    def test_statements_are_swapped_only_around_a_suspension(self):
        self.assertEqual(after("swap", "a();", "b();", "TRY(file->sync());", "return;"), ["TRY(file->sync()); b();"])

    def test_observations_and_comments_stay(self):
        self.assertEqual(mutate("CHECK(a < b);", "if (a > b) c.probes.reached(Probe::x);", "// if (a) b();",
                                'env::log(trace, "a < b", n + 1);', "if (observer_) observer_->applied(i + 1);"), [])

    def test_the_observer_of_a_table_is_mutated(self):
        self.assertEqual(len(mutate("if (observer_) observer_->before_change(key);", file="core/kv/table.cc")), 2)

    def test_ids_are_unique_and_do_not_depend_on_other_lines(self):
        ids = {one.id for one in mutate("a();", "a();")}
        self.assertEqual(len(ids), 2)
        self.assertLess(ids, {one.id for one in mutate("b();", "a();", "c();", "a();")})

    def test_the_marker_precedes_the_whole_statement(self):
        self.assertIn("mark(); for (i = 0; i <= n; ++i) x = i;", mutate("for (i = 0; i < n; ++i) x = i;")[0].text("mark()"))

    def test_unexplained_survivors_lower_the_kill_rate(self):
        results = [{"outcome": "hang"}, {"outcome": "survived"}, {"outcome": "survived", "equivalent": True}]
        self.assertEqual(mechanical.rate_row("all", results)[-1], "50 %")

    def test_the_explanations_are_well_formed(self):
        mechanical.explanations()


unittest.main()
