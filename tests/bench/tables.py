"""Implements script/bench --write: puts the table of each part between its markers in the page of benchmarks."""
import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

from common import ROOT, Figure, Problem, number

PAGE = Path(ROOT, "docs/reference/BENCHMARKS.md")
# Prefixes of their names.
SHOWN_DETAILS = ("interval", "longest", "ours", "theirs", "peak MiB", "MiB/s", "seeds", "without /livez",
                 "busiest", "its ", "one node")


def measured_commit(root: str = ROOT) -> str:
    """Returns the hash of HEAD. Raises Problem if tracked files other than pages and their plots differ from it."""
    def git(*words: str) -> str:
        done = subprocess.run(["git", *words], cwd=root, capture_output=True, text=True)
        if done.returncode != 0:
            raise Problem(f"git cannot name the commit: {done.stderr.strip()}")
        return done.stdout.strip()

    if git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!*.md", ":!docs/*.svg"):
        raise Problem("the figures must be those of a commit; commit your changes first")
    return git("rev-parse", "--short=7", "HEAD")


def processors() -> str:
    """Returns a text such as "2 cores of Intel Xeon @ 2.00GHz"."""
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = re.sub(r"\((R|TM)\)| Processor", "", model[1]) if model else os.uname().machine
    return f"{len(os.sched_getaffinity(0))} cores of {name}"


def shown(value: object) -> str:
    if isinstance(value, int):
        return f"{value:,}"
    return number(value) if isinstance(value, float) else str(value).replace("|", "\\|")


def table(figures: Sequence[Figure]) -> str:
    """Returns a row for each figure, and a column for each shown detail that any of them has."""
    details = list(dict.fromkeys(name for one in figures for name in one.details
                                 if one.part in ("three", "counts", "scale") or name.startswith(SHOWN_DETAILS)))
    rows = [["figure", "result", *details]]
    rows += [[shown(one.name), f"{shown(one.value)} {one.unit}",
              *(shown(one.details.get(name, "")) for name in details)] for one in figures]
    head, *body = (f"| {' | '.join(row)} |" for row in rows)
    return "\n".join([head, "|---|" + "---:|" * (1 + len(details)), *body])


def section(origin: str, figures: Sequence[Figure], skipped: Sequence[str]) -> str:
    """Returns the text of one part. `skipped` has a reason for each measurement that is missing."""
    reasons = ["Not measured: " + why.partition("\n")[0] for why in skipped]
    return "\n\n".join([origin, *([table(figures)] if figures else []), *reasons])


def replaced(page: str, sections: dict[str, str]) -> str:
    """Returns the page with these texts between the markers of their parts. Raises Problem if a marker is missing."""
    for part, text in sections.items():
        begin, end = f"<!-- figures: {part} -->\n", f"<!-- end of the figures: {part} -->\n"
        before, _, rest = page.partition(begin)
        _, found, after = rest.partition(end)
        if not found:
            raise Problem(f"{PAGE.name} needs the lines {begin.strip()} and {end.strip()}")
        page = f"{before}{begin}\n{text}\n\n{end}{after}"
    return page
