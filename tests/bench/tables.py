"""Writes and reads docs/reference/figures.json, which is the only store of measured rows.

The file has a Section for each part, and a line for each row, so that a diff shows the figures that have changed. Cells
are texts, rounded as they are shown.
"""
import json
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
                 "busiest", "its ", "one node", "usual s", "ten times s")
NOT_CODE = (":!*.md", ":!*.md.in", ":!docs/*.svg", ":!docs/reference/figures.json")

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
    """Returns a text such as "2 cores of AMD EPYC, family 25, model 1". Virtual machines give generations one name."""
    facts = dict(re.findall(r"^(.+?)\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE))
    name = re.sub(r"\((R|TM)\)| Processor", "", facts.get("model name", os.uname().machine))
    if "cpu family" in facts:
        name += f", family {facts['cpu family']}, model {facts['model']}"
    return f"{len(os.sched_getaffinity(0))} cores of {name}"


def shown(value: object) -> str:
    if isinstance(value, int):
        return f"{value:,}"
    return number(value) if isinstance(value, float) else str(value)


def section(commit: str, turns: int, figures: Sequence[Figure], skipped: Sequence[str]) -> Section:
    """Makes a row of each figure, with a column for each shown detail that any of them has."""
    details = dict.fromkeys(name for one in figures for name in one.details
                            if one.part in ("real", "three", "counts", "scale") or name.startswith(SHOWN_DETAILS))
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
    """Returns the rows with a heading, in aligned columns."""
    lines = [list(rows[0]), *(list(row.values()) for row in rows)]
    first, *others = (max(map(len, column)) for column in zip(*lines))
    return "\n".join("  ".join([name.ljust(first), *map(str.rjust, cells, others)]).rstrip() for name, *cells in lines)


def report(sections: Sections, name: str) -> str:
    """Returns the method and the rows of a part, for people."""
    blocks = [f"{name}: {PARTS[name].title}", str(PARTS[name].module.__doc__).strip()]
    if one := sections.get(name):
        blocks.append(f"Measured with --turns {one.turns} at commit {one.commit}, on {one.machine}.")
        blocks += [table(one.rows)] if one.rows else []
        blocks += [f"Not measured: {why}" for why in one.missing]
    return "\n\n".join(blocks) + "\n"


def to_json(sections: Sections) -> str:
    def part(name: str, one: Section) -> str:
        head = json.dumps({"commit": one.commit, "machine": one.machine, "turns": one.turns, "missing": one.missing})
        rows = ",".join(f"\n  {json.dumps(row)}" for row in one.rows)
        return f'"{name}": {head.removesuffix("}")}, "rows": [{rows}\n]}}'

    return "{\n" + ",\n".join(part(name, sections[name]) for name in PARTS if name in sections) + "\n}\n"


def from_json(text: str) -> dict[str, Section]:
    """The inverse of to_json(). Leaves out parts that do not exist. Raises Problem if the text is damaged."""
    try:
        sections = {name: Section(**one) for name, one in json.loads(text).items() if name in PARTS}
        for name, one in sections.items():
            if any(list(row) != list(one.rows[0]) or list(row)[:2] != ["figure", "result"] for row in one.rows):
                raise ValueError(f"the rows of {name} have wrong columns")
    except (ValueError, TypeError, AttributeError) as error:
        raise Problem(f"figures.json is damaged ({error}); restore the file with git") from None
    return sections
