#!/usr/bin/env python3
"""Checks the Markdown pages: the README is short and lists all pages, and links and paths lead somewhere.

A path is a word in backticks that begins with a folder of the repository, such as `core/base/limits.h`. It may have
wildcards. A link may name a heading of its page.
"""
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README_WORDS = 900
FOLDERS = (".ci", ".github", "cmd", "core", "disk", "docs", "net", "script", "sim", "tests")
PATH = re.compile(rf"(?<![\w./-])(?:{'|'.join(map(re.escape, FOLDERS))})/[\w./*-]*")


def prose(page):
    """Returns the text of the page without its fenced blocks."""
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def links(text):
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", text) if "://" not in link]


def anchors(page):
    """Returns the names that GitHub gives to the headings of the page."""
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def problems_of(page):
    text = prose(page)
    for link in links(text):
        name, _, anchor = link.partition("#")
        target = page.parent / name if name else page
        if not target.exists():
            yield f"the link {link} names no file"
        elif anchor and anchor not in anchors(target):
            yield f"the link {link} names no heading"
    for code in re.findall(r"`([^`]+)`", text):
        for path in PATH.findall(code):
            if not any(ROOT.glob(path.rstrip("/."))):
                yield f"there is no {path}"


def problems_of_readme():
    text = (ROOT / "README.md").read_text()
    if (words := len(text.split())) > README_WORDS:
        yield f"{words} words, but at most {README_WORDS} are allowed"
    listed = links("".join(re.findall(r"^\| .*", text, re.MULTILINE)))
    for page in sorted((ROOT / "docs").rglob("*.md")):
        if str(page.relative_to(ROOT)) not in listed:
            yield f"the table of pages lacks {page.relative_to(ROOT)}"


def main():
    pages = [*ROOT.glob("*.md"), *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md"))]
    problems = [f"README.md: {problem}" for problem in problems_of_readme()]
    problems += [f"{page.relative_to(ROOT)}: {problem}" for page in sorted(pages) for problem in problems_of(page)]
    print("\n".join(problems) or f"ok: {len(pages)} pages")
    return 1 if problems else 0


sys.exit(main())
