"""Formats the results of script/mutants: for the terminal, and as Markdown tables."""
import os
import statistics


def row(cells):
    left = f"{cells[0]:<8} {cells[1]:<22} {cells[2]:>8} {cells[3]:>8} {cells[4]:>7}"
    return f"{left}   {cells[5]:<18} {cells[6]:>8} {cells[7]:>7}".rstrip()


def replay(scratch, name, case):
    return f"{os.path.relpath(scratch / 'bin' / name)} replay {os.path.relpath(scratch / case)}"


def table(results, control, scratch):
    """`scratch`: the directory with the mutants' commands and cases."""
    lines = [row(("mutant", "caught by", "seed", "seeds", "CPU s", "black box alone", "seeds", "CPU s"))]
    other = False
    for result in results:
        if "build_failed" in result:
            lines.append(row((result["id"][:8], "DOES NOT BUILD", "", "", "", "", "", "")))
            continue
        box = result["black_box"]
        boxed = ("", "", "")
        if box:
            boxed = ((box["property"] if box["caught"] else "missed")[:18], box["seeds"], f"{box['cpu_s']:.1f}")
        mark = ""
        if result["caught"] and result["expected"] and not result["declared"]:
            mark, other = " *", True
        found = (result["property"] if result["caught"] else "MISSED")[:20] + mark
        lines.append(row((result["id"][:8], found, result["seed"] or "", result["seeds"], f"{result['cpu_s']:.1f}",
                          *boxed)))
    verdict = "clean" if control["clean"] else f"{control['failed']} failed, {control['inconclusive']} inconclusive"
    lines.append(row(("control", verdict, "", control["seeds"], f"{control['cpu_s']:.1f}", "", "", "")))
    if not control["clean"]:
        lines.append("The control is not clean, so a mutant may have been caught for the control's reason.")
    if other:
        lines.append("* caught, but by another property than the declared one")
    for result in results:
        if "build_failed" in result:
            lines.append(f"\n{result['id']} does not build:\n{result['build_failed']}")
        elif not result["caught"] and result["needs"]:
            lines.append(f"\n{result['id']} needs {result['needs']}")
    for failure in control["failures"][:5]:
        summary = " ".join(failure["summary"].split())[:300]
        lines.append(f"\ncontrol, seed {failure['seed']}: {failure['property']}: {summary}\n"
                     f"  replay   {replay(scratch, 'control', failure['case'])}")
    shown = next((result for result in results if result["caught"] and (scratch / result["case"]).exists()), None)
    if shown:
        lines.append(f"\nTo see how {shown['id']} fails:  {replay(scratch, shown['id'], shown['case'])} --trace")
    return "\n".join(lines)


# --- Markdown

INTRODUCTION = """# The known bugs, one by one

docs/internals/DETECTION.md has the method. The figures are of the median range. *2 of 5* means that 2 of 5 ranges
caught the mutant; otherwise all ranges agree. The hunt ends when the median is known to be a miss, and results reused
by `--from` may have fewer ranges. *Declared*: only properties that the patch declares have caught the mutant.
"""


def cell(text):
    return str(text).replace("|", "\\|")


def markdown_row(cells):
    return "| " + " | ".join(cell(c) for c in cells) + " |"


def markdown_table(heads, rows):
    return "\n".join([markdown_row(heads), "|" + "---|" * len(heads), *map(markdown_row, rows)]) + "\n"


def how(found):
    """Returns three cells for one way to judge: the properties that caught the mutant, seeds, CPU seconds."""
    if found is None:
        return ("", "", "")
    ranges = len(found["ranges"])
    part = f" ({found['caught_in']} of {ranges})" if 0 < found["caught_in"] < ranges or ranges == 1 else ""
    if not found["caught"]:
        return ("**missed**" + part, f"> {found['seeds']}", f"> {found['cpu_s']:.0f}")
    return (", ".join(found["properties"]) + part, found["seeds"], f"{found['cpu_s']:.1f}")


def that_built(results):
    return [result for result in results if "build_failed" not in result]


def command_of(results):
    """Returns the command line that measures these results again."""
    seconds = max((result["seconds"] for result in results), default=0)
    box_seconds = max((result["black_box_seconds"] for result in results), default=0)
    ranges = max((len(result["ranges"]) for result in results), default=0)
    ways = max((result["ways"]["seconds"] for result in results if result.get("ways")), default=0)
    default = max((result.get("default_seconds", 0) for result in results), default=0)
    return (f"script/mutants --write --ranges {ranges} --seconds {seconds} --black-box-seconds {box_seconds}"
            + (f" --default-seconds {default}" if default else "")
            + (f" --ways-seconds {ways}" if ways else "")
            + ("" if any(result.get("shrunk") for result in results) else " --no-shrink"))


def summary(results, control):
    """Returns the figures about the known bugs, with their command."""
    caught = [result for result in results if result["caught"]]
    rows = [("mutants caught in any scenario", f"{len(caught)} of {len(results)}")]
    if seconds := max(result.get("default_seconds", 0) for result in results):
        by_default = [result["cpu_s"] for result in caught if result.get("by_default")]
        rows[:0] = [(f"**mutants that `mneme sim` catches in {seconds} CPU seconds**",
                     f"**{len(by_default)} of {len(results)}**"),
                    ("of these, in 10 CPU seconds", str(sum(spent <= 10 for spent in by_default)))]
    if caught:
        middle = statistics.median_low(result["cpu_s"] if result["caught"] else float("inf") for result in results)
        slowest = max(caught, key=lambda result: result["cpu_s"])
        rows += [("CPU seconds until a mutant is caught, median", f"{middle:.1f}"),
                 ("the same for the slowest caught mutant", f"{slowest['cpu_s']:.1f} ({slowest['id']})")]
    if boxes := [result["black_box"] for result in results if result.get("black_box")]:
        rows.append(("caught by the black box alone", f"{sum(box['caught'] for box in boxes)} of {len(boxes)}"))
    rows.append(("seeds that the control passes", f"{control['passed']} of {control['seeds']}"))
    if shrunk := [result["shrunk"] for result in results if result.get("shrunk")]:
        spent = [small["cpu_s"] for small in shrunk]
        rows += [("CPU seconds to shrink a case, median and most",
                  f"{statistics.median_low(spent):.1f} and {max(spent):.1f}"),
                 ("shrunk cases that pass without the mutant",
                  f"{sum(small['passes_without'] for small in shrunk)} of {len(shrunk)}")]
    return f"    {command_of(that_built(results))}\n\n{markdown_table(('figure', 'result'), rows)}"


