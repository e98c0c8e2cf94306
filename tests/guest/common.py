"""What the tests of stock programs share."""
import json
import os
import re
import subprocess
import sys

PASSED, VIOLATED, USAGE, INCONCLUSIVE, SKIPPED = 0, 1, 2, 4, 77


def run(*command, **how):
    return subprocess.run(command, capture_output=True, text=True, timeout=600, **how)


def require(condition, what, done):
    if not condition:
        sys.exit(f"this does not hold: {what}\nexit code {done.returncode}\n{done.stdout[-4000:]}\n{done.stderr}")


def scenario(folder, line, more="", faults=""):
    """Writes a scenario in which the machine m1 runs the line, and returns its path."""
    path = f"{folder}/scenario.toml"
    with open(path, "w", encoding="utf-8") as file:
        file.write(f'duration = "20s"\nmounts = ["."]\n[machine.m]\nrun = {json.dumps(line)}\n{more}\n')
        file.write(f"[faults]\n{faults}\n")
    return path


def output_of(mneme, path, seed=1, **how):
    """Returns the lines that the guests print, and the finished command."""
    done = run(mneme, "replay", str(seed), "--scenario", path, "-v", **how)
    return re.findall(r"^ *\d+ +[\d.]+ +\w+ +output {0,3}(.*)$", done.stdout, re.M), done


def skip_if_forbidden(mneme, folder, **how):
    """Ends the test if this machine cannot run guests. That is a failure if MNEME_TEST_GUESTS is "required"."""
    done = run(mneme, "replay", "1", "--scenario", scenario(folder, "sleep 100"), **how)
    if "stock programs need" in done.stderr or "only on x86-64" in done.stderr:
        print(done.stderr, "MNEME_TEST_GUESTS=optional lets .ci/run skip this test", sep="")
        sys.exit(1 if os.environ.get("MNEME_TEST_GUESTS") == "required" else SKIPPED)
