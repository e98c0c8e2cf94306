"""Tells the files of release 764077c from newer ones. The linters and the formatter leave the old lines alone."""
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
RELEASE = "764077c"


def git(command: str, *arguments: str) -> list[str]:
    """Returns the fields of the command's output."""
    done = subprocess.run(["git", command, "-z", *arguments], stdout=subprocess.PIPE, check=True)
    return [os.fsdecode(field) for field in done.stdout.split(b"\0") if field]


def exempt_files() -> dict[str, str]:
    """Maps today's path of each of the release's files to its path in the release. Exits with 2 without the history.

    Follows each commit, because one comparison with the release misses a file that has moved and has also changed a
    lot over time.
    """
    if subprocess.run(["git", "merge-base", "--is-ancestor", RELEASE, "HEAD"], capture_output=True).returncode != 0:
        print(f"this check needs the git history back to {RELEASE}: in a shallow clone, run 'git fetch --unshallow' "
              "(GitHub Actions: fetch-depth: 0)", file=sys.stderr)
        sys.exit(2)
    exempt = {path: path for path in git("ls-tree", "-r", "--name-only", RELEASE)}
    moves = ["--name-status", "--find-renames", "-l0", "--diff-filter=DR"]
    fields = iter(git("log", "--reverse", "--topo-order", "--format=", *moves, f"{RELEASE}..HEAD")
                  + git("diff", *moves, "HEAD"))
    for status in fields:
        released_path = exempt.pop(next(fields), None)
        new = next(fields) if status.startswith("R") else None
        if released_path and new:
            exempt[new] = released_path
    return exempt
