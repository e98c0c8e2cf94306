"""Runs the parts of script/bench and compares their figures with the targets."""
import argparse
import os
import shutil
import signal
import sys

import against
import parts
import publish
import tables
from common import Problem, Report

PARTS = {name: part.module.measure for name, part in parts.PARTS.items()}


def commit_to_write(flags: argparse.Namespace) -> str:
    """Returns the commit that --write measures. Raises Problem if the run could not renew whole tables."""
    if flags.scale != 1 or flags.quick or flags.only or os.environ.get("MNEME_BENCH_BINARY"):
        raise Problem("--write measures whole parts in this build: no --quick, --scale, --only or MNEME_BENCH_BINARY")
    with_kvrocks = {"storage", "types", "values", "documents", "vectors", "growth"}
    needs_kvrocks = not flags.parts or with_kvrocks & set(flags.parts)
    for peer in ("valkey-server", "kvrocks") if needs_kvrocks else ("valkey-server",):
        if not shutil.which(peer):
            raise Problem(f"--write needs {peer} on PATH")
    publish.read()
    publish.draw({})
    return tables.measured_commit()


def write(commit: str, sections: tables.Sections) -> bool:
    """Returns false, and says why, if the pages were not all written."""
    try:
        if tables.measured_commit() != commit:
            raise Problem("the commit has changed during the run")
        publish.renew(sections)
        return True
    except (Problem, OSError) as problem:
        print(f"script/bench: the pages are not renewed: {problem}", file=sys.stderr)
        return False


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that Workspace stops the servers
    parser = argparse.ArgumentParser(prog="script/bench", description="Measures speed and memory against targets.")
    parser.add_argument("parts", nargs="*", metavar="PART",
                        help=", ".join(PARTS) + " (default: all but counts and scale)")
    parser.add_argument("--quick", action="store_true", help="three short turns instead of five")
    parser.add_argument("--turns", type=int, help="how many times each system is measured")
    parser.add_argument("--scale", type=float, help="factor for the data and the length of turns (default: 1)")
    parser.add_argument("--only", default="", help="of loads: only figures with this name part")
    parser.add_argument("--json", action="store_true", help="print only one JSON object, at the end")
    parser.add_argument("--write", action="store_true", help="renew figures.json, BENCHMARKS.md and the plots")
    parser.add_argument("--show", action="store_true", help="measure nothing; print the methods and the saved rows")
    parser.add_argument("--against", metavar="COMMIT", help="instead of parts: CPU time and memory beside that commit")
    flags = parser.parse_args()
    if flags.against and (flags.parts or flags.write):
        parser.error("--against takes no PART and no --write")
    flags.turns = flags.turns or (3 if flags.quick else 5)
    if flags.scale is None:
        flags.scale = 0.4 if flags.quick else 1.0
    if not 0.1 <= flags.scale <= 100:
        parser.error("--scale must be from 0.1 to 100")
    unknown = [part for part in flags.parts if part not in PARTS]
    if unknown:
        parser.error(f"unknown part '{unknown[0]}'; the parts are: {', '.join(PARTS)}")
    try:
        if flags.show:
            sections = publish.read()
            print("\n".join(tables.report(sections, part) for part in flags.parts or PARTS), end="")
            return 0
        commit = commit_to_write(flags) if flags.write else ""
    except (Problem, OSError) as problem:
        parser.error(str(problem))
    report = Report(flags.json)
    failed = False
    names = flags.parts or [part for part in PARTS if flags.write or part not in ("counts", "scale")]
    chosen = {"against": against.measure} if flags.against else {part: PARTS[part] for part in names}
    for part, measure in chosen.items():
        report.say(part)
        first_figure, first_skip = len(report.figures), len(report.skipped)
        try:
            measure(report, flags)
        except (Problem, OSError) as problem:
            failed = True
            report.skip(part, str(problem))
        reasons = [skip["why"] for skip in report.skipped[first_skip:]]
        figures = report.figures[first_figure:]
        if flags.write and not write(commit, {part: tables.section(commit, flags.turns, figures, reasons)}):
            failed = True
            break
    report.finish()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
