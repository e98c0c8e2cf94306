#!/usr/bin/env python3
"""Tests that script/notices.py gives a notice for all third-party code in the program, and names code that has none.

usage: notices.py MNEME
"""
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MNEME = Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
PROJECT = """cmake_minimum_required(VERSION 4.4)
project(tiny CXX)
add_executable(tiny tiny.cc)
"""


def notices_of(program):
    return subprocess.run([sys.executable, "-B", ROOT / "script/notices.py", program], capture_output=True, text=True,
                          timeout=120)


def owners_of(files):
    found = subprocess.run(["dpkg-query", "--search", *files], capture_output=True, text=True).stdout
    return set(re.findall(r"(?m)^[\w.+-]+(?=:)", found))


class Notices(unittest.TestCase):
    def test_each_library_that_the_sources_name_has_its_notice(self):
        sources = [path for folder in ("cmd", "core", "disk", "net") for path in (ROOT / folder).rglob("*")
                   if path.suffix in (".cc", ".h")]
        headers = {name for path in sources for name in re.findall(r"(?m)^#include <(.*)>", path.read_text())}
        archives = re.findall(r"(?m)=(/usr/.*\.a)$", (MNEME.parent / "CMakeCache.txt").read_text())
        expected = owners_of([*(f"/usr/include/{name}" for name in headers), *archives])
        self.assertLessEqual({"rapidjson-dev", "libhnswlib-dev", "liblua5.1-0-dev"}, expected)

        done = notices_of(MNEME)
        self.assertEqual(done.returncode, 0, done.stderr)
        missing = [package for package in sorted(expected) if f" code of {package}, " not in done.stdout or
                   Path(f"/usr/share/doc/{package}/copyright").read_text() not in done.stdout]
        self.assertEqual(missing, [], "these packages have no notice")
        self.assertNotIn(" code of catch2, ", done.stdout, "only the tests have that code")

    def test_code_of_unknown_origin_is_named(self):
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name).resolve()
            (folder / "source").mkdir()
            (folder / "source/CMakeLists.txt").write_text(PROJECT)
            (folder / "source/tiny.cc").write_text(f'#include "{folder}/foreign.h"\nint main() {{}}\n')
            (folder / "foreign.h").touch()
            for command in ["cmake", "-G", "Ninja", "-S", "source", "-B", "build"], ["ninja", "-C", "build"]:
                subprocess.run(command, cwd=folder, check=True, capture_output=True, timeout=120)
            done = notices_of(folder / "build/tiny")
            self.assertEqual(done.returncode, 1)
            self.assertIn(f"the licence of {folder}/foreign.h is unknown", done.stderr)
            self.assertIn("not in its build folder", notices_of(shutil.copy(folder / "build/tiny", folder)).stderr)


if not shutil.which("dpkg-query"):
    print("skipped: this system has no dpkg")
    sys.exit(SKIPPED)
unittest.main()
