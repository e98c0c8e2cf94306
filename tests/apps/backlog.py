#!/usr/bin/python3
"""Has BullMQ, Sidekiq and Laravel work off jobs that are all due at once, with 30 workers on three nodes.

    script/bootstrap apps
    tests/apps/backlog.py build/release/mneme                    all cases of matrix()
    tests/apps/backlog.py build/release/mneme --only laravel     those of one library
    tests/apps/backlog.py build/release/mneme --only bullmq --jobs 1000 --bytes 100000 --kill -- --max-memory 230mb
    tests/apps/backlog.py build/release/mneme --redis --jobs 500     shows that the checks themselves are right

Each job must run exactly once, the queue must end empty, and the library must report no error. After a kill, errors and
repeated jobs are only counted, and Backlog.may_lose() bounds the lost jobs. Wall time and CPU time count from the start
of the workers; Sidekiq's scheduler first sleeps for up to 5 s.

Each file in queues/ uses one library. The program reads the variable PORT and the file "settings.json", and appends a
line to the file "errors" for each error. Its arguments are one of:

    enqueue FIRST END   adds delayed jobs with these numbers, and appends the acknowledged numbers to "enqueued"
    work                runs workers; each job checks its payload and appends its number to "done"
    push FIRST END      only Sidekiq: adds jobs without a delay, one by one, from one thread per worker
    drain               only BullMQ: deletes the waiting jobs
"""

import argparse
import collections
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import signal
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "real"))
import harness  # noqa: E402
from applications import INTERPRETERS, Deployment  # noqa: E402
from harness import require  # noqa: E402

QUEUES = pathlib.Path(__file__).resolve().parent / "queues"
WORKERS_PER_NODE = 10
BATCH_JOBS, BATCH_BYTES = 200, 1_000_000  # bounds of one bulk call of a producer
STALL_SECONDS = 30
DRAIN_SECONDS = 120  # drain() is one script, so it shows no progress
DOWN_SECONDS = 3  # from the kill to the restart; longer than an election
SETTLE_SECONDS = 5  # without a finished job, until the missing jobs of an empty queue count as lost
PROGRESS_SECONDS = 5


@dataclasses.dataclass(frozen=True)
class Library:
    program: str
    rule: str  # for --together
    lists: tuple  # the keys that hold unfinished or failed jobs; workers take jobs from the first list
    sorted_sets: tuple  # further such keys; the first holds the delayed jobs
    processes_per_node: int = 1
    plain_pop: bool = False  # the server keeps no copy of a job that a worker has taken


LIBRARIES = {
    "bullmq": Library("bullmq_jobs.js", "bull:*:", ("bull:jobs:wait", "bull:jobs:active"),
                      ("bull:jobs:delayed", "bull:jobs:failed")),
    "sidekiq": Library("sidekiq_jobs.rb", "queue", ("queue:default",), ("schedule", "retry", "dead"), plain_pop=True),
    "laravel": Library("laravel_jobs.php", "queues:", ("queues:jobs",), ("queues:jobs:delayed", "queues:jobs:reserved"),
                       processes_per_node=WORKERS_PER_NODE),
}


@dataclasses.dataclass(frozen=True)
class Case:
    library: str
    shards: int = 16
    jobs: int = 30_000
    bytes: int = 20
    kill: bool = False
    rule: bool = False
    drain: bool = False

    def __str__(self):
        switches = "".join(f" --{name}" for name in ("kill", "rule", "drain") if getattr(self, name))
        return f"--only {self.library} --shards {self.shards} --jobs {self.jobs} --bytes {self.bytes}{switches}"

    def may_need_rule(self):
        """Laravel moves all due jobs with one script, and 100 MB need not fit a commit record."""
        return self.library == "laravel" and self.shards > 1 and not self.rule and self.jobs * self.bytes >= 10**8


