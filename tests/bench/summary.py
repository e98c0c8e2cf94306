"""Makes BENCHMARKS.md from benchmarks.md.in and the rows of figures.json, so that no figure in it is typed.

    {{three; GET of .*, 1 shard; x Valkey}}    becomes a text such as    0.62 to 0.72

A placeholder has a part, a regular expression for the whole names of rows, and the unit of their result or the name of
a column. It becomes the range of these numbers, rounded. A line break in it counts as a space.
"""
import re
import textwrap
from pathlib import Path

import tables

TEMPLATE = Path(__file__).with_name("benchmarks.md.in")
PLACEHOLDER = re.compile(r"\{\{(.*?)\}\}", re.DOTALL)
UNKNOWN = "(not measured)"
NOTE = "<!-- script/bench --write generates this page. Edit tests/bench/benchmarks.md.in, and run publish.py there. -->"


def rounded(value: float) -> str:
    """Keeps two significant digits. A number that begins with 1 keeps three, or else 1.16 would become 1.2."""
    digits = 3 if str(value).startswith("1") else 2
    return f"{float(f'{value:.{digits}g}'):,.10g}"


def fields(placeholder: str) -> list[str]:
    return " ".join(placeholder.split()).split("; ")


def range_of(sections: tables.Sections, part: str, names: str, quantity: str) -> str:
    values = [value for _, value in tables.select(sections[part].rows if part in sections else [], names, quantity)]
    return " to ".join(dict.fromkeys([rounded(min(values)), rounded(max(values))])) if values else UNKNOWN


def wrapped(block: str) -> str:
    """Fills the lines of a paragraph or of a list. Tables, code and images stay as they are."""
    if block.startswith(("|", "    ", "!")):
        return block
    return "\n".join(textwrap.fill(" ".join(item.split()), 120, subsequent_indent="  " if item[:2] == "- " else "",
                                   break_on_hyphens=False, break_long_words=False)
                     for item in re.split(r"\n(?=- )", block))


def page(sections: tables.Sections) -> str:
    text = PLACEHOLDER.sub(lambda found: range_of(sections, *fields(found[1])), TEMPLATE.read_text())
    return "\n\n".join([NOTE, *map(wrapped, text.strip().split("\n\n"))]) + "\n"
