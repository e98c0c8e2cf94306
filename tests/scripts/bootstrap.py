#!/usr/bin/env python3
"""Tests script/bootstrap on a system without apt: a PATH that has only what a build needs."""
import pathlib
import shutil
import subprocess
import tempfile

BOOTSTRAP = pathlib.Path(__file__).resolve().parents[2] / "script/bootstrap"


def bootstrap(programs, *groups):
    with tempfile.TemporaryDirectory() as folder:
        for name in ("bash", "id", *programs):
            pathlib.Path(folder, name).symlink_to(shutil.which(name))
        return subprocess.run([BOOTSTRAP, *groups], env={"PATH": folder}, capture_output=True, text=True, timeout=60)


complete = bootstrap(["c++", "cmake", "ninja"])
assert (complete.returncode, complete.stderr) == (0, ""), complete
lacking = bootstrap(["c++", "cmake"])
assert lacking.returncode == 69 and "no apt" in lacking.stderr, lacking
assert "ninja-build" in lacking.stderr and "cmake" not in lacking.stderr, lacking
assert "<fmt/format.h>" in bootstrap(["cmake", "ninja"]).stderr, "without a compiler, no header is found"
harness = bootstrap(["cmake", "ninja"], "harness").stderr
assert "libfmt-dev" in harness and "libssl-dev" not in harness, "the harness needs none of the store's libraries"
