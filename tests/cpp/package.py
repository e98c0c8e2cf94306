#!/usr/bin/env python3
"""Tests the package in another team's project (project/), whose tests use Catch2, GoogleTest and glog.

usage: package.py BUILD_FOLDER [--full]

Builds and runs the project with the installed package and GCC. With FetchContent and Clang, compiles only the project's
headers and one of Mneme's libraries. --full builds and runs all four combinations, each with the examples of release
d3d1687 and the server of replicated_log.cc. That compiles the library twice.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
SOURCE = HERE.parent.parent
RELEASE = "d3d1687"
RELEASED_EXAMPLES = {"quorum": "write_back=0", "lease": "fencing=0", "sqlite": "synchronous=0"}  # with their bugs
OWN_FLAGS = {"-Wall", "-Wextra", "-Wpedantic", "-Wshadow", "-Wconversion", "-Werror"}
OBJECTS = ["CMakeFiles/all_headers.dir/all_headers.cc.o", "CMakeFiles/server.dir/server.cc.o"]
VIOLATED, USAGE, OWN_ERROR = 1, 2, 42
TESTS_FAIL = "positive"  # the exit code depends on the framework and its version
ALL_HEADERS = """#define MNEME_NO_SHORT_MACROS
#define X 1
{}
#if defined(CHECK) || defined(TRY) || X != 1
#error a header has changed a macro without a prefix
#endif
#if __has_include("CMakePresets.json") || __has_include("sim/run/system.h")
#error the source tree is in the include path
#endif
"""


def run(*command, exit_code=0, says=(), **options):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3600, **options)
    expected = done.returncode > 0 if exit_code is TESTS_FAIL else done.returncode == exit_code
    if not expected or not all(words in " ".join(done.stdout.split()) for words in says):
        sys.exit(f"{command}: expected exit code {exit_code} and {says}, got {done.returncode}:\n{done.stdout}")
    return done.stdout


def publish(repository):
    """Makes a repository of the working tree, so that changes are tested before they are committed."""
    for name in ("cmd", "core", "disk", "net", "sim"):
        shutil.copytree(SOURCE / name, repository / name)
    for name in ("CMakeLists.txt", "CMakePresets.json"):
        shutil.copy(SOURCE / name, repository)
    for command in (["init", "-b", "main"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "all"]):
        run("git", "-c", "user.name=test", "-c", "user.email=test@example.invalid", *command, cwd=repository)


def configure(folder, way, compiler, full):
    """Returns the build folder of a new copy of the project."""
    project = folder / f"{way}-{compiler}"
    shutil.copytree(HERE / "project", project)
    include = folder / "package/include"
    headers = sorted(str(path.relative_to(include)) for path in include.rglob("*.h"))
    (project / "all_headers.cc").write_text(ALL_HEADERS.format("\n".join(f'#include "{name}"' for name in headers)))
    (project / "released").mkdir()
    for name in RELEASED_EXAMPLES if full else ():
        (project / f"released/{name}.cc").write_text(run("git", "show", f"{RELEASE}:sim/examples/{name}.cc", cwd=HERE))
    if full:
        shutil.copy(SOURCE / "sim/examples/replicated_log.cc", project)
    origin = f"MNEME_URL=file://{folder}/repository" if way == "FetchContent" else f"CMAKE_PREFIX_PATH={folder}/package"
    run("cmake", "-S", project, "-B", project / "build", "-G", "Ninja", f"-DCMAKE_CXX_COMPILER={compiler}",
        f"-D{origin}", "-DCMAKE_CXX_SCAN_FOR_MODULES=OFF")  # or CMake adds flags of its own
    return project / "build"


def check_flags(build):
    assert not (build / "compile_commands.json").exists()
    assert "CMAKE_BUILD_TYPE:STRING=\n" in (build / "CMakeCache.txt").read_text()
    commands = {entry["output"]: entry["command"] for entry in json.loads(run("ninja", "-C", build, "-t", "compdb"))}
    for output in (*OBJECTS, "server"):
        flags = re.findall(r" (-(?:[fgOwW]|DNDEBUG|include|-param)\S*)", commands[output])
        assert {flag for flag in flags if not flag.startswith("-Wl,")} <= OWN_FLAGS, commands[output]
    assert not any(output.endswith("/fiber.cc.o") for output in commands), "Mneme's files are compiled together"
    assert "libmneme_sim" not in commands["server"], commands["server"]


def check_harness_stands_alone(folder):
    """The package and a build without the store have none of the store's headers, libraries or targets."""
    assert not (folder / "package/include/mneme/core/store").exists()
    build = folder / "harness"
    run("cmake", "-S", folder / "repository", "-B", build, "-G", "Ninja", "-DMNEME_STORE=OFF")
    cache = (build / "CMakeCache.txt").read_text()
    assert not re.search(r"^(OPENSSL|LZ4|LZF|LUA|MPFR|SYSTEMD|ZLIB|CURL|SECCOMP|ZYDIS|YAML|ARCHIVE)", cache, re.M)
    steps = run("ninja", "-C", build, "-t", "commands")
    assert "mneme_harness.dir/Unity/" in steps and "mneme_raft" not in steps, steps


