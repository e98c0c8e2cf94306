"""Lints the files that were added after release 764077c, including untracked ones.

  C and C++   clang-tidy, see .clang-tidy; a header is linted in the new sources that include it, or else on its own
              C++ also by script/style.py: kMost, a conditional expression as a statement, std::exchange in a condition
  Python      flake8, and outside tests/ also mypy --strict
  shell       shellcheck
  JavaScript  ESLint, see script/eslint.json; only the scripts of pages, which lie beside an HTML file

Files of 764077c are exempt wherever they move, if git sees the move: the commit that moves a file must keep at least
half of its content.

A file that has passed clang-tidy is skipped until the file, a project header that it includes, .clang-tidy, the flags,
the tool or the distribution changes. The cache is ~/.cache/mneme-lint, and may be deleted at any time.

Exit code: 0 no findings, 1 findings, 2 wrong arguments or missing history.
"""
import argparse
import contextlib
import functools
import hashlib
import itertools
import os
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NoReturn

import style
from history import ROOT, exempt_files, git

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "mneme-lint"
CACHE_DAYS = 30  # an entry that is not used for so long is removed
WORK = Path("build/lint")
CLANG_TIDY = "clang-tidy-22"  # older versions also search system headers, which doubles their time
CLANG = "clang++-22"
PRECOMPILED = WORK / "system_headers.pch"
GCC_FOLDER = Path(subprocess.check_output(["g++", "-print-libgcc-file-name"], text=True).strip()).parent
FLAGS = [f"--gcc-install-dir={GCC_FOLDER}", "-I.", f"-I{WORK}/include", "-Wno-everything", "-Wreserved-identifier",
         '-DMNEME_SOURCE_DIR="."', '-DMNEME_VERSION="0"', '-DMNEME_REVISION="0"']
LANGUAGE_FLAGS = {".cc": ["-std=c++23"], ".h": ["-xc++-header", "-std=c++23"], ".c": ["-std=gnu23", "-D_GNU_SOURCE="]}
INCLUDE = re.compile(r'^\s*#\s*include\s*["<]([^">]+)[">]', re.M)
JS_DECLARATION = re.compile(r"^(?:async )?(?:function|class) ([\w$]+)|^(?:const|let) (.*)", re.M)
DEBIAN_NODE_PATH = "/usr/share/nodejs:/usr/lib/nodejs"  # a Node.js from another source does not search these
TEST_HEADER = Path("tests/test.h")
NEEDS_GLOBAL_NAMESPACE = re.compile(r"^(namespace [A-Za-z:]+ {|template <>|extern |void\* operator new)", re.M)


def refuse(sentence: str) -> NoReturn:
    print(f"lint: {sentence}", file=sys.stderr)
    sys.exit(2)


def new_files() -> list[Path]:
    exempt = exempt_files()
    paths = {Path(name) for name in git("ls-files", "--cached", "--others", "--exclude-standard") if name not in exempt}
    return sorted(path for path in paths if path.is_file())


def suffix_of(path: Path) -> str:
    """Returns the file's suffix. For a file without one, returns ".py" or ".sh" if the shebang says so."""
    if path.suffix:
        return path.suffix
    with path.open("rb") as file:
        shebang = re.match(rb"#!.*\b(?:(python)[\d.]*|(?:ba|da)?sh)\b", file.readline(200))
    return "" if not shebang else ".py" if shebang[1] else ".sh"


def has_linter(path: Path) -> bool:
    if path.suffix == ".js":
        return any(path.parent.glob("*.html"))
    return suffix_of(path) in (".py", ".sh", *LANGUAGE_FLAGS)


@functools.cache
def direct_includes(path: Path) -> list[Path]:
    """Returns the project's files that the file includes. Ignores #if, so there may be too many."""
    names = INCLUDE.findall(path.read_text(errors="replace"))
    candidates = [place for name in names for place in (path.parent / name, Path(name.removeprefix("mneme/")))]
    return [Path(os.path.normpath(place)) for place in candidates if place.is_file()]


def inputs_of(path: Path) -> set[Path]:
    """Returns the file and the project's files that it includes, directly or not."""
    found, pending = {path}, [path]
    while pending:
        more = set(direct_includes(pending.pop())) - found
        found |= more
        pending += more
    return found


