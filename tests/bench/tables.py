"""Writes and reads FIGURES.md, which is the only store of measured rows.

A Section is the result of one part. page() makes the whole file from the sections and the methods of their parts, and
parse() gets the sections back, so a renewal of some parts keeps the rows and the commits of the others.
"""
import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from common import ROOT, Figure, Problem, number
from parts import PARTS

# Prefixes of their names.
SHOWN_DETAILS = ("interval", "longest", "ours", "theirs", "peak MiB", "MiB/s", "seeds", "without /livez",
                 "busiest", "its ", "one node")
NOT_CODE = (":!*.md", ":!*.md.in", ":!docs/*.svg")
MISSING = "Not measured: "
ORIGIN = re.compile(r" at commit (\w+), on (.+)\.$", re.MULTILINE)
HEAD = """# Figures

These are all rows that `script/bench` measures. [BENCHMARKS](BENCHMARKS.md) sums them up, and has the
[method](BENCHMARKS.md#how-the-figures-are-measured) that all parts share. `script/bench --write` generates this file;
the text of each part is the docstring of its module in `tests/bench`.

*Ours* is Mneme, and *theirs* is what the result compares it with. Unless a part says otherwise, values have 100 bytes.
The number after a command is that of the connections. A row with an *interval* compares CPU times in many short turns;
when the turns are drawn again, 95 % of the ratios lie in the interval."""

Row = dict[str, str]  # the cells by the names of their columns; the first two are "figure" and "result"


@dataclass(frozen=True)
class Section:
    commit: str
    machine: str
    turns: int
    rows: list[Row]
    missing: list[str]  # a reason for each measurement that has no row


Sections = Mapping[str, Section]  # by the names of the parts


def measured_commit(root: str = ROOT) -> str:
    """Returns the last commit that changed more than pages and plots. Raises Problem if such files are uncommitted."""
    def git(*words: str) -> str:
        done = subprocess.run(["git", *words, "--", ".", *NOT_CODE], cwd=root, capture_output=True, text=True)
        if done.returncode != 0:
            raise Problem(f"git cannot name the commit: {done.stderr.strip()}")
        return done.stdout.strip()

    if git("status", "--porcelain", "--untracked-files=no"):
        raise Problem("the figures must be those of a commit; commit your changes first")
    return git("log", "-1", "--format=%H")[:7]


def processors() -> str:
    """Returns a text such as "2 cores of Intel Xeon @ 2.00GHz"."""
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = re.sub(r"\((R|TM)\)| Processor", "", model[1]) if model else os.uname().machine
    return f"{len(os.sched_getaffinity(0))} cores of {name}"


def shown(value: object) -> str:
    if isinstance(value, int):
        return f"{value:,}"
    return number(value) if isinstance(value, float) else str(value).replace("|", "\\|")


def section(commit: str, turns: int, figures: Sequence[Figure], skipped: Sequence[str]) -> Section:
    """Makes a row of each figure, with a column for each shown detail that any of them has."""
    details = dict.fromkeys(name for one in figures for name in one.details
                            if one.part in ("three", "counts", "scale") or name.startswith(SHOWN_DETAILS))
    rows = [{"figure": shown(one.name), "result": f"{shown(one.value)} {one.unit}".strip(),
             **{name: shown(one.details.get(name, "")) for name in details}} for one in figures]
    return Section(commit, processors(), turns, rows, [why.partition("\n")[0] for why in skipped])


def select(rows: Sequence[Row], names: str, quantity: str) -> list[tuple[str, float]]:
    """Returns the name and number of each row whose whole name matches the regular expression `names`.

    `quantity` is the name of a column, or the unit of the result. Rows without that quantity are left out.
    """
    found = []
    for row in rows:
        result, _, unit = row["result"].partition(" ")
        cell = result if unit == quantity else row.get(quantity)
        if cell and re.fullmatch(names, row["figure"]):
            found.append((row["figure"], float(cell.replace(",", ""))))
    return found


def table(rows: Sequence[Row]) -> str:
    head, *body = (f"| {' | '.join(cells)} |" for cells in [rows[0].keys(), *(row.values() for row in rows)])
    return "\n".join([head, "|---|" + "---:|" * (len(rows[0]) - 1), *body])


def page(sections: Sections) -> str:
    """Returns the text of FIGURES.md. If all parts have the same commit and machine, only its head names them."""
    origins = {name: f" at commit {one.commit}, on {one.machine}" for name, one in sections.items()}
    blocks = [HEAD]
    if len(distinct := set(origins.values())) == 1:
        blocks.append(f"All parts were measured{distinct.pop()}.")
        origins = dict.fromkeys(origins, "")
    for name, part in PARTS.items():
        blocks += [f"## {part.title}: `{name}`", str(part.module.__doc__).strip()]
        if one := sections.get(name):
            blocks.append(f"Measured with `--turns {one.turns}`{origins[name]}.")
            blocks += [table(one.rows)] if one.rows else []
            blocks += [MISSING + why for why in one.missing]
    return "\n\n".join(blocks) + "\n"


def parse(text: str) -> dict[str, Section]:
    """The inverse of page(). Leaves out parts that no longer exist. Raises Problem for a section that is damaged."""
    head, *pieces = re.split(r"^## .*`(\w+)`$", text, flags=re.MULTILINE)
    sections = {}
    for name, body in zip(pieces[::2], pieces[1::2]):
        _, _, result = body.partition("\nMeasured with `--turns ")
        lines = result.split("\n")
        cells = [line[2:-2].split(" | ") for line in lines if line.startswith("| ")]
        if name not in PARTS or not result:
            continue
        turns, origin = re.match(r"\d+", lines[0]), ORIGIN.search(lines[0]) or ORIGIN.search(head)
        if not turns or not origin or len(set(map(len, cells))) > 1:
            raise Problem(f"the part {name} of FIGURES.md is damaged; restore the file with git")
        sections[name] = Section(origin[1], origin[2], int(turns[0]), [dict(zip(cells[0], row)) for row in cells[1:]],
                                 [line.removeprefix(MISSING) for line in lines if line.startswith(MISSING)])
    return sections
