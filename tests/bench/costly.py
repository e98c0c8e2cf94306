"""Measures the CPU time and memory of the requests in `tests/real/costly_inputs.py`, on nodes with little memory.

The nodes have `--max-memory 230mb` under `ulimit -d` of 512 MiB. The figures are those of one node in one run. A peak
includes what earlier requests have left. The requests named *endless* are scripts that run until they are undone.
"""
from common import MNEME, Figure  # also adds tests/real to the path
import costly_inputs


def measure(report, flags):
    chosen = [one for one in costly_inputs.INPUTS if flags.only in one.name]
    for one, cost in costly_inputs.try_inputs(MNEME, chosen):
        report.add(Figure("costly", one.name, "CPU s", cost.cpu, one.target, at_most=True,
                          details={"without /livez, s": cost.stall, "peak MiB": cost.peak_mib}))