def passes(*command: str | Path) -> bool:
    """Runs a linter, and prints its findings in one piece."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    if done.returncode != 0:
        print(re.sub(r"(?m)^\d+ .* generated\.\n", "", done.stdout), end="", flush=True)
    return done.returncode == 0


@functools.cache
def toolchain() -> bytes:
    """Identifies clang-tidy and the system's headers, but not the machine."""
    version = subprocess.run([CLANG_TIDY, "--version"], stdout=subprocess.PIPE, check=True).stdout
    distribution = Path("/etc/os-release")
    return re.sub(rb".*Host CPU.*", b"", version) + (distribution.read_bytes() if distribution.exists() else b"")


def tidy_command(path: Path, reported: set[Path]) -> list[str]:
    """`reported`: the included files whose findings count."""
    names = "|".join(re.escape(str(name)) for name in sorted(reported))
    return [CLANG_TIDY, "--quiet", "--config-file=.clang-tidy",
            f"--header-filter=(^|/)({names})$" if names else "--header-filter=^$",
            str(path), "--", *LANGUAGE_FLAGS[path.suffix], *FLAGS,
            *(["-include-pch", str(PRECOMPILED)] if path.suffix == ".cc" else [])]


def cache_entry(path: Path, headers: set[Path]) -> Path:
    """Returns the empty file whose existence says that the file has passed clang-tidy as it is now."""
    inputs = inputs_of(path)
    # The key has only included headers, so that a new header elsewhere does not change it.
    key = hashlib.sha256(toolchain() + repr(tidy_command(path, inputs & headers)).encode())
    for name in [Path(".clang-tidy"), *sorted(inputs)]:
        key.update(os.fsencode(name) + hashlib.sha256(name.read_bytes()).digest())
    return CACHE / key.hexdigest()


def group_of(path: Path) -> tuple[str, ...]:
    """Files of one group can be compiled together: those of a library, and the unit tests."""
    if path.suffix != ".cc" or path.parts[0] == "tests" and not is_joinable_test(path):
        return path.parts
    if path.parts[:2] == ("sim", "examples"):
        return path.parts
    return path.parent.parts[:2]


def is_joinable_test(path: Path) -> bool:
    return path.name.endswith("_test.cc") and not NEEDS_GLOBAL_NAMESPACE.search(path.read_text(errors="replace"))


def joined_text(paths: list[Path]) -> str:
    """Returns a source that includes all files of a group. Joins tests as tests/joined.cmake explains."""
    lines = [f'#include "{path}"  // NOLINT(bugprone-suspicious-include)\n' for path in paths]
    if paths[0].parts[0] != "tests":
        return "".join(lines)
    of_tests = {file for path in paths for file in inputs_of(path) if file.parts[0] == "tests" and file != TEST_HEADER}
    names = {name for file in of_tests for name in INCLUDE.findall(file.read_text(errors="replace"))}
    ordered = sorted(names, key=lambda name: (Path(name) == TEST_HEADER, name.startswith("tests/"), name))
    return "".join([*(f'#include "{name}"\n' for name in ordered),
                    *(f"namespace {path.parent.name}_{path.stem} {{\n{line}}}\n" for path, line in zip(paths, lines))])


def suspects_among(paths: list[Path], headers: set[Path]) -> list[Path]:
    """Runs clang-tidy on the files of a group together. Returns those that may have findings."""
    with tempfile.NamedTemporaryFile("w", suffix=".cc", dir=WORK) as joined:
        print(joined_text(paths), file=joined, flush=True)
        done = subprocess.run(tidy_command(Path(joined.name), headers.union(paths)), capture_output=True, text=True,
                              errors="replace")
    if done.returncode == 0:
        return []
    places = {Path(os.path.relpath(name)) for name in re.findall(r"(?m)^(\S+):\d+:\d+: error: ", done.stdout)}
    if not places or "[clang-diagnostic-error]" in done.stdout:
        print(f"lint: {paths[0]} and its neighbours do not compile together; linting each alone", file=sys.stderr)
        return paths
    return [path for path in paths if inputs_of(path) & places]


def tidy(paths: list[Path], headers: set[Path]) -> bool:
    """Runs clang-tidy on the files of a group and on those of `headers` that they include, except for cached results.

    Nearly all of clang-tidy's time goes to included headers, so the files are first linted together. Only the run of a
    single file reports findings, so they do not depend on which other files the cache has.
    """
    entries = {path: cache_entry(path, headers) for path in paths}
    suspects = [path for path in paths if not entries[path].exists()]
    if len(suspects) > 1:
        suspects = suspects_among(suspects, headers)
    failed = [path for path in suspects if not passes(*tidy_command(path, headers))]
    for path, entry in entries.items():
        if path not in failed and entry == cache_entry(path, headers):  # not if edited while clang-tidy ran
            with contextlib.suppress(OSError):  # a cache that cannot be written only costs time
                CACHE.mkdir(parents=True, exist_ok=True)
                entry.touch()
    return not failed


