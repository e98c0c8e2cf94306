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
    "3 nodes, syncs of 2 ms / Valkey with 2 replicas": ("real", ".*, 2 ms.*", "x always"),
    "3 nodes, 1 shard / Valkey with 2 replicas": ("three", "(?!median).*, 1 shard", "x Valkey"),
    "3 nodes, 16 shards / Valkey with 2 replicas": ("three", "(?!median).*, 16 shards", "x Valkey"),
    "3 nodes, 1 shard / etcd": ("cluster", ".*", "x etcd"),
    "1 node / Redis": ("single", ".*", "x redis"),
    "1 node, strings and hashes / Valkey": ("storage", "(?!memory).*", "x valkey"),
    "1 node, other types and scripts / Valkey": ("types", ".* 50.*", "x valkey"),
    "1 node, more data than memory / Kvrocks": ("storage", "small: (bulk|GET|SET).*", "x kvrocks"),
}
# By the keys of growth.py.
TYPES = {"v": "string", "p": "HyperLogLog", "h": "hash", "t": "hash with deadlines", "l": "list", "s": "set",
         "z": "sorted set", "lex": "sorted set", "x": "stream"}


def label_of(case: str) -> str:
    """Turns a case of growth.py, such as "COPY l d REPLACE", into "COPY, list"."""
    key = next(word for word in case.split() if word in TYPES)
    return f"{case.split()[0]}, {TYPES[key]}"


def plots(sections: tables.Sections) -> dict[str, Plot]:
    """Returns the plots by the names of their files."""
    def points(part: str, names: str, quantity: str) -> Points:
        """A group in `names` gives the label."""
        found = tables.select(sections[part].rows if part in sections else [], names, quantity)
        return [(re.findall(names, name)[0], value) for name, value in found]

    def three(quantity: str) -> dict[str, Points]:
        return {shards: points("three", f"(?!median)(.*), {shards}", quantity) for shards in ("1 shard", "16 shards")}

    overview = [(label, value) for label, source in OVERVIEW.items() for _, value in points(*source)]
    slowest = [(label_of(case), ratio) for case, ratio in points("growth", ".+", "x Valkey")]
    commands = sorted([*points("values", ".+", "x Valkey"), *slowest], key=lambda point: point[1])
    return {
        "overview.svg": {"axis": "Mneme's rate divided by the other's: above 1, Mneme is faster",
                         "panels": {"Each mark is one load": {"": overview}}},
        "three.svg": {"axis": "Mneme's rate divided by Valkey's: above 1, Mneme is faster",
                      "panels": {"Valkey waits for no replica": three("x Valkey"),
                                 "Valkey's writers use WAITAOF": three("x WAITAOF")}},
        "values.svg": {"axis": "Mneme's CPU time divided by Valkey's: above 1, Mneme is slower",
                       "panels": {"Commands on large cached values": {"": commands}}},
    }


def digest(plot: Plot) -> str:
    """An SVG file has this in its description, so a test without matplotlib can tell whether the file is current."""
    return "rows " + hashlib.sha256(json.dumps(plot).encode()).hexdigest()[:16]
