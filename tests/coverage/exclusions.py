"""Reads excluded/*.toml: the code that no simulation of the store can reach. See docs/internals/DETECTION.md."""
import re
import tomllib
from typing import NamedTuple

from counts import ROOT, Line, source

KINDS = {
    "assertion": "guards against a bug, or against wrong bytes with a right checksum",
    "real": "runs only in real nodes and tools",
    "library": "serves other systems than the store",
    "report": "makes text for traces and failures",
    "constant": "runs in the compiler",
}
NO_CODE = re.compile(r'''"(\\.|[^"\\])*"|(?<!\w)'(\\.|[^'\\])+'|//.*''')


class Exclusion(NamedTuple):
    kind: str
    file: str
    why: str


def block_at(lines, first):
    """Returns the numbers of the lines of the statement or function that begins in a line, without a later `else`."""
    depth = 0
    for number in range(first, len(lines)):
        code = NO_CODE.sub("", lines[number]).strip()
        if number == first:
            code = code.removeprefix("}")
        elif depth == 1 and code.startswith("} else"):
            return range(first, number)
        depth += sum(map(code.count, "({")) - sum(map(code.count, ")}"))
        if depth <= 0 and code.endswith((";", "}", "},")):
            break
    return range(first, number + 1)


def lines_of(entry):
    """Yields for each part of an entry its text and the lines that it excludes."""
    files = [str(path.relative_to(ROOT)) for path in sorted(ROOT.glob(entry["file"])) if path.is_file()]

    def containing(text):
        return [Line(file, number) for file in files for number, line in enumerate(source(file)) if text in line]

    if "lines" not in entry and "blocks" not in entry:
        yield entry["file"], containing("")
    for text in entry.get("lines", []):
        yield text, containing(text)
    for text in entry.get("blocks", []):
        yield text, [Line(file, number) for file, first in containing(text) for number in block_at(source(file), first)]


def is_well_formed(entry):
    types = {"lines": list, "blocks": list, **{key: type(value) for key, value in entry.items()}}
    return types == {"lines": list, "blocks": list, **dict.fromkeys(Exclusion._fields, str)} and entry["kind"] in KINDS


def read(folder=ROOT / "tests/coverage/excluded"):
    """Returns the exclusion of each excluded line, and the mistakes in the files."""
    excluded, mistakes = {}, []
    for path in sorted(folder.glob("*.toml")):
        try:
            entries = tomllib.loads(path.read_text(encoding="utf-8-sig")).get("excluded", [])
        except ValueError as error:
            mistakes.append(f"{path.name}: {error}")
            continue
        for number, entry in enumerate(entries, 1):
            if not is_well_formed(entry):
                mistakes.append(f"{path.name}: entry {number} needs `file`, `why` and a `kind` of {', '.join(KINDS)}, "
                                "and may have the lists `lines` and `blocks`")
                continue
            for text, lines in lines_of(entry):
                excluded.update(dict.fromkeys(lines, Exclusion(*map(entry.get, Exclusion._fields))))
                if not lines:
                    mistakes.append(f"{path.name}: '{text}' matches nothing in {entry['file']}; correct or remove it")
    return excluded, mistakes
