"""The main function of a script outside tests/real that takes the binary as its first argument."""
import os
import signal
import sys

from harness import SKIPPED, Failed

SECONDS_FOR_LOAD = 300  # added to the time limit, because tests share the machine


def main(function, seconds):
    """Calls function(binary, arguments) with a time limit.

    Exit code 0: passed, 1: failed, 77: the function has returned a reason to skip it.
    """
    if len(sys.argv) < 2:
        print(f"usage: {sys.argv[0]} MNEME [...]", file=sys.stderr)
        sys.exit(2)
    seconds += SECONDS_FOR_LOAD

    def out_of_time(*_):
        raise Failed(f"the script took more than {seconds} s")

    signal.signal(signal.SIGALRM, out_of_time)
    signal.alarm(seconds)
    try:
        skipped = function(os.path.abspath(sys.argv[1]), sys.argv[2:])
    except Failed as failure:
        print(f"FAILED: {failure}", flush=True)
        sys.exit(1)
    if skipped:
        print(f"skipped: {skipped}", flush=True)
        sys.exit(SKIPPED)
    print("ok", flush=True)
