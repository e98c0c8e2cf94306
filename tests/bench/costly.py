"""Measures the CPU time and memory of the requests in tests/real/costly_inputs.py, on nodes with little memory."""
import os
import sys

from common import MNEME, ROOT, Figure, Problem

sys.path.append(os.path.join(ROOT, "tests", "real"))
import costly_inputs  # noqa: E402
import harness  # noqa: E402


def measure(report, flags):
    chosen = [one for one in costly_inputs.INPUTS if flags.only in one.name]
    try:
        for one, cost in costly_inputs.try_inputs(MNEME, chosen):
            report.add(Figure("costly", one.name, "CPU s", cost.cpu, one.target, at_most=True,
                              details={"without /livez, s": cost.stall, "peak MiB": cost.peak_mib}))
    except harness.Failed as failure:
        raise Problem(str(failure)) from failure
