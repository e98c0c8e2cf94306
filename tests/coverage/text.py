"""The report as text."""
import itertools

from counts import source
from reach import RARE


def totals(reach):
    lines, branches = reach.share(reach.lines), reach.share(reach.branches)
    return (f"{reach.seeds:,} seeds reach {lines.percent():.1f} % of the lines and {branches.percent():.1f} % of the "
            "branches.\n"
            f"No seed takes {branches.reachable - branches.reached:,} branches, and fewer than 1 in {RARE} take up to "
            f"{len(reach.rare()):,} more.")


def summary(reach):
    rows = [f"{'folder':<16}" + "".join(f"{name:>12}{'reached':>9}" for name in ("lines", "branches"))]
    for folder in [*reach.folders(), ""]:
        shares = reach.share(reach.lines, folder), reach.share(reach.branches, folder)
        rows.append(f"{folder[:-1] or 'all':<16}"
                    + "".join(f"{one.reachable:>12,}{one.percent():>7.1f} %" for one in shares))
    return "\n".join([*rows, totals(reach)])


def gaps(reach):
    rows = []
    for file, remarks in itertools.groupby(reach.remarks().items(), lambda item: item[0].file):
        rows.append(f"\n{file}")
        for (_, line), (state, sentence) in remarks:
            rows.append(f"{line:>5} {state:<9} {source(file)[line].strip()}"
                        + ("" if state == "unreached" else f"    <- {sentence}"))
    return "\n".join(rows)
