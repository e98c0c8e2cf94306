"""Makes BENCHMARKS.md and the README's figures from the rows of figures.json, so that no figure in them is typed.

    {{three; GET of .*, 1 shard; x Valkey}}    becomes a text such as    0.62 to 0.72

A placeholder has a part, a regular expression for the whole names of rows, and the unit of their result or the name of
a column. It becomes the range of these numbers, rounded. A line break in it counts as a space.
In benchmarks.md.in, the word ORIGIN becomes the commit, build, machine and duration of the run.
"""
import re
import textwrap
from pathlib import Path

import tables
from common import Problem

TEMPLATE = Path(__file__).with_name("benchmarks.md.in")
PLACEHOLDER = re.compile(r"\{\{(.*?)\}\}", re.DOTALL)
UNKNOWN = "(not measured)"
NOTE = "<!-- script/bench --write generates this page. Edit tests/bench/benchmarks.md.in, and run publish.py there. -->"
# Rows of the README's table: the second cell of each, by the first.
HEADLINES = {
    "three nodes beside Valkey with two replicas, syncs of 2 ms":
        "reads {{real; reads, 2 ms.*; x always}}, writes {{real; (?!reads).*, 2 ms.*; x always}} times its rate",
    "the same on a fast disk":
        "{{three; (?!median).*, 1 shard; x Valkey}}; with 16 shards {{three; (?!median).*, 16 shards; x Valkey}}",
    "three nodes, beside three of etcd, on one key": "{{cluster; .*; x etcd}}",
}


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


def filled(text: str, sections: tables.Sections) -> str:
    return PLACEHOLDER.sub(lambda found: range_of(sections, *fields(found[1])), text)


def origin_of(figures: tables.Figures) -> str:
    text = figures.origin
    if incomplete := [f"`{name}`" for name, one in figures.sections.items() if one.missing]:
        text += f" Some rows of {', '.join(incomplete)} are missing; `script/bench --show` says why."
    return text


def page(figures: tables.Figures) -> str:
    text = filled(TEMPLATE.read_text(), figures.sections).replace("ORIGIN", origin_of(figures))
    return "\n\n".join([NOTE, *map(wrapped, text.strip().split("\n\n"))]) + "\n"


def readme(text: str, sections: tables.Sections) -> str:
    """Returns the README with these figures. Raises Problem if its table lacks one of HEADLINES."""
    for what, result in HEADLINES.items():
        row = f"| {what} | {filled(result, sections)} |"
        text, count = re.subn(rf"^\| {re.escape(what)} \|.*", row, text, flags=re.MULTILINE)
        if count != 1:
            raise Problem(f"README.md needs one row '{what}'; or change HEADLINES in tests/bench/summary.py")
    return text
