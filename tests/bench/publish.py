"""Writes figures.json, BENCHMARKS.md and the plots in docs/reference, all from the same rows.

script/bench --write calls renew() after each part. After a change of benchmarks.md.in or of a plot, this writes the
files again from the rows that they have, and measures nothing:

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
PYTHON = "/usr/bin/python3"  # Debian's, which sees Debian's matplotlib


def read() -> dict[str, tables.Section]:
    return tables.from_json((FOLDER / "figures.json").read_text())


def draw(chosen: dict[str, plots.Plot]) -> None:
    """Raises Problem if matplotlib is missing, also when no plot is chosen."""
    jobs = [(str(FOLDER / name), plots.digest(plot), plot) for name, plot in chosen.items()]
    done = subprocess.run([PYTHON, Path(__file__).with_name("draw.py")], input=json.dumps(jobs), text=True,
                          capture_output=True)
    if done.returncode != 0:
        raise Problem(f"cannot draw the plots; script/bootstrap bench installs matplotlib: {done.stderr[-500:]}")


def renew(measured: tables.Sections) -> None:
    """Replaces the rows of these parts, and keeps the others. The rows are saved first, because they took longest."""
    sections = {**read(), **measured}
    (FOLDER / "figures.json").write_text(tables.to_json(sections))
    (FOLDER / "BENCHMARKS.md").write_text(summary.page(sections))
    draw(plots.plots(sections))


if __name__ == "__main__":
    try:
        renew({})
    except (Problem, OSError) as problem:
        sys.exit(f"publish.py: {problem}")
