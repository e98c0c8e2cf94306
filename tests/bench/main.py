"""Runs the parts of script/bench and compares their figures with the targets."""
import argparse
import signal
import sys
import time
import traceback
from pathlib import Path

import publish
import published_run
import tables
from common import Problem, Report
from parts import PARTS, PUBLISHED, Part

AGAINST = Part("Beside another commit", "against")


def read_flags():
    parser = argparse.ArgumentParser(prog="script/bench", description="Measures speed and memory against targets.")
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    parser.add_argument("--quick", action="store_true", help="three short turns instead of five")
    parser.add_argument("--turns", type=int, help="how many times each system is measured")
    parser.add_argument("--scale", type=float, help="factor for the data and the length of turns (default: 1)")
    parser.add_argument("--only", default="", help="of loads: only figures with this name part")
    parser.add_argument("--json", action="store_true", help="print only one JSON object, at the end")
    parser.add_argument("--published", action="store_true", help="only the rows of BENCHMARKS.md, at their size")
    parser.add_argument("--write", action="store_true", help="renew figures.json, BENCHMARKS.md, plots and README")
    parser.add_argument("--show", action="store_true", help="measure nothing; print the methods and the saved rows")
    parser.add_argument("--against", metavar="COMMIT", help="instead of parts: CPU time and memory beside that commit")
    parser.add_argument("--save", type=Path, help=argparse.SUPPRESS)  # --write gets the rows of a part in this file
    flags = parser.parse_args()
    if flags.against and (flags.parts or flags.write or flags.published):
        parser.error("--against takes no PART, --write or --published")
    if flags.write and (flags.quick or flags.turns or flags.scale is not None or flags.only or flags.json):
        parser.error("--write measures at fixed sizes: no --quick, --turns, --scale, --only or --json")
    if flags.scale is not None and not 0.01 <= flags.scale <= 100:
        parser.error("--scale must be from 0.01 to 100")
    flags.published |= flags.write or not (flags.parts or flags.against)
    for part in flags.parts:
        if part not in PARTS:
            parser.error(f"unknown part '{part}'; the parts are: {', '.join(PARTS)}")
        if flags.published and part not in PUBLISHED:
            parser.error(f"the part '{part}' is only for profiling; the published ones are: {', '.join(PUBLISHED)}")
    return flags


def with_size(flags, part):
    """Returns the flags with the turns and the scale of this part, unless the user has given them."""
    turns, scale = PARTS[part].published if flags.published else (3, 0.4) if flags.quick else (5, 1.0)
    return argparse.Namespace(**vars(flags) | {"turns": flags.turns or turns, "scale": flags.scale or scale})


def measure(flags):
    report = Report(flags.json)
    failed = False
    for part in ["against"] if flags.against else flags.parts or PUBLISHED:
        report.say(part)
        first_figure, first_skip, begin = len(report.figures), len(report.skipped), time.monotonic()
        sized = with_size(flags, part)
        try:
            (AGAINST if flags.against else PARTS[part]).module().measure(report, sized)
        except Exception as error:
            if not isinstance(error, (Problem, OSError)):
                traceback.print_exc()
            failed = True
            report.skip(part, str(error) or type(error).__name__)
        if flags.save:
            reasons = [skip["why"] for skip in report.skipped[first_skip:]]
            section = tables.section(sized.turns, sized.scale, time.monotonic() - begin, report.figures[first_figure:],
                                     reasons)
            flags.save.write_text(tables.section_to_json(section))
    if not flags.save:
        report.finish()
    return 1 if failed else 0


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that Workspace stops the servers
    flags = read_flags()
    try:
        if flags.show:
            sections = publish.read().sections
            print("\n".join(tables.report(sections, part) for part in flags.parts or PARTS), end="")
            return 0
        if flags.write:
            return 0 if published_run.write(flags.parts) else 1
    except (Problem, OSError) as problem:
        print(f"script/bench: {problem}", file=sys.stderr)
        return 2
    return measure(flags)


if __name__ == "__main__":
    sys.exit(main())
