#!/usr/bin/env python3
"""Tests script/bootstrap on a system without apt: a PATH that has only what a build needs."""
import pathlib
import shutil
import subprocess
import tempfile

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "script"


def bootstrap(programs, *groups, version_of=None, compiler=None):
    with tempfile.TemporaryDirectory() as folder:
        for name in ("bash", "id", *programs):
            pathlib.Path(folder, name).symlink_to(shutil.which(name))
        for name, words in (version_of or {}).items():
            pathlib.Path(folder, name).write_text(f"#!/bin/sh\necho '{words}'\n")
            pathlib.Path(folder, name).chmod(0o755)
        # A copy, so that it does not see the tools in build/toolchain.
        scripts = pathlib.Path(folder, "script")
        scripts.mkdir()
        for name in ("bootstrap", "toolchain.sh"):
            shutil.copy(SCRIPTS / name, scripts)
        variables = {"PATH": folder, **({"CXX": compiler} if compiler else {})}
        return subprocess.run([scripts / "bootstrap", *groups], env=variables, capture_output=True, text=True,
                              timeout=60)


TOOLS = ["g++", "cmake", "strip"]
complete = bootstrap([*TOOLS, "c++", "ninja"])
assert (complete.returncode, complete.stderr) == (0, ""), complete
lacking = bootstrap([*TOOLS, "c++"])
assert lacking.returncode == 69 and "no apt" in lacking.stderr, lacking
assert "ninja-build" in lacking.stderr and "cmake" not in lacking.stderr, lacking
assert "<fmt/format.h>" in bootstrap([*TOOLS, "ninja"]).stderr, "without a compiler, no header is found"
harness = bootstrap([*TOOLS, "ninja"], "harness").stderr
assert "libfmt-dev" in harness and "libssl-dev" not in harness, "the harness needs none of the store's libraries"
for tool, words, needed in (("g++", "g++ (Debian 12.2.0-14+deb12u1) 12.2.0", "16"),
                            ("cmake", "cmake version 4.3.9", "4.4")):
    old = bootstrap([name for name in (*TOOLS, "c++", "ninja") if name != tool], version_of={tool: words})
    assert old.returncode == 69 and f"needs {tool} {needed} or newer" in old.stderr, old
newer = {"g++": "g++ (GCC) 17.0.1 20270301 (prerelease)", "cmake": "cmake version 4.10.0-rc1"}
assert bootstrap(["strip", "c++", "ninja"], version_of=newer).returncode == 0

# With CXX, that compiler counts in place of g++.
OLD_GCC = {"g++": "g++ (Debian 12.2.0-14+deb12u1) 12.2.0"}
for compiler in shutil.which("g++"), f"{shutil.which('g++')} -pipe":
    named = bootstrap(["cmake", "strip", "ninja"], version_of=OLD_GCC, compiler=compiler)
    assert (named.returncode, named.stderr) == (0, ""), named
clang = bootstrap(["cmake", "strip", "ninja"], version_of={**OLD_GCC, "mine": "clang version 22.1.0"}, compiler="mine")
assert (clang.returncode, clang.stderr) == (0, ""), clang
for versions in {"mine": OLD_GCC["g++"]}, {"mine": "Debian clang version 19.1.7"}, {}:
    refused = bootstrap([*TOOLS, "c++", "ninja"], version_of=versions, compiler="mine")
    assert refused.returncode == 69 and "CXX is 'mine'" in refused.stderr, refused
fuzz = bootstrap(["cmake", "strip", "ninja"], "fuzz", version_of=OLD_GCC, compiler=shutil.which("g++"))
assert "needs g++ 16" in fuzz.stderr, f"the builds with Clang need the standard library of g++: {fuzz}"
