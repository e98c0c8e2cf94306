"""Writes and reads docs/reference/figures.json, which has the rows of one run of script/bench --write.

The file has the run's origin, a Section for each part, and a line for each row, so that a diff shows the figures that
have changed. Cells are texts, rounded as they are shown.
"""
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from common import Figure, Problem, number
from parts import PARTS

Row = dict[str, str]  # the cells by the names of their columns; the first two are "figure" and "result"


@dataclass(frozen=True)
class Section:
    turns: int
    scale: float
    seconds: int
    missing: list[str]  # a reason for each measurement that has no row
    rows: list[Row]


Sections = Mapping[str, Section]  # by the names of the parts


@dataclass(frozen=True)
class Figures:
    origin: str  # a sentence with the commit, build, machine and duration of the run
    sections: Sections


def shown(value: object) -> str:
    if isinstance(value, int):
        return f"{value:,}"
    return number(value) if isinstance(value, float) else str(value)


def section(turns: int, scale: float, seconds: float, figures: Sequence[Figure], skipped: Sequence[str]) -> Section:
    """Makes a row of each figure, with a column for each of its details."""
    rows = [{"figure": one.name, "result": f"{shown(one.value)} {one.unit}".strip(),
             **{name: shown(value) for name, value in one.details.items()}} for one in figures]
    return Section(turns, scale, round(seconds), [why.partition("\n")[0] for why in skipped], rows)


def select(rows: Sequence[Row], names: str, quantity: str) -> list[tuple[str, float]]:
    """Returns the name and number of each row whose whole name matches the regular expression `names`.

    `quantity` is the name of a column, or the unit of the result. Rows without that quantity are left out. A cell such
    as "0.85..1.10" gives both of its numbers.
    """
    found = []
    for row in rows:
        result, _, unit = row["result"].partition(" ")
        cell = result if unit == quantity else row.get(quantity)
        if cell and re.fullmatch(names, row["figure"]):
            found += [(row["figure"], float(one.replace(",", ""))) for one in cell.split("..")]
    return found


def table(rows: Sequence[Row]) -> str:
    """Returns the rows with a heading, in aligned columns."""
    columns = list(dict.fromkeys(column for row in rows for column in row))
    lines = [columns, *([row.get(column, "") for column in columns] for row in rows)]
    first, *others = (max(map(len, column)) for column in zip(*lines))
    return "\n".join("  ".join([name.ljust(first), *map(str.rjust, cells, others)]).rstrip() for name, *cells in lines)


def report(sections: Sections, name: str) -> str:
    """Returns the method and the rows of a part, for people."""
    blocks = [f"{name}: {PARTS[name].title}", str(PARTS[name].module().__doc__).strip()]
    if one := sections.get(name):
        blocks.append(f"Measured with --published --turns {one.turns} --scale {one.scale:g}, in {one.seconds} s.")
        blocks += [table(one.rows)] if one.rows else []
        blocks += [f"Not measured: {why}" for why in one.missing]
    return "\n\n".join(blocks) + "\n"


def section_to_json(one: Section) -> str:
    head = json.dumps({name: value for name, value in asdict(one).items() if name != "rows"})
    rows = ",".join(f"\n  {json.dumps(row)}" for row in one.rows)
    return f'{head.removesuffix("}")}, "rows": [{rows}\n]}}'


def to_json(figures: Figures) -> str:
    entries = [f'"origin": {json.dumps(figures.origin)}',
               *(f'"{name}": {section_to_json(one)}' for name, one in figures.sections.items())]
    return "{\n" + ",\n".join(entries) + "\n}\n"


def checked_section(fields: Any) -> Section:
    one = Section(**fields)
    if any(list(row)[:2] != ["figure", "result"] for row in one.rows):
        raise ValueError("a row has wrong columns")
    return one


def section_from_json(text: str) -> Section:
    """The inverse of section_to_json(). Raises Problem if the text is damaged."""
    try:
        return checked_section(json.loads(text))
    except (ValueError, TypeError) as error:
        raise Problem(f"the saved rows are damaged ({error})") from None


def from_json(text: str) -> Figures:
    """The inverse of to_json(). Raises Problem if the text is damaged."""
    try:
        entries = json.loads(text)
        return Figures(entries.pop("origin"), {name: checked_section(one) for name, one in entries.items()})
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise Problem(f"figures.json is damaged ({error}); restore the file with git") from None
