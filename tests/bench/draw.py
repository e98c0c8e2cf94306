"""Draws the plots of plots.py as SVG files. It is a program of its own, because it needs a Python with matplotlib.

Standard input is a JSON list of [path, description, plot]. A plot has a text for its "axis" of ratios, and "panels":
{title: {series: points}}. The panels stand side by side, with a line for each label.

A point is [label, ratio]. The same input and the same matplotlib give the same bytes. The background is white and
opaque, so a plot is also legible on a dark page.
"""
import json
import sys
from typing import Any

import matplotlib
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, LogLocator, NullLocator

COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7")  # distinct also for readers who are colour-blind
MARKERS = "oDs^"
STYLE = {"svg.fonttype": "none", "svg.hashsalt": "mneme", "font.size": 10, "axes.titlesize": 10, "axes.grid": True,
         "font.sans-serif": ["DejaVu Sans", "Helvetica", "Arial"],
         "grid.color": "#e4e4e4", "axes.axisbelow": True, "axes.edgecolor": "#999",
         "xtick.major.size": 0, "ytick.major.size": 0, "legend.frameon": False,
         "figure.constrained_layout.h_pad": 0.08, "figure.constrained_layout.w_pad": 0.1}
WIDTH = 8  # inches


def mark_ratios(axis: Any, steps: tuple[int, ...]) -> None:
    axis.set_major_locator(LogLocator(subs=steps, numticks=20))
    axis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    axis.set_minor_locator(NullLocator())


def ratios(plot: dict[str, Any]) -> Figure:
    panels = plot["panels"]
    labels = list(dict.fromkeys(label for panel in panels.values() for points in panel.values() for label, _ in points))
    figure = Figure((WIDTH, 1.3 + 0.24 * len(labels)), layout="constrained")
    row = figure.subplots(1, len(panels), sharex=True, sharey=True, squeeze=False)[0]
    for axes, (title, panel) in zip(row, panels.items()):
        axes.set(title=title, xscale="log", yticks=range(len(labels)), yticklabels=labels)
        axes.set_ylim(len(labels) - 0.4, -0.6)
        axes.axvline(1, color="#222", linewidth=1)
        for (name, points), colour, marker in zip(panel.items(), COLOURS, MARKERS):
            axes.plot([ratio for _, ratio in points], [labels.index(label) for label, _ in points], marker,
                      color=colour, alpha=0.75, markersize=6, markeredgewidth=0, label=name)
        mark_ratios(axes.xaxis, (1, 2, 3, 5))
    if len(row[0].get_legend_handles_labels()[1]) > 1:
        row[-1].legend(loc="upper left", bbox_to_anchor=(1, 1), handletextpad=0, borderaxespad=0)
    figure.supxlabel(plot["axis"], fontsize=10)
    return figure


def main() -> None:
    matplotlib.rcdefaults()  # ignores the user's settings
    matplotlib.rcParams.update(STYLE)
    for path, description, plot in json.load(sys.stdin):
        ratios(plot).savefig(path, format="svg", metadata={"Date": None, "Creator": None, "Description": description})


if __name__ == "__main__":
    main()