def matrix():
    large = {"jobs": 1000, "bytes": 100_000}
    for kill in (False, True):
        for library in LIBRARIES:
            yield Case(library, kill=kill)
            yield Case(library, kill=kill, **large)
        yield Case("laravel", shards=1, kill=kill, **large)
        yield Case("laravel", rule=True, kill=kill, **large)
    yield Case("bullmq", 1, jobs=100_000, drain=True)
    yield Case("bullmq", jobs=100_000, drain=True, rule=True)
    yield Case("bullmq", jobs=20_000, drain=True)  # more would exceed the locks of one transaction


class Stalled(harness.Failed):
    pass


class GrowingFile:
    """Counts the lines that other processes append to a file, and reads each line only once."""

    def __init__(self, path):
        path.touch()
        self.path = path
        self.offset = 0
        self.counts = collections.Counter()

    def lines(self):
        with open(self.path, "rb") as file:
            file.seek(self.offset)
            *complete, partial = file.read().split(b"\n")
            self.offset = file.tell() - len(partial)
        self.counts.update(line.decode(errors="replace") for line in complete)
        return self.counts


def cpu_seconds_of(process):
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Redis:
    """One redis-server in the place of a harness.Cluster."""

    def __init__(self):
        self.process, port = harness.start_redis(harness.temporary_directory())
        self.ports = [port] * 3
        self.nodes = [self]

    def require_alive(self):
        require(self.process.poll() is None, "redis-server has ended")


