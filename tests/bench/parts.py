"""Lists the parts of script/bench, in the order in which they run and stand in figures.json.

A part is a module with a function measure(report, flags). The module's docstring is the part's method: what a row
measures, and with which set-up. script/bench --show prints it above the rows, so it states no result.
"""
from types import ModuleType
from typing import NamedTuple

import checker
import cluster
import cold
import compose_stack
import costly
import counts
import data_types
import documents
import echo
import eviction
import frequent_backups
import growth
import flaky
import guests
import hashmap
import interfaces
import leftovers
import loans
import long_requests
import moving
import nodes
import operations
import queues
import real_disks
import repairs
import resharding
import scale
import sharding
import sick
import simulator
import single
import storage
import threads
import three_nodes
import tools
import values
import vectors


class Part(NamedTuple):
    title: str
    module: ModuleType


PARTS = {
    "real": Part("Three nodes beside Valkey, on slow disks", real_disks),
    "three": Part("Three nodes beside Valkey, on a fast disk", three_nodes),
    "queues": Part("BullMQ on three nodes", queues),
    "counts": Part("The steps of a request", counts),
    "cluster": Part("Three nodes against etcd", cluster),
    "sharding": Part("Changing shards", sharding),
    "loans": Part("Transactions over shards", loans),
    "nodes": Part("More nodes", nodes),
    "threads": Part("More cores", threads),
    "single": Part("One node against Redis", single),
    "storage": Part("Storage beside Valkey and Kvrocks", storage),
    "types": Part("Data types, scripts and BullMQ", data_types),
    "leftovers": Part("After loads and deletions", leftovers),
    "values": Part("Large values", values),
    "documents": Part("Documents and queries beside Kvrocks", documents),
    "vectors": Part("Nearest vectors", vectors),
    "growth": Part("Commands that cost more than in a peer", growth),
    "interfaces": Part("Each interface of a node", interfaces),
    "tools": Part("Each tool", tools),
    "cold": Part("Large values on disk", cold),
    "long": Part("The longest requests", long_requests),
    "costly": Part("Costly requests", costly),
    "sick": Part("Sick nodes", sick),
    "repair": Part("Repairs under load", repairs),
    "operations": Part("TLS, metrics and backups", operations),
    "undo": Part("Frequent backups", frequent_backups),
    "moving": Part("Moving in and out", moving),
    "reshard": Part("Resharding", resharding),
    "eviction": Part("Eviction", eviction),
    "hashmap": Part("Against a hash map", hashmap),
    "sim": Part("The simulator", simulator),
    "checker": Part("The linearizability checker", checker),
    "guests": Part("Unchanged programs", guests),
    "flaky": Part("Flaky tests", flaky),
    "stack": Part("A Compose file", compose_stack),
    "echo": Part("The runtime against Asio", echo),
    "scale": Part("Large clusters, simulated", scale),
}
