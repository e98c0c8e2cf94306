"""Chooses the rows of figures.json that each plot of BENCHMARKS.md shows. draw.py draws them."""
import hashlib
import json
import re
from typing import Any

import tables

Points = list[tuple[str, float]]  # a label on one axis, and a ratio on the other
Plot = dict[str, Any]  # see draw.py

# The lines of the overview: for each label a part, the names of its rows, and their unit.
OVERVIEW = {
    "3 nodes, 1 shard / Valkey with 2 replicas": ("three", "(?!median).*, 1 shard", "x Valkey"),
    "3 nodes, 16 shards / Valkey with 2 replicas": ("three", "(?!median).*, 16 shards", "x Valkey"),
    "3 nodes, 1 shard / etcd": ("cluster", ".*", "x etcd"),
    "1 node / Redis": ("single", ".*", "x redis"),
    "1 node, strings and hashes / Valkey": ("storage", "(?!memory).*", "x valkey"),
    "1 node, other types and scripts / Valkey": ("types", ".* 50.*", "x valkey"),
    "1 node, more data than memory / Kvrocks": ("storage", "small: (bulk|GET|SET).*", "x kvrocks"),
}


def plots(sections: tables.Sections) -> dict[str, Plot]:
    """Returns the plots by the names of their files."""
    def points(part: str, names: str, quantity: str) -> Points:
        """A group in `names` gives the label."""
        found = tables.select(sections[part].rows if part in sections else [], names, quantity)
        return [(re.findall(names, name)[0], value) for name, value in found]

    def three(quantity: str) -> dict[str, Points]:
        return {shards: points("three", f"(?!median)(.*), {shards}", quantity) for shards in ("1 shard", "16 shards")}

    def growth(test: str, knows_slots: bool) -> dict[str, Points]:
        measured = rf"{test}, (\d+) nodes, \d+ shards{', slots' * knows_slots}"
        simulated = rf"simulated: (\d+) nodes, {test}, {'slots' if knows_slots else 'plain'}"
        return {"measured": points("nodes", measured, "x one node"),
                "simulated": points("nodes", simulated, "x one node")}

    overview = [(label, value) for label, source in OVERVIEW.items() for _, value in points(*source)]
    values = sorted(points("values", ".+", "x Valkey"), key=lambda point: point[1])
    return {
        "overview.svg": {"kind": "ratios", "axis": "Mneme's rate divided by the other's: above 1, Mneme is faster",
                         "panels": {"Each mark is one load": {"": overview}}},
        "three.svg": {"kind": "ratios", "axis": "Mneme's rate divided by Valkey's: above 1, Mneme is faster",
                      "panels": {"Valkey waits for no replica": three("x Valkey"),
                                 "Valkey's writers use WAITAOF": three("x WAITAOF")}},
        "values.svg": {"kind": "ratios", "axis": "Mneme's CPU time divided by Valkey's: above 1, Mneme is slower",
                       "panels": {"Commands on cached values": {"": values}}},
        "nodes.svg": {"kind": "growth", "axis": "possible load, times that of one node",
                      "lines": {f"{test}, {'cluster' if slots else 'plain'} client": growth(test, slots)
                                for slots in (True, False) for test in ("GET", "SET")}},
    }


def digest(plot: Plot) -> str:
    """An SVG file has this in its description, so a test without matplotlib can tell whether the file is current."""
    return "rows " + hashlib.sha256(json.dumps(plot).encode()).hexdigest()[:16]
