#!/usr/bin/env python3
"""Checks the Markdown pages: the README is short and lists all pages, and links and paths lead somewhere.

A path is a word in backticks that begins with a folder of the repository, such as `core/store/limits.h`. It may have
wildcards. A link may name a heading of its page. Comments, messages and scripts may name only pages that exist.
The page on troubleshooting must name each alert, and no other.
"""
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README_WORDS = 900
FOLDERS = (".ci", ".github", "cmd", "core", "disk", "docs", "net", "script", "sim", "tests")
PATH = re.compile(rf"(?<![\w./-])(?:{'|'.join(map(re.escape, FOLDERS))})/[\w./*-]*")
PAGE = re.compile(r"(?<![\w-])docs/[\w/-]+\.md\b")
URL = re.compile(r"\w+://\S+")
ALERTS = "docs/monitoring/alerts.yml"
TROUBLESHOOTING = "docs/store/TROUBLESHOOTING.md"
RELEASED = ("tests/golden/released/*/*", "tests/released/*.txt")  # written by earlier releases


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


def problems_of_alerts():
    alerts = set(re.findall(r"- alert: (\w+)", (ROOT / ALERTS).read_text()))
    named = set(re.findall(r"`(Mneme[A-Z]\w+)`", (ROOT / TROUBLESHOOTING).read_text()))
    for alert in sorted(alerts - named):
        yield f"{TROUBLESHOOTING}: the alert {alert} has no place"
    for alert in sorted(named - alerts):
        yield f"{TROUBLESHOOTING}: {ALERTS} has no alert {alert}"


def source_files() -> list[str]:
    """Returns the tracked files or, in a copy without git, all files of the source folders."""
    if (ROOT / ".git").exists() and shutil.which("git"):
        listed = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, text=True)
        if listed.returncode == 0:
            return listed.stdout.split("\0")
    files = [*ROOT.iterdir(), *(file for folder in FOLDERS for file in (ROOT / folder).rglob("*"))]
    return sorted(str(file.relative_to(ROOT)) for file in files)


def missing_pages() -> Iterator[str]:
    """Yields a problem for each place where a text file names a page that does not exist."""
    for name in source_files():
        if not (ROOT / name).is_file() or any(fnmatch(name, pattern) for pattern in RELEASED):
            continue
        text = (ROOT / name).read_text(errors="replace")
        if "\0" in text or "docs/" not in text:
            continue
        for number, line in enumerate(text.split("\n"), 1):
            for page in PAGE.findall(URL.sub("", line)):
                if not (ROOT / page).exists():
                    yield f"{name}:{number}: there is no page {page}"


def main():
    pages = [*ROOT.glob("*.md"), *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md"))]
    problems = [f"README.md: {problem}" for problem in problems_of_readme()]
    problems += [f"{page.relative_to(ROOT)}: {problem}" for page in sorted(pages) for problem in problems_of(page)]
    problems += missing_pages()
    problems += problems_of_alerts()
    print("\n".join(problems) or f"ok: {len(pages)} pages")
    return 1 if problems else 0


sys.exit(main())
