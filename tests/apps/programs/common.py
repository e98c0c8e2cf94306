"""Shared by the programs in Python. ../applications.py says how they are called."""

import os
import sys
import time

URL = f"redis://127.0.0.1:{os.environ['PORT']}"
OTHER_URL = f"redis://127.0.0.1:{os.environ['OTHER_PORT']}"


def record(line):
    with open("done", "a") as done:
        done.write(line + "\n")


def wait_until(condition):
    """Has no limit of its own, because the test limits the time of the whole program."""
    while not condition():
        time.sleep(0.02)


def run_queue(check, enqueue):
    if sys.argv[1] == "check":
        check()
        return
    for line in sys.stdin:
        enqueue(line.strip())
        print(line, end="", flush=True)
