"""The exit codes of `mneme`, and the check that a command is refused with one of them."""
import subprocess

import harness
from harness import require

USAGE, UNAVAILABLE, IO, CONFIGURATION = 2, 69, 74, 78


def refused(command, code, *words, environment=None):
    """Requires that the command exits with `code` and prints one sentence that contains all the words."""
    env = harness.surroundings(environment or {})
    try:
        done = harness.run(command, 20, env=env)
    except subprocess.TimeoutExpired:
        raise harness.Failed(f"{' '.join(command[1:])}: did not exit within 20 s")
    what = " ".join(command[1:])
    sentences = [line for line in done.stderr.splitlines() if line.startswith("mneme: ")]
    require(done.returncode == code, f"{what}: exit code {done.returncode} instead of {code}; {done.stderr}")
    require(len(sentences) == 1, f"{what}: the error must be one sentence: {done.stderr!r}")
    require(done.stdout == "", f"{what}: stdout must be empty: {done.stdout!r}")
    for word in words:
        require(word in sentences[0], f"{what}: the error must contain {word!r}: {sentences[0]!r}")
    print(f"  {code}  {sentences[0]}", flush=True)
