"""Celery, with the broker in database 0 and results in database 1: chains, chords, retries and remote control."""

import common
from celery import Celery, chord

app = Celery("use_celery", broker=common.URL + "/0", backend=common.URL + "/1")
record = app.task(common.record)


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def succeed_at_third_attempt(task):
    if task.request.retries < 2:
        raise task.retry(countdown=0)
    return task.request.retries


def check():
    assert add.delay(2, 3).get() == 5
    assert add.apply_async((1, 1), priority=6).get() == 2
    assert (add.s(1, 2) | add.s(3) | add.s(4))().get() == 10
    assert chord(add.s(n, n) for n in range(10))(total.s()).get() == 90
    assert succeed_at_third_attempt.delay().get() == 2
    assert isinstance(add.delay(1, "one").get(propagate=False), TypeError)
    (reply,) = app.control.ping(limit=1, timeout=60)
    assert list(reply.values()) == [{"ok": "pong"}]


if __name__ == "__main__":
    common.run_queue(check, record.delay)
