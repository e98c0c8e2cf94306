"""Runs `mneme cluster` and adds nodes, as an operator does."""
import json

import harness
from harness import Node, require


def shape_of(status):
    """Returns everything in the status that operators can change."""
    shards = [(s["group"], s["slots"], s["replicas"], s.get("operation")) for s in status["shards"]]
    return status["copies"], [(n["id"], n["state"]) for n in status["nodes"]], shards


class Operator:
    def __init__(self, binary, port):
        self.binary = binary
        self.port = port

    def run(self, *words):
        return harness.run([self.binary, "cluster", *words, "--node", f"127.0.0.1:{self.port}"], 60)

    def json(self, *words):
        done = self.run(*words, "--json")
        require(done.returncode == 0, f"mneme cluster {' '.join(words)}: exit code {done.returncode}; {done.stderr}")
        require(done.stderr == "", f"mneme cluster {' '.join(words)} prints no warning: {done.stderr}")
        answer = json.loads(done.stdout)
        print(f"  {' '.join(words)}: {answer.get('ms')} ms", flush=True)
        return answer

    def status(self):
        done = self.run("status", "--json")
        return json.loads(done.stdout)

    def shard(self, group):
        return next(s for s in self.status()["shards"] if s["group"] == group)

    def holders(self, group):
        return [r["node"] for r in self.shard(group)["replicas"]]

    def refused(self, code, sentence, *words):
        before = shape_of(self.status())
        done = self.run(*words)
        what = " ".join(words)
        require(done.returncode == code, f"{what}: exit code {done.returncode} instead of {code}: {done.stderr}")
        require(sentence in done.stderr and done.stdout == "",
                f"{what}: the error must contain {sentence!r}: {done.stderr!r}")
        require(done.stderr.count("\n") == 1, f"{what}: the error must be one sentence: {done.stderr!r}")
        require(shape_of(self.status()) == before, f"{what}: a refused command changes nothing")
        print(f"  {code}  {done.stderr.strip()}", flush=True)


def serves_with(operator, nodes):
    """Whether every shard has exactly one replica on each of these nodes."""
    return all(sorted(r["node"] for r in s["replicas"]) == nodes for s in operator.status()["shards"])


def empty_node(binary, directory, number, port, through):
    node = Node(binary, directory, number, port, join=f"127.0.0.1:{through.port}")
    node.start()
    return node
