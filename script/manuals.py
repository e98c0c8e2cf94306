"""Writes man pages, and completion for bash, zsh and fish, from every --help of the binary. script/package runs it.

usage: manuals.py MNEME VERSION FOLDER    the folder gets the layout of /usr/share

All three shells work alike: they follow the words of the line to a command such as "mneme cluster split", and then
offer its options, its sub-commands, or the values of the option before the cursor. Any text may be a file's name.
"""
import gzip
import os
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from shlex import quote

from helps import Help, Option, read_help


def all_commands(command: Help) -> Iterator[Help]:
    yield command
    for sub in command.subcommands:
        yield from all_commands(sub)


def word_of(command: Help) -> str:
    return command.name.split()[-1]


def flags_of(command: Help) -> list[tuple[str, Option]]:
    """Returns each name of each option."""
    options = [*command.options, Option("--help", "", "", "", "print the help")]
    return [(name, one) for one in options for name in one.names.split(", ") if name.startswith("-")]


def choices_of(option: Option) -> str:
    return " ".join(re.findall("`([^`]*)`", option.value))


def takes_file(option: Option) -> bool:
    return option.value.startswith(("text", "file", "dir", "path"))


def brief(text: str) -> str:
    return re.split(r"[;.] ", text)[0]


def arguments_of(command: Help) -> list[Option]:
    return [one for one in command.options if not one.names.startswith("-")]


def words_after(command: Help) -> str:
    """Returns the fixed words that may follow the command."""
    return " ".join([*map(word_of, command.subcommands), *map(choices_of, arguments_of(command))]).strip()


# --- Man pages


def roff(text: str) -> str:
    """Returns one line of text, such that roff prints it as it is."""
    escapes = {"\\": r"\e", "-": r"\-", "'": r"\(aq", "`": r"\(ga", "~": r"\(ti"}
    return r"\&" + "".join(escapes.get(character, character) for character in text)


def page_of(name: str) -> str:
    return name.replace(" ", "-")


def man_page(command: Help, version: str) -> Iterator[str]:
    date = time.strftime("%Y-%m-%d", time.gmtime(float(os.environ.get("SOURCE_DATE_EPOCH", time.time()))))
    yield f'.TH {page_of(command.name).upper()} 1 {date} "Mneme {version}"\n.nh\n.ad l'
    yield f".SH NAME\n{page_of(command.name)} \\- {roff(command.summary)}"
    yield f".SH SYNOPSIS\n{roff(command.usage)}"
    group = ""
    for sub in command.subcommands:
        if sub.group != group:
            group = sub.group
            yield ".SH COMMANDS" if group == "Subcommands" else f".SH {group.upper()}"
        yield f".TP\n.BR {roff(page_of(sub.name))} (1)\n{roff(sub.summary)}"
    section = "Options"
    if command.options:
        yield ".SH OPTIONS"
    for one in command.options:
        if one.section != section:
            section = one.section
            yield f".SS {roff(section)}"
        yield f".TP\n\\fB{roff(one.names)}\\fR \\fI{roff(one.value.replace('`', ''))}\\fR\n{roff(one.meaning)}"
        for label, fact in ("Default", one.default), ("Environment", one.variable):
            if fact:
                yield f".br\n{label}: {roff(fact)}"
    notes, _, examples = command.footer.partition("Examples")
    for heading, text in ("NOTES", notes), ("EXAMPLES", examples.lstrip(": ")):
        if text.strip():
            yield from (f".SH {heading}\n.EX", *map(roff, text.strip("\n").splitlines()), ".EE")
    yield ".SH SEE ALSO"
    if parent := command.name.rpartition(" ")[0]:
        yield f".BR {roff(page_of(parent))} (1),"
    yield ".I share/doc/mneme/README.md\nin /usr, or where the archive was unpacked"


# --- Completion


def pattern_of(commands: list[Help], separator: str) -> str:
    return separator.join(quote(command.name) for command in commands)


def bash(commands: list[Help]) -> Iterator[str]:
    yield f"""_mneme() {{
  local command=mneme word words
  for word in "${{COMP_WORDS[@]:1:COMP_CWORD-1}}"; do
    case "$command $word" in {pattern_of(commands, "|")}) command+=" $word" ;; esac
  done
  case "$command/$3/$2" in"""
    for command in commands:
        for name, option in flags_of(command):
            if option.value:
                yield f"    '{command.name}/{name}/'*) words={quote(choices_of(option))} ;;"
        yield f"    '{command.name}'/*/-*) words={quote(' '.join(name for name, _ in flags_of(command)))} ;;"
        yield f"    '{command.name}'/*) words={quote(words_after(command))} ;;"
    yield """  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
}
complete -o default -F _mneme mneme"""


def zsh(commands: list[Help]) -> Iterator[str]:
    def values(option: Option) -> str:
        return f"({choices_of(option)})" if choices_of(option) else "_files" if takes_file(option) else " "

    def described(text: str) -> str:
        return re.sub(r"[][:\\]", r"\\\g<0>", brief(text))

    yield f"""#compdef mneme
local command=mneme
while (( CURRENT > 2 )); do
  case "$command $words[2]" in
    {pattern_of(commands, "|")}) command+=" $words[2]"; shift words; (( CURRENT-- )) ;;
    *) break ;;
  esac
done
case $command in"""
    for command in commands:
        subcommands = " ".join(quote(f"{word_of(sub)}:{brief(sub.summary)}") for sub in command.subcommands)
        specifications = [f"*{name}[{described(one.meaning)}]" + (f":value:{values(one)}" if one.value else "")
                          for name, one in flags_of(command)]
        specifications += [f"{'*' if 'repeatable' in one.value else ''}:{one.names}:{values(one)}"
                           for one in arguments_of(command)]
        if subcommands:
            specifications.append(":command:{_describe command subcommands}")
        yield f"  '{command.name}')\n    local -a subcommands=({subcommands})"
        yield " \\\n      ".join(["    _arguments", *map(quote, specifications)]) + " ;;"
    yield "esac"


def fish(commands: list[Help]) -> Iterator[str]:
    yield f"""function __mneme_is
  set -l found mneme
  for word in (commandline -opc)[2..]
    contains -- "$found $word" {pattern_of(commands, " ")}; and set found "$found $word"
  end
  test "$found" = "$argv"
end"""
    for command in commands:
        complete = f"complete -c mneme -n '__mneme_is {command.name}'"
        for sub in command.subcommands:
            yield f"{complete} -f -a {word_of(sub)} -d {quote(brief(sub.summary))}"
        for choices in filter(None, map(choices_of, arguments_of(command))):
            yield f"{complete} -a {quote(choices)}"
        for name, one in flags_of(command):
            flag = f"-l {name[2:]}" if name.startswith("--") else f"-s {name[1:]}"
            value = " -r" if takes_file(one) else f" -x -a {quote(choices_of(one))}" if one.value else ""
            yield f"{complete} {flag}{value} -d {quote(brief(one.meaning))}"


def main(binary: str, version: str, folder: str) -> None:
    commands = list(all_commands(read_help(Path(binary), ["mneme"])))
    files = {"bash-completion/completions/mneme": bash(commands), "zsh/vendor-completions/_mneme": zsh(commands),
             "fish/vendor_completions.d/mneme.fish": fish(commands),
             **{f"man/man1/{page_of(one.name)}.1.gz": man_page(one, version) for one in commands}}
    for name, lines in files.items():
        path, content = Path(folder, name), "".join(line + "\n" for line in lines).encode()
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(gzip.compress(content, mtime=0) if path.suffix == ".gz" else content)


if __name__ == "__main__":
    main(*sys.argv[1:])
