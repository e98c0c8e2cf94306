#!/usr/bin/python3
"""Runs unchanged Redis applications on one node and on three, and kills a leader under each job queue and store.

    script/bootstrap apps
    tests/apps/run.py build/release/mneme                    all applications
    tests/apps/run.py build/release/mneme rq --on failover
    tests/apps/run.py build/release/mneme --on redis         shows that the checks themselves are right
"""

import argparse
import contextlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "real"))
import harness  # noqa: E402
from applications import APPLICATIONS, Deployment  # noqa: E402
from harness import require, wait_until  # noqa: E402
from support import standalone  # noqa: E402

JOBS = 1000
RECORDS = 1000
WAIT_SECONDS = 120  # reached only by a test that fails


@contextlib.contextmanager
def running_cluster(binary, size):
    """Yields nodes with default flags; first the leader of the first shard."""
    cluster = harness.Cluster(binary, count=size, shards=None, balance=True).start()
    leader = cluster.leader()
    try:
        yield sorted(cluster.nodes, key=lambda node: node is not leader)
    except harness.Failed:
        print(*(node.output() for node in cluster.nodes), sep="\n")
        raise
    cluster.kill()


def check(applications, port, other_port):
    for application in applications:
        with Deployment() as deployment:
            worker = application.worker and deployment.start(application.worker, other_port)
            program = deployment.start(application.command("check"), port, other_port)

            def has_ended():
                require(not worker or worker.poll() is None, f"the worker of {application.name} has ended")
                return program.poll() is not None

            wait_until(has_ended, WAIT_SECONDS, f"the check of {application.name} has ended")
            require(program.returncode == 0, f"the check of {application.name} has failed")
        yield f"{application.name} works"


def on_redis(_, applications):
    _, port = harness.start_redis(harness.temporary_directory())
    yield from check([one for one in applications if not one.searches], port, port)  # it has no modules


def on_one_node(binary, applications):
    with running_cluster(binary, 1) as (node,):
        yield from check(applications, node.port, node.port)


def on_three_nodes(binary, applications):
    with running_cluster(binary, 3) as (_, follower, other_follower):
        yield from check(applications, follower.port, other_follower.port)


def feed(producer, jobs):
    print(*jobs, sep="\n", file=producer.stdin, flush=True)


def pass_jobs_and_kill_leader(queue, deployment, leader, follower, other_follower):
    """One producer uses the leader, so jobs are acknowledged up to its last moment. The other producer and two workers
    use followers, and must get through the failover without an error."""
    workers = [deployment.start(queue.worker + queue.for_many_jobs, node.port) for node in (follower, other_follower)]
    at_leader = deployment.start(queue.command("enqueue"), leader.port, output="acknowledged")
    at_follower = deployment.start(queue.command("enqueue"), follower.port, output="acknowledged")

    def wait_for(count, state):
        def is_reached():
            require(all(worker.poll() is None for worker in workers), f"a worker of {queue.name} has ended")
            require(at_follower.poll() is None, f"the producer of {queue.name} has ended")
            return len(set(deployment.numbers_in(state))) >= count

        wait_until(is_reached, WAIT_SECONDS, f"{count} jobs of {queue.name} are {state}")

    feed(at_leader, range(0, 50))
    feed(at_follower, range(50, 100))
    wait_for(100, "done")  # so the producers and a worker have started
    feed(at_leader, range(100, 500))
    feed(at_follower, range(500, 900))
    wait_for(300, "acknowledged")
    leader.kill()
    done_before = len(deployment.numbers_in("done"))
    at_leader.kill()
    at_leader.wait()
    unacknowledged = sorted(set(range(500)) - set(deployment.numbers_in("acknowledged")))
    feed(at_follower, [*unacknowledged, *range(900, JOBS)])
    wait_for(JOBS, "acknowledged")
    wait_for(JOBS, "done")

    # The job that the leader's producer was sending may have been added by both producers.
    done = deployment.numbers_in("done")
    repeated = {job for job in done if done.count(job) > 1}.difference(unacknowledged[:1])
    require(not repeated, f"{queue.name} has executed these jobs twice: {sorted(repeated)}")
    return f"{queue.name} has executed all {JOBS} jobs, {done_before} of them before the leader was killed"


def write_records_and_kill_leader(store, deployment, leader, follower, other_follower):
    """One writer uses the leader up to its last moment. The other one uses a follower, and must get no error."""
    at_leader = deployment.start(store.command("write"), leader.port, output="acknowledged")

    def wait_for(records):
        wait_until(lambda: set(records) <= set(deployment.numbers_in("acknowledged")), WAIT_SECONDS,
                   f"{store.name} has written the records up to {records[-1]}")

    feed(at_leader, [0])
    wait_for([0])  # so the index exists
    at_follower = deployment.start(store.command("write"), follower.port, output="acknowledged")
    feed(at_follower, [1])
    wait_for([1])
    feed(at_leader, range(2, RECORDS // 2))
    feed(at_follower, range(RECORDS // 2, RECORDS))
    wait_for([RECORDS // 8])
    leader.kill()
    at_leader.kill()
    before = len(deployment.numbers_in("acknowledged"))
    wait_for(range(RECORDS // 2, RECORDS))
    finder = deployment.start(store.command("find"), other_follower.port, output="found")
    require(finder.wait(WAIT_SECONDS) == 0, f"the search of {store.name} has failed")
    acknowledged, found = deployment.numbers_in("acknowledged"), deployment.numbers_in("found")
    lost = sorted(set(acknowledged) - set(found))
    require(not lost, f"{store.name} does not find these records: {lost}")
    require(len(found) == len(set(found)), f"{store.name} finds a record twice")
    return f"{store.name} finds all {len(acknowledged)} records, {before} of them from before the leader was killed"


def in_failover(binary, applications):
    for application in applications:
        if application.worker or application.searches:
            use = pass_jobs_and_kill_leader if application.worker else write_records_and_kill_leader
            with running_cluster(binary, 3) as nodes, Deployment() as deployment:
                yield use(application, deployment, *nodes)


SETUPS = {"redis": on_redis, "one": on_one_node, "three": on_three_nodes, "failover": in_failover}


def test(binary, arguments):
    by_name = {application.name: application for application in APPLICATIONS}
    parser = argparse.ArgumentParser("tests/apps/run.py MNEME")
    parser.add_argument("names", nargs="*", metavar="APPLICATION", help=", ".join(by_name))
    parser.add_argument("--on", nargs="+", choices=SETUPS, default=["one", "three", "failover"])
    options = parser.parse_args(arguments)
    for name in options.names:
        if name not in by_name:
            parser.error(f"unknown application '{name}': use {', '.join(by_name)}")
    for setup in options.on:
        begin = time.monotonic()
        for result in SETUPS[setup](binary, [by_name[name] for name in options.names or by_name]):
            print(f"{setup}: {result} ({time.monotonic() - begin:.1f} s)", flush=True)
            begin = time.monotonic()


if __name__ == "__main__":
    standalone.main(test, 600)
