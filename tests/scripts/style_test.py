"""Tests which C++ script/style.py refuses."""
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "script"))
from style import findings  # noqa: E402

REFUSED = [
    "constexpr int kMostKeys = 1;",
    "void f() { ok ? g() : h(); }",
    "void f() { if (a) { b = 1; } ok ? g() : h(); }",
    "void f() { for (int i = 0; i < n; ++i) ok ? g(i) : h(i); }",
    "void f() { auto l = [&] { ok ? void(g()) : void(h()); }; }",
    "void f() { if (std::exchange(a, b) != b) g(); }",
    "void f() { while (ok && !same(std::exchange(a, b))) g(); }",
]
ACCEPTED = [
    '// kMost ok ? g() : h();\nauto text = R"x(ok ? g() : h(); )" kMost)x";',
    "char f() { if (a) return ok ? '?' : ';'; throw ok ? A{} : B{}; }",
    "void f() { x += ok ? 1'000 : 2'000; y = T{1}.ok ? a : b; g(ok ? a : b); }",
    "void f() { (ok ? left : right) = 1; T t{ok ? a : b}; }",
    "void f() { if (a) b = std::exchange(a, 0); for (T t : std::exchange(list, {})) g(t); }",
    "void f() { if (any([&] { return std::exchange(a, 0); })) g(); }",
]


class Style(unittest.TestCase):
    def test_refused_code_has_one_finding_on_its_line(self):
        for code in REFUSED:
            self.assertEqual([line for line, _ in findings(f"int first;\n{code}\n")], [2], code)

    def test_accepted_code_has_none(self):
        for code in ACCEPTED:
            self.assertEqual(findings(code), [], code)


unittest.main()
