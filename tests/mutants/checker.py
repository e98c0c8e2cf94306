"""Applies mutants of the checker or of the client library one at a time, and requires that the unit tests detect each.

usage: python3 tests/mutants/checker.py BUILD [--client] [ID...]     BUILD: the build directory; default: all mutants

A mutant is a patch in tests/mutants/checker or tests/mutants/client, with `mistake:` in its first line. The script
applies it to a copy of the source folder, compiles only the files that it affects, and links the tests with them and
the other objects. Exit code 0: every mutant was detected.
"""
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CLIENT = "--client" in sys.argv
PATCHES = Path(__file__).resolve().parent / ("client" if CLIENT else "checker")
FOLDER = Path("core/client" if CLIENT else "sim/check")
TESTS = "unit_client" if CLIENT else "unit_check"
LEFT_OUT = ["~[nodes]"] if CLIENT else []  # slow tests, which no mutant needs
ROUNDS = 20_000  # seeds of the comparison with brute force: a sixth of the full form


def say(text):
    print(text, flush=True)


def commands(build):
    """Returns the build's command lines that compile the folder, several files together, and that link the tests."""
    lines = subprocess.run(["ninja", "-C", str(build), "-t", "commands", f"tests/{TESTS}"], capture_output=True,
                           text=True, check=True).stdout.splitlines()
    library = "mneme_" + FOLDER.name
    return (next(line for line in lines if re.search(rf" -o CMakeFiles/{library}\.dir/\S+ -c \S+$", line)),
            next(line for line in lines if f" -o tests/{TESTS} " in line))


def concerned(tree, changed):
    """Returns the sources to compile again: the changed ones, and those that include a changed header."""
    names = {Path(name).name for name in changed}
    grown = True
    while grown:
        includes = {path.name: set(re.findall(rf'#include "{FOLDER}/(\w+\.h)"', path.read_text()))
                    for path in (tree / FOLDER).glob("*.*")}
        more = {name for name, headers in includes.items() if headers & names} - names
        grown = bool(more)
        names |= more
    return sorted(name for name in names if name.endswith(".cc"))


def compiled(line, source, tree, build):
    words = [word for word in shlex.split(line) if word != "-O3"]
    names = [Path(word).name for word in words]
    if "ccache" in names:
        del words[:names.index("ccache") + 1]  # with the variables that are set for it
    words[words.index("-o") + 1] = str(tree / (source + ".o"))
    words[words.index("-MF") + 1] = str(tree / (source + ".d"))
    words[words.index("-c") + 1] = str(tree / FOLDER / source)
    subprocess.run([words[0], "-O1", f"-I{tree}", *words[1:]], cwd=build, check=True)
    return str(tree / (source + ".o"))


def linked(line, objects, tree, build):
    """Links the tests. The folder's objects come first, so they replace those in the folder's library."""
    line = line.removeprefix(": && ").removesuffix(" && :")
    words = shlex.split(line)
    at = words.index("-o")
    words[at + 1] = str(tree / TESTS)
    words[at:at] = [*objects, "-Wl,--allow-multiple-definition"]  # the library also has the subfolders
    subprocess.run(words, cwd=build, check=True)
    return tree / TESTS


def examine(patch, build, compile_line, link_line, intact, scratch):
    tree = scratch / patch.stem
    shutil.copytree(ROOT / FOLDER, tree / FOLDER)
    # Hides the repository around the copy; otherwise git would look for the files there.
    environment = dict(os.environ, GIT_CEILING_DIRECTORIES=str(scratch), GIT_DIR=str(scratch / "no-repository"))
    applied = subprocess.run(["git", "apply", "-C1", str(patch)], cwd=tree, env=environment, capture_output=True,
                             text=True)
    if applied.returncode != 0:
        return f"{patch.stem}: the patch does not apply; update it\n{applied.stderr}", False
    changed = re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.M)
    objects = dict(intact)
    for source in concerned(tree, changed):
        objects[source] = compiled(compile_line, source, tree, build)
    program = linked(link_line, objects.values(), tree, build)
    environment = dict(os.environ, MNEME_TEST_FULL="1", MNEME_FUZZ_ROUNDS=str(ROUNDS))
    try:
        run = subprocess.run([str(program), "--abort", *LEFT_OUT], env=environment, capture_output=True, text=True, timeout=120)
        noticed = run.returncode != 0
        by = re.search(r"^-{20,}\n(.+)\n", run.stdout, re.M)
        by = by[1] if by else f"signal {-run.returncode}" if run.returncode < 0 else "no test"
    except subprocess.TimeoutExpired:
        noticed, by = True, "a test that exceeds the time limit"
    mistake = patch.read_text().splitlines()[0].removeprefix("mistake: ")
    return f"{patch.stem}: {mistake}: {'detected by: ' + by if noticed else 'NOT DETECTED'}", noticed


def main(argv):
    argv = [arg for arg in argv if arg != "--client"]
    build = Path(argv[0]).resolve()
    patches = sorted(path for path in PATCHES.glob("*.patch") if not argv[1:] or path.stem in argv[1:])
    compile_line, link_line = commands(build)
    all_noticed = bool(patches)
    with tempfile.TemporaryDirectory(dir=build) as scratch, ThreadPoolExecutor(os.cpu_count()) as pool:
        tree = Path(scratch) / "intact"
        shutil.copytree(ROOT / FOLDER, tree / FOLDER)
        sources = sorted(path.name for path in (tree / FOLDER).glob("*.cc"))
        intact = dict(zip(sources, pool.map(lambda source: compiled(compile_line, source, tree, build), sources)))
        runs = [pool.submit(examine, patch, build, compile_line, link_line, intact, Path(scratch)) for patch in patches]
        for run in runs:
            text, noticed = run.result()
            say(text)
            all_noticed &= noticed
    return 0 if all_noticed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