def prune_cache() -> None:
    with contextlib.suppress(OSError):
        for entry in CACHE.iterdir():
            if entry.stat().st_mtime < time.time() - CACHE_DAYS * 24 * 3600:
                entry.unlink()


def global_names(script: Path) -> set[str]:
    """Returns the names that the unindented lines of a JavaScript file declare."""
    return {name for function, variables in JS_DECLARATION.findall(script.read_text(errors="replace"))
            for name in ([function] if function else re.findall(r"(?:^|, )([\w$]+)(?= = |;$)", variables))}


def eslint(script: Path) -> bool:
    """The scripts of a page are joined (cmd/cmake/embed_page.cmake), so each may use the names of the others."""
    shared = {name for other in script.parent.glob("*.js") if other != script for name in global_names(other)}
    return passes("env", f"NODE_PATH={DEBIAN_NODE_PATH}", "eslint", "--no-eslintrc", "--config=script/eslint.json",
                  "--format=unix", *(f"--global={name}:true" for name in sorted(shared)), script)


def has_style(paths: list[Path]) -> bool:
    found = [f"{path}:{line}: error: {message}" for path in paths
             for line, message in style.findings(path.read_text(errors="replace"))]
    print(*found, sep="\n", end="\n" if found else "", flush=True)
    return not found


def lint(files: list[Path], jobs: int) -> bool:
    def having(*suffixes: str) -> list[Path]:
        return [path for path in files if suffix_of(path) in suffixes]

    (WORK / "include").mkdir(parents=True, exist_ok=True)
    with contextlib.suppress(FileExistsError):
        (WORK / "include/mneme").symlink_to("../../..")  # the examples include "mneme/core/..."
    for generated in ("python_helper.inc", "scripts.inc", "sdk_library.inc"):  # literals that CMake writes
        (WORK / "include" / generated).write_text('""')
    (WORK / "include/golden_directories.inc").write_text("{}")
    headers, sources = set(having(".h")), having(".cc", ".c")
    sources += sorted(headers.difference(*map(inputs_of, sources)))
    if any(not cache_entry(path, headers).exists() for path in having(".cc")):
        subprocess.run([CLANG, *LANGUAGE_FLAGS[".h"], *FLAGS, "-fpch-instantiate-templates", "cmd/cmake/precompiled.h",
                        "-o", str(PRECOMPILED)], check=True)
    with ThreadPoolExecutor(jobs) as pool:
        runs = [pool.submit(has_style, having(".h", ".cc"))]
        if scripts := having(".sh"):
            runs.append(pool.submit(passes, "shellcheck", *scripts))
        if python := having(".py"):
            runs.append(pool.submit(passes, "flake8", "--jobs=1", "--max-line-length=120", *python))
        runs += [pool.submit(eslint, path) for path in having(".js")]
        # One mypy per file, because files in different folders may have the same module name.
        runs += [pool.submit(passes, "mypy", "--strict", "--follow-imports=silent", f"--cache-dir={WORK}/mypy", path)
                 for path in python if path.parts[0] != "tests"]
        runs += [pool.submit(tidy, list(group), headers)
                 for _, group in itertools.groupby(sorted(sources, key=group_of), group_of)]
        try:
            return all([run.result() for run in runs])
        finally:
            pool.shutdown(cancel_futures=True)  # after Ctrl-C, no further linter starts


def main() -> int:
    parser = argparse.ArgumentParser("script/lint", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", metavar="FILE", help="lint only these files, even if they are exempt")
    parser.add_argument("-j", "--jobs", type=int, default=len(os.sched_getaffinity(0)), help="default: one per core")
    parser.add_argument("--list", action="store_true", help="print the files instead of linting them")
    flags = parser.parse_args()
    for name in flags.files:
        if not os.path.isfile(name):
            refuse(f"there is no file '{name}'")
    named = [Path(os.path.relpath(os.path.realpath(name), ROOT)) for name in flags.files]
    os.chdir(ROOT)
    files = [path for path in named or new_files() if has_linter(path)]
    if flags.list:
        print(*files, sep="\n")
        return 0
    begin = time.monotonic()
    passed = lint(files, max(flags.jobs, 1))
    prune_cache()
    spent = os.times()
    print(f"lint: {time.monotonic() - begin:.0f} s (CPU: {spent.children_user:.0f} s user, "
          f"{spent.children_system:.0f} s system)", file=sys.stderr)
    return 0 if passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
