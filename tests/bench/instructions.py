"""Counts the instructions that a single node executes for a command, outside the kernel. Needs Valgrind.

Unlike CPU time, the count hardly depends on the machine's other load, so it shows a change of one percent.
"""
import re
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from common import Workspace, start_node
from cpu_load import Server

Load = tuple[Sequence[bytes], int]  # encoded commands, and the length of a pipeline


def instructions_per_command(binary: str, data: Sequence[bytes], loads: Mapping[str, Load]) -> dict[str, float]:
    """Uses one connection and blocking syncs, so that batches do not depend on timing."""
    counts = {}
    with tempfile.TemporaryDirectory() as folder, Workspace() as space:
        profile = Path(folder, "profile")
        valgrind = ["valgrind", "--tool=callgrind", "--fair-sched=yes", f"--callgrind-out-file={profile}",
                    "--trace-children=yes"]  # a node executes itself once more
        node = start_node(space, "counted", "--io", "blocking", binary=binary, wrapper=valgrind)
        server = Server(node.pid, node.port, connections=1)
        server.send(data, connections=1)

        def tell(command: str) -> None:
            subprocess.run(["vgdb", f"--pid={node.pid}", command], check=True, capture_output=True)

        for number, (name, (commands, pipeline)) in enumerate(loads.items(), 1):
            server.call("SAVE")  # so that no flush falls into the count
            server.settle()
            server.send(commands[:pipeline], 1, pipeline)  # Valgrind translates the code at its first use
            tell("zero")
            server.send(commands[pipeline:], 1, pipeline)
            tell("dump")
            total = re.findall(r"^totals: (\d+)", Path(f"{profile}.{number}").read_text(), re.M)[0]
            counts[name] = int(total) / (len(commands) - pipeline)
    return counts
