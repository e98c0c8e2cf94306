#!/usr/bin/env python3
"""Tests that an installed program loads nothing from the folder of its compiler (cmd/cmake/runtime.cmake).

usage: install.py MNEME
"""
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(sys.argv.pop(1)).resolve().parent
PROJECT = f"""cmake_minimum_required(VERSION 4.4)
project(tiny CXX)
add_executable(tiny tiny.cc)
include({ROOT}/cmd/cmake/runtime.cmake)
mneme_install_program(tiny store)
"""


def output(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout


class Install(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()

    def check_installed(self, build, name):
        output("cmake", "--install", build, "--component", "store", "--prefix", self.folder / "first")
        prefix = (self.folder / "first").rename(self.folder / "moved")
        program = prefix / "bin" / name
        self.assertEqual(re.findall(r"PATH\).*\[(.*)\]", output("readelf", "-d", program)), ["$ORIGIN/../lib/mneme"])
        libraries = re.findall(r"=> (\S+)", output("ldd", program))
        self.assertTrue(any("libstdc++" in library for library in libraries), libraries)
        self.assertEqual([one for one in libraries if not one.startswith((str(prefix), "/lib", "/usr/lib"))], [])
        output(program, "--version")

    def test_mneme(self):
        self.check_installed(BUILD, "mneme")

    def test_with_a_compiler_that_adds_its_folder_to_the_run_path(self):
        real = re.search(r"(?m)^CMAKE_CXX_COMPILER:\w+=(.*)", (BUILD / "CMakeCache.txt").read_text())[1]
        compiler = self.folder / "c++"
        compiler.write_text(f'#!/bin/sh\nexec {shlex.quote(real)} "$@" -Wl,-rpath,{self.folder}/toolchain\n')
        compiler.chmod(0o755)
        (self.folder / "CMakeLists.txt").write_text(PROJECT)
        (self.folder / "tiny.cc").write_text("int main() { try { throw 0; } catch (int code) { return code; } }\n")
        build = self.folder / "build"
        output("cmake", "-G", "Ninja", "-S", self.folder, "-B", build, f"-DCMAKE_CXX_COMPILER={compiler}")
        output("ninja", "-C", build)
        self.assertIn(f"{self.folder}/toolchain", output("readelf", "-d", build / "tiny"))
        self.check_installed(build, "tiny")


unittest.main()
