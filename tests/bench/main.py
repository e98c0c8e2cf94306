"""Runs the parts of script/bench and compares their figures with the targets."""
import argparse
import signal
import sys

import checker
import cluster
import costly
import data_types
import echo
import guests
import hashmap
import operations
import sharding
import sick
import simulator
import single
import storage
from common import Problem, Report

PARTS = {"sim": simulator.measure, "checker": checker.measure, "single": single.measure,
         "cluster": cluster.measure, "sharding": sharding.measure, "hashmap": hashmap.measure,
         "storage": storage.measure, "types": data_types.measure, "operations": operations.measure,
         "costly": costly.measure, "sick": sick.measure, "guests": guests.measure, "echo": echo.measure}


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that Workspace stops the servers
    parser = argparse.ArgumentParser(prog="script/bench", description="Measures speed and memory against targets.")
    parser.add_argument("parts", nargs="*", metavar="PART",
                        help=", ".join(PARTS) + " (default: all)")
    parser.add_argument("--quick", action="store_true", help="three short turns instead of five")
    parser.add_argument("--turns", type=int, help="how many times each system is measured")
    parser.add_argument("--only", default="", help="of loads: only figures with this name part")
    parser.add_argument("--json", action="store_true", help="print only one JSON object, at the end")
    flags = parser.parse_args()
    flags.turns = flags.turns or (3 if flags.quick else 5)
    flags.scale = 0.4 if flags.quick else 1.0
    unknown = [part for part in flags.parts if part not in PARTS]
    if unknown:
        parser.error(f"unknown part '{unknown[0]}'; the parts are: {', '.join(PARTS)}")
    report = Report(flags.json)
    failed = False
    for part in flags.parts or PARTS:
        report.say(part)
        try:
            PARTS[part](report, flags)
        except (Problem, OSError) as problem:
            failed = True
            report.skip(part, str(problem))
    report.finish()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