class Backlog:
    """One case on a running cluster. run() returns the figures or raises harness.Failed. `say` prints progress."""

    def __init__(self, case, cluster, deployment, say=lambda text: None):
        self.case, self.cluster, self.deployment, self.say = case, cluster, deployment, say
        self.library = LIBRARIES[case.library]
        self.ports = cluster.ports * self.library.processes_per_node  # one for each process
        self.enqueued, self.done, self.errors = (
            GrowingFile(deployment.directory / name) for name in ("enqueued", "done", "errors"))
        self.cpu_of_killed = 0
        (deployment.directory / "settings.json").write_text(json.dumps({
            **dataclasses.asdict(case), "workers": WORKERS_PER_NODE // self.library.processes_per_node,
            "batch": max(1, min(BATCH_JOBS, BATCH_BYTES // case.bytes))}))

    def run(self, push=False):
        """With `push`, 30 producers add the jobs while the workers run, and the figures include their commands."""
        if push:
            self._start_producers("push")
        else:
            self._enqueue()
        begin, cpu_before = time.monotonic(), self._server_cpu()
        counts = self._drain() if self.case.drain else self._work()
        seconds, cpu = time.monotonic() - begin, self._server_cpu() - cpu_before
        return {"seconds": round(seconds, 2), "jobs_per_second": round(self.case.jobs / seconds),
                "server_cpu_us_per_job": round(1e6 * cpu / self.case.jobs), **counts}

    def distinct_errors(self):
        counts = collections.Counter()
        for text, count in self.errors.lines().items():
            counts[re.sub(r"\b([Jj]ob) \d+", r"\1 N", text)] += count
        return dict(counts.most_common())

    def may_lose(self):
        """Each Sidekiq worker of the killed node may have a BRPOP in flight, and their scheduler may hold one job that
        it has popped from the schedule. Each UNCERTAIN reply may cost one more job."""
        if not (self.case.kill and self.library.plain_pop):
            return 0
        uncertain = sum(count for text, count in self.errors.lines().items() if text.startswith("UNCERTAIN"))
        return WORKERS_PER_NODE + 1 + uncertain

    def left(self):
        """Returns the number of jobs in each key that has some, or the error reply for that key."""
        commands = [("LLEN", key) for key in self.library.lists] + [("ZCARD", key) for key in self.library.sorted_sets]
        replies = {key: self._ask(command, key)[0] for command, key in commands}
        return {key: int(reply[1:]) if reply.startswith(b":") else reply.decode().strip()
                for key, reply in replies.items() if reply != b":0\r\n"}

    def start_producer(self, first, end):
        self._start(self.ports[0], "enqueue", first, end)

    def start_workers(self):
        for port in self.ports:
            self._start(port, "work")

    def _ask(self, *words):
        with contextlib.closing(harness.Connection(self.ports[0])) as connection:
            connection.send(harness.request(*words))
            return connection.reply()

    def _server_cpu(self):
        return self.cpu_of_killed + sum(cpu_seconds_of(node.process) for node in self.cluster.nodes)

    def _start(self, port, *arguments):
        program = QUEUES / self.library.program
        return self.deployment.start([INTERPRETERS[program.suffix], program, *map(str, arguments)], port)

    def _wait(self, file, is_reached):
        """Polls is_reached(jobs in the file, seconds since the last new one)."""
        count = 0
        changed_at = said_at = time.monotonic()
        while True:
            self.cluster.require_alive()
            require(not any(process.poll() for process in self.deployment.processes), "a client process has failed")
            before, count, now = count, len(file.lines()), time.monotonic()
            if count > before:
                changed_at = now
            if is_reached(count, now - changed_at):
                return
            state = f"{count} of {self.case.jobs} jobs {file.path.name}, {self.errors.lines().total()} errors"
            if now - changed_at > STALL_SECONDS:
                raise Stalled(f"no progress for {STALL_SECONDS} s: {state}; the queue holds {self.left()}")
            if now - said_at > PROGRESS_SECONDS:
                self.say(state)
                said_at = now
            time.sleep(0.02)

    def _start_producers(self, mode):
        bounds = [self.case.jobs * i // len(self.ports) for i in range(len(self.ports) + 1)]
        for port, first, end in zip(self.ports, bounds, bounds[1:]):
            self._start(port, mode, first, end)

    def _enqueue(self):
        self._start_producers("enqueue")
        self._wait(self.enqueued, lambda count, _: count == self.case.jobs)
        require(not self.errors.lines(), "a producer has reported errors")
        key = self.library.lists[0] if self.case.drain else self.library.sorted_sets[0]
        left = self.left()
        require(left == {key: self.case.jobs}, f"all jobs should be in {key}, but the queue holds {left}")

    def _drain(self):
        program = self._start(self.ports[0], "drain")
        harness.wait_until(lambda: program.poll() is not None, DRAIN_SECONDS, "drain() has returned")
        self.cluster.require_alive()
        require(program.returncode == 0 and not self.errors.lines(), "drain() has failed")
        left = self.left()
        require(not left, f"drain() has left {left}")
        keys, _ = self._ask("KEYS", "bull:jobs:[0-9]*")
        require(keys == b"*0\r\n", f"drain() has left keys of jobs: {keys[:100]}")
        return {}

    def _work(self):
        def is_finished(count, idle_seconds):
            missing = self.case.jobs - count
            return missing <= (self.may_lose() if idle_seconds > SETTLE_SECONDS else 0) and not self.left()

        self.start_workers()
        if self.case.kill:
            self._wait(self.done, lambda count, _: 2 * count >= self.case.jobs)
            require(not self.errors.lines(), "the library has reported errors before the kill")
            self._kill_and_restart(self._leader_of_queue())
        self._wait(self.done, is_finished)
        done = self.done.lines()
        repeated = done.total() - len(done)
        if self.case.kill:
            return {"lost": self.case.jobs - len(done), "may_lose": self.may_lose(), "repeated": repeated}
        require(not self.errors.lines(), "the library has reported errors")
        require(not repeated, f"{repeated} executions have repeated a job")
        return {}

    def _leader_of_queue(self):
        if self.case.shards == 1:  # such a cluster shows itself as a single server
            return self.cluster.leader()
        slot = int(self._ask("CLUSTER", "KEYSLOT", self.library.lists[0])[0][1:])
        for _, ((first, _), (last, _), (_, leader), *_) in self._ask("CLUSTER", "SLOTS")[1]:
            if int(first[1:]) <= slot <= int(last[1:]):
                port, _ = leader[1]
                return self.cluster.nodes[self.cluster.ports.index(int(port[1:]))]
        raise harness.Failed(f"slot {slot} has no leader")

    def _kill_and_restart(self, node):
        self.cpu_of_killed = cpu_seconds_of(node.process)
        node.kill()
        count = len(self.done.lines())
        require(count < self.case.jobs, "all jobs were done before the kill: use more jobs")
        self.say(f"killed node {node.id}, the leader of {self.library.lists[0]}, after {count} jobs")
        time.sleep(DOWN_SECONDS)
        node.started(STALL_SECONDS)


def run_or_find_remedy(backlog):
    """Like Backlog.run(), but a case that may need a placement rule also passes if `status` names that remedy."""
    try:
        return backlog.run()
    except Stalled as stall:
        case, cluster = backlog.case, backlog.cluster
        if isinstance(cluster, Redis):
            raise
        status = harness.run([cluster.binary, "cluster", "status", "--node", cluster.nodes[0].address])
        names_rule = status.returncode != 0 and "placement rule" in status.stdout + status.stderr
        is_intact = backlog.left() == {backlog.library.sorted_sets[0]: case.jobs}
        if case.may_need_rule() and names_rule and is_intact:
            return {"remedy": "placement rule"}
        backlog.say(status.stdout + status.stderr)
        raise harness.Failed(f"{stall}; `cluster status` exits with {status.returncode}")


def run_case(case, options, node_flags):
    """Runs a case on new servers, and prints and returns its result."""
    print(case)
    mark, backlog = harness.mark(), None
    flags = [*(["--together", LIBRARIES[case.library].rule] if case.rule else []), *node_flags]
    try:
        with Deployment() as deployment:
            cluster = Redis() if options.redis else harness.Cluster(
                options.binary, shards=case.shards, flags=flags, balance=True).start()
            backlog = Backlog(case, cluster, deployment, lambda text: print(" ", text))
            result = run_or_find_remedy(backlog)
    except (harness.Failed, harness.Closed, OSError) as failure:
        result = {"failure": str(failure) or "a node has closed the connection"}
    errors = backlog.distinct_errors() if backlog else {}
    harness.clean_up(mark)
    for text, count in errors.items():
        print(f"  {count} x {text}")
    print(" ", ", ".join(f"{name.replace('_', ' ')}: {value}" for name, value in result.items()))
    return {**dataclasses.asdict(case), **result, "errors": errors}


def positive(text):
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def parse(arguments):
    """Returns the options and the cases that they choose."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0], epilog="Flags after -- go to the nodes.")
    parser.add_argument("binary", metavar="MNEME", type=os.path.abspath)
    parser.add_argument("--only", choices=LIBRARIES)
    parser.add_argument("--json", action="store_true", help="print one object per case; all else goes to stderr")
    parser.add_argument("--redis", action="store_true", help="use one redis-server, and skip the cases with a kill")
    group = parser.add_argument_group("one case per library, instead of the matrix")
    for name in ("shards", "jobs", "bytes"):
        group.add_argument(f"--{name}", type=positive, metavar="N", help=f"default: {getattr(Case, name)}")
    group.add_argument("--kill", action="store_true", help="kill and restart the queue's leader after half of the jobs")
    group.add_argument("--rule", action="store_true", help="give the cluster a placement rule for the queue")
    group.add_argument("--drain", action="store_true", help="only BullMQ: call drain() instead of starting workers")
    options = parser.parse_args(arguments)
    given = {name: value for name, value in vars(options).items() if value and hasattr(Case, name)}
    cases = [Case(name, **given) for name in (["bullmq"] if options.drain else LIBRARIES)] if given else matrix()
    cases = [case for case in cases if options.only in (None, case.library) and not (options.redis and case.kill)]
    if not cases:
        parser.error("--drain needs BullMQ, and --kill does not work with --redis")
    return options, cases


def main(arguments):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that the workers and nodes are stopped
    sys.stdout.reconfigure(line_buffering=True)
    split = arguments.index("--") if "--" in arguments else len(arguments)
    options, cases = parse(arguments[:split])
    text = sys.stderr if options.json else sys.stdout
    failures = []
    for case in cases:
        with contextlib.redirect_stdout(text):
            result = run_case(case, options, arguments[split + 1:])
        if options.json:
            print(json.dumps(result))
        if "failure" in result:
            failures.append(f"FAILED: {case}")
    print("\n".join(failures) or "ok", file=text)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
