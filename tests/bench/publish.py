"""Writes figures.json, BENCHMARKS.md and the plots in docs/reference, and the README's figures, all from the same rows.

script/bench --write calls write() at its end. After a change of benchmarks.md.in or of a plot, this writes the files
again from the rows that they have, and measures nothing:

    python3 tests/bench/publish.py
"""
import json
import subprocess
import sys
from pathlib import Path

import plots
import summary
import tables
from common import ROOT, Problem

FOLDER = Path(ROOT, "docs/reference")
README = Path(ROOT, "README.md")
PYTHON = "/usr/bin/python3"  # Debian's, which sees Debian's matplotlib


def read() -> tables.Figures:
    return tables.from_json((FOLDER / "figures.json").read_text())


def draw(chosen: dict[str, plots.Plot]) -> None:
    """Raises Problem if matplotlib is missing, also when no plot is chosen."""
    jobs = [(str(FOLDER / name), plots.digest(plot), plot) for name, plot in chosen.items()]
    done = subprocess.run([PYTHON, Path(__file__).with_name("draw.py")], input=json.dumps(jobs), text=True,
                          capture_output=True)
    if done.returncode != 0:
        raise Problem(f"cannot draw the plots; script/bootstrap bench installs matplotlib: {done.stderr[-500:]}")


def check() -> None:
    """Raises Problem if write() would fail with any rows."""
    summary.readme(README.read_text(), {})
    draw({})


def write(figures: tables.Figures) -> None:
    (FOLDER / "figures.json").write_text(tables.to_json(figures))
    (FOLDER / "BENCHMARKS.md").write_text(summary.page(figures))
    draw(plots.plots(figures.sections))
    README.write_text(summary.readme(README.read_text(), figures.sections))


if __name__ == "__main__":
    try:
        write(read())
    except (Problem, OSError) as problem:
        sys.exit(f"publish.py: {problem}")
