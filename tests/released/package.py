#!/usr/bin/env python3
"""Tests that code which was written for release 764077c compiles unchanged against the installed package.

usage: package.py BUILD_FOLDER COMPILER

The code is a program that includes each header of that release, and the release's examples if the clone has them.
"""
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
RELEASE = "764077c"
# chance.h had the store's lists then.
USES_LISTS = """#include "mneme/core/base/chance.h"
static_assert(mneme::kProbeNames[static_cast<size_t>(mneme::Probe::election_won)] == "election_won");
static_assert(!mneme::is_named(mneme::Site::kElectionTimeout) && !mneme::is_named(mneme::kCoreProbes.back()));
"""


def sources():
    lines = (HERE / f"{RELEASE}.txt").read_text().splitlines()
    headers = [line.split()[1] for line in lines if line.startswith("header ")]
    assert "mneme/sim/world.h" in headers
    yield "headers.cc", USES_LISTS + "".join(f'#include "{header}"\n' for header in headers)
    for name in ("quorum.cc", "lease.cc", "sqlite.cc"):
        shown = subprocess.run(["git", "-C", HERE, "show", f"{RELEASE}:sim/examples/{name}"], capture_output=True,
                               text=True)
        if shown.returncode == 0:
            yield name, shown.stdout
        else:
            print(f"{name}: left out, because this clone lacks {RELEASE}")


def main():
    build, compiler = sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["cmake", "--install", build, "--component", "harness", "--prefix", folder], check=True,
                       stdout=subprocess.DEVNULL)
        for name, text in sources():
            pathlib.Path(folder, name).write_text(text)
            subprocess.run([compiler, "-std=c++23", "-fsyntax-only", "-Iinclude", name], cwd=folder, check=True)
            print(f"{name} compiles")


main()
