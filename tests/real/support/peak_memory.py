"""Checks the peak resident memory of nodes against their --max-memory."""
import contextlib
import time

import harness
from harness import eventually, require
from support.capped_nodes import MEMORY
from support.text_clients import TIMEOUT, text_connection

CAPPED_BUDGET_MIB = int(MEMORY.removesuffix("mb"))
CODE_AND_BUFFERS_MIB = 32


@contextlib.contextmanager
def within_bound(cluster, budget_mib=CAPPED_BUDGET_MIB):
    """Starts the cluster and yields a client. Afterwards all nodes must serve, with peaks within the bound."""
    cluster.start()
    try:
        yield text_connection(cluster.ports[0])
        for port in cluster.ports:
            client = text_connection(port)
            eventually(lambda: client.attempt("SET", "afterwards", 1), lambda reply: reply == "OK", "SET", TIMEOUT)
        harness.wait_until(lambda: cluster.require_alive() or harness.replicas_agree(cluster.nodes), TIMEOUT,
                           "the replicas have applied the same entries", 0.1)
    except (harness.Closed, OSError):
        time.sleep(1)  # a process that aborts closes its sockets before it has an exit code
        raise
    finally:
        peaks = [node.resident_kib(peak=True) // 1024 if node.alive() else "ended" for node in cluster.nodes]
        print(f"  peak resident MiB of each node: {peaks}", flush=True)
        ended = [f"node {node.id} ended with {node.process.poll()}: {node.output().splitlines()[-3:]}"
                 for node in cluster.nodes if not node.alive()]
        require(not ended, "\n".join(ended))
    if budget_mib:
        bound = 2 * budget_mib + CODE_AND_BUFFERS_MIB
        require(max(peaks) <= bound, f"a node took {max(peaks)} MiB instead of at most {bound}")
