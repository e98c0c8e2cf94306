"""Formats the C++ files with clang-format. In the files of release 764077c, formats only the lines changed since then.

Exit code: 0 all files have the format, 1 with --check some do not, 2 wrong arguments or missing history.
"""
import argparse
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from history import RELEASE, ROOT, exempt_files, git

CLANG_FORMAT = "clang-format-22"  # other versions format some lines differently
BATCH = 100  # files for one process, whose start takes longer than a file
HUNK = re.compile(r"^@@ -\S+ \+(\d+)(?:,(\d+))? @@", re.M)


def changed_lines(path: str, released_path: str) -> list[str]:
    """Returns the options that restrict clang-format to the lines that the release did not have."""
    diff = subprocess.check_output(["git", "diff", "--no-color", "--no-ext-diff", "--unified=0",
                                    "--diff-algorithm=myers", f"{RELEASE}:{released_path}", path], text=True)
    hunks = [(int(first), int(count or 1)) for first, count in HUNK.findall(diff)]
    return [f"--lines={first}:{first + count - 1}" for first, count in hunks if count > 0]


def format_new_files(paths: list[str], command: list[str]) -> bool:
    return subprocess.run([*command, *paths]).returncode == 0


def format_old_file(path: str, released_path: str, command: list[str]) -> bool:
    lines = changed_lines(path, released_path)
    return not lines or subprocess.run([*command, *lines, path]).returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser("script/format", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="*", metavar="FILE", help="default: all files")
    parser.add_argument("--check", action="store_true", help="name the files that would change, and change none")
    flags = parser.parse_args()
    for name in flags.files:
        if not os.path.isfile(name):
            parser.error(f"there is no file '{name}'")
    named = [os.path.relpath(os.path.realpath(name), ROOT) for name in flags.files]
    os.chdir(ROOT)
    listed = named or git("ls-files", "--cached", "--others", "--exclude-standard", "*.h", "*.cc")
    paths = list(filter(os.path.isfile, listed))
    exempt = exempt_files()
    new = [path for path in paths if path not in exempt]
    command = [CLANG_FORMAT, *(["--dry-run", "--Werror", "--ferror-limit=1"] if flags.check else ["-i"])]
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        runs = [pool.submit(format_new_files, new[at:at + BATCH], command) for at in range(0, len(new), BATCH)]
        runs += [pool.submit(format_old_file, path, exempt[path], command) for path in paths if path in exempt]
    passed = all(run.result() for run in runs)
    if not passed and flags.check:
        print("these files lack the format: run script/format", file=sys.stderr)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
