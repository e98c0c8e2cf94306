"""Reads every --help of the binary, for the man pages, the completions and the tests."""
import re
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

from docs import SECONDS, Problem, environment

# An entry of --help, with its lines joined by two blanks. cmd/common/help.h describes the form.
#
#   -j, --jobs N  number of processes [1 to 9; default: 2; needs --seeds]
NOTE = r"(?:-?\d+ to \d+|at least \d+|required|repeatable|no variable|(?:default:|variable:|needs|excludes) [^;]+)"
ENTRY = re.compile(rf"(?P<names>[\w-]+(?:, [\w-]+)*)(?: (?P<value>\S+))?"
                   rf"(?P<meaning>  .*?)??(?: +\[(?P<notes>{NOTE}(?:; {NOTE})*)\])?")
VARIABLES = re.compile(r"Each option is also a variable, such as (\w+) for (--[\w-]+)\.")
DESCRIPTION_COLUMN = 20  # a line that is indented further continues the entry above


def variable_ending(names: str) -> str:
    return names.split()[-1].lstrip("-").replace("-", "_").upper()


@dataclass(frozen=True)
class Option:
    names: str
    value: str
    default: str
    variable: str
    meaning: str
    section: str = "Options"  # its heading in --help


@dataclass
class Help:
    name: str  # such as "mneme cluster split"
    usage: str
    summary: str
    options: list[Option]  # with the positional arguments first
    subcommands: list["Help"]
    footer: str  # notes and examples
    group: str = "Subcommands"  # its heading in the help of its parent


def entries(lines: str) -> list[str]:
    """Returns the entries of a list of --help, each as one line."""
    found: list[str] = []
    for line in lines.splitlines():
        if line[:DESCRIPTION_COLUMN].strip():
            found.append(line.strip())
        else:
            found[-1] += "  " + line.strip()
    return found


def parse_option(entry: str, section: str, prefix: str, usage: str) -> Option:
    """`prefix` is that of the variables which the help does not name; empty: it names all."""
    match = ENTRY.fullmatch(entry)
    if not match:
        raise Problem(f"cannot parse this entry of --help: {entry}")
    names, is_flag = match["names"], entry.startswith("-")
    word = match["value"] or ("" if is_flag else "TEXT")
    value = ", ".join(f"`{choice}`" for choice in word.split("|")) if "|" in word else word.lower()
    value = "number" if word == "N" else value
    meaning, default = " ".join((match["meaning"] or "").split()), ""
    variable = prefix + variable_ending(names) if prefix and is_flag else ""
    is_repeatable = not is_flag and f"{names}..." in usage
    for note in match["notes"].split("; ") if match["notes"] else []:
        if note.startswith("default: "):
            default = note.removeprefix("default: ")
        elif note.startswith(("variable: ", "no variable")):
            variable = note.partition(": ")[2]
        elif note == "repeatable":
            is_repeatable = True
        elif note[-1].isdigit():
            value = note
        else:
            meaning += "; " + note.replace(", ", " and ")
    return Option(names, value + ", repeatable" * is_repeatable, default, variable, meaning, section)


def read_help(binary: Path, words: list[str]) -> Help:
    """Returns the help of a command and of its sub-commands. words[0] is the name under which the binary is called."""
    done = subprocess.run([*words, "--help"], executable=binary, env=environment(), capture_output=True, text=True,
                          timeout=SECONDS)
    name = " ".join(words)
    head, *paragraphs = done.stdout.split("\n\n")
    summary, _, usage = head.partition("\nUsage: ")
    if done.returncode != 0 or not usage.startswith(name):
        raise Problem(f"{name} --help printed no usage: {done.stderr}")
    example = VARIABLES.search(done.stdout)
    prefix = example[1].removesuffix(variable_ending(example[2])) if example else ""
    command = Help(name, usage, " ".join(summary.split()), [], [], "")
    for paragraph in paragraphs:
        heading, _, lines = paragraph.partition(":\n")
        if heading == "Subcommands" or heading.startswith("Commands"):  # aliases follow a comma
            below = [read_help(binary, [*words, one.split()[0].rstrip(",")]) for one in entries(lines)]
            command.subcommands += [replace(one, group=heading) for one in below]
        elif heading == "Arguments" or lines.startswith("  -"):
            section = "Options" if heading == "Arguments" else heading
            options = (parse_option(entry, section, prefix, usage) for entry in entries(lines))
            command.options += [one for one in options if not one.names.endswith("--help")]
        elif not VARIABLES.match(paragraph):
            command.footer += paragraph + "\n\n"
    return command
