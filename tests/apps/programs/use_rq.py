"""RQ: results, dependencies, retries, the scheduler and commands to workers. Also the settings of `rq worker`."""

import datetime

import common
from redis import Redis
from rq import Queue, Retry, Worker
from rq.command import send_stop_job_command

REDIS_URL = common.URL
queue = Queue(connection=Redis.from_url(REDIS_URL))


def wait_for(job, status):
    common.wait_until(lambda: job.get_status() == status)


def run_until_stopped():
    queue.connection.rpush("running", "yes")
    common.wait_until(lambda: False)


def check():
    first = queue.enqueue_in(datetime.timedelta(seconds=1), "operator.add", 2, 3)
    second = queue.enqueue("operator.mul", 6, 7, depends_on=first)
    failing = queue.enqueue("operator.truediv", 1, 0, retry=Retry(max=2))
    wait_for(second, "finished")
    assert (first.return_value(), second.return_value()) == (5, 42)
    assert set(queue.finished_job_registry.get_job_ids()) == {first.id, second.id}

    wait_for(failing, "failed")
    failing.refresh()
    assert failing.retries_left == 0 and "ZeroDivisionError" in failing.latest_result().exc_string
    assert queue.failed_job_registry.get_job_ids() == [failing.id]

    endless = queue.enqueue("use_rq.run_until_stopped")
    queue.connection.blpop("running")
    assert [worker.get_current_job_id() for worker in Worker.all(queue=queue)] == [endless.id]
    queue.enqueue("operator.neg", 1)
    assert queue.empty() == 1
    send_stop_job_command(queue.connection, endless.id)
    wait_for(endless, "stopped")

    backlog = Queue("backlog", connection=queue.connection)  # which has no worker
    backlog.enqueue_many([Queue.prepare_data("operator.neg", (n,)) for n in range(5000)])  # one transaction
    assert backlog.count == 5000 and backlog.get_jobs(4999, 1)[0].args == (4999,)


if __name__ == "__main__":
    common.run_queue(check, lambda line: queue.enqueue("common.record", line))
