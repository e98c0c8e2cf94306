"""Lists the parts of script/bench, in the order in which they run and stand in figures.json.

A part is a module with a function measure(report, flags). The module's docstring is the part's method: what a row
measures, and with which set-up. script/bench --show prints it above the rows, so it states no result.

A part with a Size is published: --write runs it at that size and with `flags.published`, for which the module may
leave rows out. Together the published parts must take at most 30 minutes on two slow cores, so a new row needs the
time of another. The other parts are tools for profiling, and only print their rows.
"""
import importlib
from types import ModuleType
from typing import NamedTuple


class Size(NamedTuple):
    turns: int
    scale: float


class Part(NamedTuple):
    title: str
    module_name: str
    published: Size | None = None

    def module(self) -> ModuleType:
        """Imports the module only now, so that a broken part does not stop the others."""
        return importlib.import_module(self.module_name)


PARTS = {
    "real": Part("Three nodes beside Valkey, on slow disks", "real_disks", Size(3, 0.4)),
    "three": Part("Three nodes beside Valkey, on a fast disk", "three_nodes", Size(3, 0.4)),
    "queues": Part("BullMQ on three nodes", "queues", Size(3, 0.2)),
    "cluster": Part("Three nodes against etcd", "cluster", Size(3, 0.2)),
    "sharding": Part("Failovers, and changing shards", "sharding", Size(5, 1)),
    "loans": Part("Transactions over shards", "loans", Size(3, 0.3)),
    "nodes": Part("More nodes", "nodes", Size(1, 0.4)),
    "single": Part("One node against Redis", "single", Size(3, 0.15)),
    "storage": Part("Storage beside Valkey and Kvrocks", "storage", Size(3, 0.6)),
    "types": Part("Data types and scripts", "data_types", Size(3, 0.15)),
    "interfaces": Part("Each interface of a node", "interfaces", Size(3, 1)),
    "values": Part("Large values", "values", Size(1, 1)),
    "growth": Part("Commands that cost more than in a peer", "growth", Size(1, 1)),
    "long": Part("The longest requests", "long_requests", Size(1, 1)),
    "documents": Part("Documents and queries beside Kvrocks", "documents", Size(3, 0.1)),
    "vectors": Part("Nearest vectors", "vectors", Size(3, 0.1)),
    "repair": Part("Repairs under load", "repairs", Size(1, 0.1)),
    "operations": Part("TLS, metrics and backups", "operations", Size(3, 0.2)),
    "eviction": Part("Eviction", "eviction", Size(3, 0.3)),
    "sim": Part("The simulator", "simulator", Size(1, 0.3)),
    "checker": Part("The linearizability checker", "checker", Size(1, 1)),
    "guests": Part("Unchanged programs", "guests", Size(1, 1)),
    "flaky": Part("Flaky tests", "flaky", Size(3, 1)),

    "counts": Part("The steps of a request", "counts"),
    "threads": Part("More cores", "threads"),
    "leftovers": Part("After loads and deletions", "leftovers"),
    "reshard": Part("Resharding", "resharding"),
    "tools": Part("Each tool", "tools"),
    "stack": Part("A Compose file", "compose_stack"),
}
PUBLISHED = [name for name, part in PARTS.items() if part.published]
