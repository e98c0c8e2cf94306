"""Builds build/coverage/mneme: the release program, with the libraries of core from the preset `coverage`.

Only core is counted, and Clang would take longer for the rest of the program than for core. The release build must be
up to date. same_everywhere tests that both programs make the same runs.
"""
import shlex
import subprocess
import sys

from counts import ROOT

RELEASE, COVERAGE = ROOT / "build/release", ROOT / "build/coverage"


def inputs_of_release():
    commands = subprocess.check_output(["ninja", "-t", "commands", "-s", "mneme"], cwd=RELEASE, text=True)
    return [word for word in shlex.split(commands) if word.startswith(("-l", "-fuse-ld", "-Wl,--wrap", "/")) or
            word.endswith((".o", ".a"))][1:]  # the first is the compiler


def main():
    core = sorted(f"libmneme_{folder.name}.a" for folder in (ROOT / "core").iterdir() if any(folder.rglob("*.cc")))
    if subprocess.run([ROOT / "script/ninja", *core], cwd=COVERAGE).returncode != 0:
        return 1
    # Of an inline function, the linker keeps the first copy, which must be one that counts.
    return subprocess.run(["clang++-22", "-fprofile-instr-generate", "-o", COVERAGE / "mneme",
                           "-Wl,--whole-archive", *(COVERAGE / name for name in core), "-Wl,--no-whole-archive",
                           *(word for word in inputs_of_release() if word not in core)], cwd=RELEASE).returncode


if __name__ == "__main__":
    sys.exit(main())