def check_test_cases(program, select):
    """`select`: the framework's argument that runs the tests whose names begin with {}."""
    run(program, select.format("passes"), env={**os.environ, "CI_NODE_INDEX": "9", "CI_NODE_TOTAL": "9"})
    run(program, select.format("asserts"), exit_code=TESTS_FAIL, says=["FAIL seed", "s1, fiber 'process'", "-12345"])
    report = run(program, select.format("fails"), exit_code=TESTS_FAIL, says=["a coin is missing"])
    replay = re.search(r"^  replay   (.*)$", report, re.M)[1]
    run(f"{replay} --trace", shell=True, cwd="/", exit_code=VIOLATED, says=["verdict money: a coin is missing"])
    small = run(replay.replace(" replay ", " shrink -j 1 "), shell=True, exit_code=VIOLATED, says=["needs 0 of"])
    run(re.search(r"^  see      (.*)$", small, re.M)[1], shell=True, exit_code=VIOLATED, says=["report.html"])
    run(replay.replace("fails", "renamed", 1), shell=True, exit_code=USAGE, says=["no such test"])


def check_programs(build, full):
    os.chdir(build)
    check_test_cases("./with_catch2", "{}*")
    check_test_cases("./with_gtest", "--gtest_filter=Bank.{}")
    run("./with_catch2", "macros*", exit_code=TESTS_FAIL, says=["2 == 3", "0 == 1", "assertions: 2 | 2 failed"])
    run("./with_gtest", "--gtest_filter=*.logs", exit_code=VIOLATED, says=["words for glog", "s1, fiber 'process'"])
    run("./server", exit_code=OWN_ERROR)
    assert (build / "data/saved").exists()
    for name, bug in RELEASED_EXAMPLES.items() if full else ():
        run(f"./{name}", "sim", "--seeds", "1..5", says=["5 passed"])
        run(f"./{name}", "sim", "--seeds", "1..400", "--set", bug, exit_code=VIOLATED, says=["FAIL seed"])


def main():
    full = sys.argv[2:] == ["--full"]
    combinations = [("find_package", "g++"), ("FetchContent", "clang++-22")]
    if full:
        combinations += [("find_package", "clang++-22"), ("FetchContent", "g++")]
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        os.environ.update(CCACHE_BASEDIR=name, CCACHE_NOHASHDIR="1")  # so ccache ignores the folder's random name
        run("cmake", "--install", sys.argv[1], "--component", "harness", "--prefix", folder / "package")
        publish(folder / "repository")
        check_harness_stands_alone(folder)
        for way, compiler in combinations:
            build = configure(folder, way, compiler, full)
            check_flags(build)
            if full or way == "find_package":
                run("ninja", "-C", build, "-j", "2")
                check_programs(build, full)
            else:
                run("ninja", "-C", build, "-j", "2", *OBJECTS, "mneme_env")
            print(f"{way} works with {compiler}", flush=True)


if __name__ == "__main__":
    main()