def wrapped(text, width=120):
    lines, line = [], ""
    for word in text.split():
        if line and len(line) + 1 + len(word) > width:
            lines.append(line)
            line = ""
        line += (" " if line else "") + word
    return "\n".join(lines + [line])


def ways_of(results):
    """Returns the section that compares ways to search; empty if none were compared."""
    compared = [result for result in results if result.get("ways")]
    if not compared:
        return []
    seconds = max(result["ways"]["seconds"] for result in compared)
    ways = list(compared[0]["ways"]["spent"])
    ranges = max(len(spent) for result in compared for spent in result["ways"]["spent"].values())

    def middle(result, way):
        spent = sorted(float("inf") if cpu is None else cpu for cpu in result["ways"]["spent"][way])
        return spent[(len(spent) - 1) // 2]

    rows = []
    for way in ways:
        runs = [cpu for result in compared for cpu in result["ways"]["spent"][way]]
        caught = [cpu for cpu in runs if cpu is not None]
        total = sum(caught) + seconds * (len(runs) - len(caught))
        median = statistics.median_low(middle(result, way) for result in compared)
        rows.append((way, f"{len(caught)} of {len(runs)}", f"{total:.0f}", f"{median:.1f}"))
    slow = [result for result in compared if max(middle(result, way) for way in ways) > 1]
    details = [(result["id"], *(f"> {seconds}" if middle(result, way) > seconds * 10 else f"{middle(result, way):.1f}"
                                for way in ways)) for result in slow]
    text = f"""The table compares ways to search. With each, every mutant is hunted in {ranges} ranges, for at most
        {seconds} CPU seconds in each. *As drawn* is the default of `mneme sim`: each seed draws its scheduling strategy
        and all other options. The others change one thing: the same strategy for all seeds (sim/world/schedule.h),
        no rare behaviour in core, or no faults that wait for a state. *8 branches* adds up to 8 runs per seed,
        forked at its rare moments (`--branch 8`); their CPU time counts. A miss adds all its seconds to the sum."""
    return ["## Ways to search\n", wrapped(text) + "\n",
            markdown_table(("way", "caught", "CPU s in sum", "median CPU s"), rows),
            "CPU seconds (median of the ranges) of the mutants that took more than one second in some way:\n",
            markdown_table(("id", *ways), details)]


def shrunk_of(results):
    """Returns the section about what the shrunk cases need."""
    shrunk = [(result["id"], result["shrunk"]) for result in results if result.get("shrunk")]
    if not shrunk:
        return []
    text = """`mneme shrink` looks for the few faults and client operations that the failure of the median range needs,
        and for the options of network, disk and schedule that may not be switched off (*disturbances*). *Limit*: the
        search has used up its events. *Optimum*: the faults and operations of the smallest plan that is known. That is
        0 if the mutant fails without any; otherwise it comes from a plan written with knowledge of the bug
        (`tests/mutants/smallest.toml`), unless the shrunk case is smaller. *Ratio*: the size of the shrunk case,
        divided by the optimum."""

    def optimum(small):
        items, by_hand = small["faults"] + small["operations"], small.get("by_hand")
        if items == 0:
            return 0, "1.0"
        return (min(items, by_hand), f"{max(items / by_hand, 1):.1f}") if by_hand else ("", "")

    rows = [(id, f"{small['faults']} of {small['from']['faults']}",
             f"{small['operations']} of {small['from']['operations']}", small["decisions"],
             f"{small['runs']}{'' if small['complete'] else ' (limit)'}", f"{small['cpu_s']:.1f}",
             "yes" if small["passes_without"] else "**no**", *optimum(small)) for id, small in shrunk]
    columns = ("id", "faults", "operations", "disturbances", "runs", "CPU s", "passes without the mutant", "optimum",
               "ratio")
    return ["## Shrunk cases\n", wrapped(text) + "\n", markdown_table(columns, rows)]


def document(results, control, pending):
    """Returns the tables with a row for each mutant."""
    whole = that_built(results)
    rows = [(result["id"], result["mistake"], result.get("scenario", "kv"), *how(result),
             "" if not result["caught"] else "yes" if result["declared"] else "**no**",
             *how(result["black_box"])) for result in whole]
    parts = [INTRODUCTION, summary(results, control),
             markdown_table(("id", "mistake", "scenario", "caught by", "seeds", "CPU s", "declared", "black box alone",
                             "seeds", "CPU s"), rows)]
    missed = [(result["id"], result["needs"] or "not known yet") for result in whole if not result["caught"]]
    if missed:
        parts += ["## Missed\n", markdown_table(("id", "what catching it needs"), missed)]
    parts += shrunk_of(whole)
    parts += ways_of(whole)
    parts += ["## Not planted\n",
              markdown_table(("id", "mistake", "state", "why"),
                             [(entry["id"], entry["mistake"], entry["state"], entry["reason"]) for entry in pending])]
    return "\n".join(parts)
