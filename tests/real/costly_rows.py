#!/usr/bin/python3
"""Sends the costliest arguments for rows of the command table to nodes with little memory: alone, pipelined, in MULTI
and in a script, with the keys in the cache and only on disk.

    tests/real/costly_rows.py build/release/mneme [--all | --rows PATTERN...] [--modes MODE...] [--nodes N] [--share X]

The nodes must live, answer /livez meanwhile, and start again. Each error must name a limit, and a refused command,
transaction or script must change nothing. Without --all and --rows, only a sample runs, but every row must have a
recipe (costly_recipes.py). --all takes hours.
"""

import argparse
import fnmatch
import sys

import harness
from capped_nodes import CappedNodes, cannot_be_capped
from costly_commands import MAX_QUEUED, MODES, NAMES_A_LIMIT, command_table, recipes_of
from harness import Closed, Failed, require

SAMPLE = ["LSET", "SETNX", "ECHO"]
# No limit ends a pipeline, so it has as many commands as take about this CPU time, or return so many bytes.
PIPELINE_SECONDS, PIPELINE_REPLY_BYTES = 3, 600 << 20


def judge(recipe, mode, cost):
    answer = cost.answer
    quits = recipe.text.startswith("QUIT")
    require(quits or not answer.closed, f"the node closes the connection after {answer.last[-200:]!r}")
    require(answer.size > 0, "there is no reply")
    require(not recipe.unexplained(answer), f"an error names no limit: {recipe.unexplained(answer)[:1]}")
    last_line = answer.last.removesuffix(b"\r\n").rpartition(b"\r\n")[2]
    is_refused = {"alone": answer.head.startswith(b"-") and ";" not in recipe.text,
                  "script": answer.head.startswith(b"-") and NAMES_A_LIMIT.search(answer.head),
                  "multi": answer.last.endswith(b"+QUEUED\r\n%b\r\n" % last_line) and last_line.startswith(b"-"),
                  "pipelined": False}[mode]
    require(not is_refused or not cost.changed or b"was executed" in last_line,
            f"the data has changed in spite of {last_line[:200]!r}")


def try_recipe(nodes, recipe):
    """Returns the costs by case, and prints each failure, for which the cost is None."""
    costs = {}
    for cold in (False, True) if recipe.data else (False,):
        most = MAX_QUEUED
        for mode in options.modes:
            case = mode + (", cold" if cold else "")
            try:
                if cold:
                    nodes.kill()  # a key that was written back to its old value stays in memory until a flush
                nodes.load(recipe.data)
                (nodes.evict if cold else nodes.warm)()
                cost = nodes.measure(recipe.request(mode, most if mode == "pipelined" else MAX_QUEUED))
                judge(recipe, mode, cost)
                if cost.has_written:
                    nodes.restart()
                if mode == "alone":
                    most = int(min(PIPELINE_SECONDS / max(cost.cpu, 0.003), PIPELINE_REPLY_BYTES / cost.answer.size))
                costs[case] = cost
            except (Failed, Closed, OSError) as failure:
                print(f"  FAILS {recipe.text} ({case}): {str(failure) or 'the connection was closed'}", flush=True)
                nodes.kill()
                costs[case] = None
                if mode == "alone":
                    return costs
    if not recipe.data:
        nodes.kill()  # users, scripts and settings are not in the fingerprint
    return costs


def summary(recipe, costs):
    measured = {case: cost for case, cost in costs.items() if cost}
    if not measured:
        return f"{recipe.text:52.52}"

    def worst(field):
        case = max(measured, key=lambda name: getattr(measured[name], field))
        return getattr(measured[case], field), f"({case})"

    return "{:52.52} {:6.2f} {:18} {:5.2f} {:18} {:4} {}".format(recipe.text, *worst("cpu"), *worst("stall"),
                                                                 *worst("peak_mib"))


def test(binary, _):
    if reason := cannot_be_capped(binary):
        return reason
    nodes = CappedNodes(binary, options.nodes, options.share, options.stall)
    nodes.load([])
    recipes = {row.name: recipes_of(row) for row in command_table(nodes.connect())}
    patterns = ["*"] if options.all else options.rows
    chosen = [name for name in recipes if any(fnmatch.fnmatchcase(name, pattern.upper()) for pattern in patterns)]
    require(chosen, f"no row matches {patterns}")
    print(f"{len(chosen)} of {len(recipes)} rows\n{'':52} {'CPU s':25} {'without /livez, CPU s':24} peak MiB")
    failed = []
    for name in chosen:
        for recipe in recipes[name]:
            costs = try_recipe(nodes, recipe)
            print(summary(recipe, costs), flush=True)
            failed += [name] * (None in costs.values() and name not in failed)
    require(not failed, f"these rows: {', '.join(failed)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--rows", nargs="+", default=SAMPLE, help="such as 'Z*' or 'XINFO STREAM'")
    parser.add_argument("--modes", nargs="+", default=MODES, choices=MODES)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--share", type=float, default=1.0, help="of the largest data; small ones try the recipes")
    parser.add_argument("--stall", type=float, default=10, help="CPU seconds for which /livez may go unanswered")
    options = parser.parse_args(sys.argv[2:])
    harness.main(test, 230 if options.rows == SAMPLE and not options.all else 0)
