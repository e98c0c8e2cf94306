"""What the tests of stock programs share."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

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
    return re.findall(r"^ *\d+ +[\d.]+ +\S+ +output {0,3}(.*)$", done.stdout, re.M), done


def expect_of(mneme, folder, code, words, *arguments, **variables):
    """Runs Mneme in the folder, and requires the exit code and the words in its output."""
    done = run(mneme, *arguments, cwd=folder, env=os.environ | {"XDG_CACHE_HOME": f"{folder}/cache"} | variables)
    require(done.returncode == code and all(word in done.stdout + done.stderr for word in words),
            f"exit code {code} and {words} for {arguments}", done)
    return done


def write(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def run_tests(*tests):
    """Runs the tests that the command line names, or all. Each gets Mneme and a folder of its own."""
    mneme = pathlib.Path(sys.argv[1]).resolve()
    for test in (skip_if_forbidden, *(test for test in tests if test.__name__ in (sys.argv[2:] or [test.__name__]))):
        with tempfile.TemporaryDirectory() as folder:
            test(mneme, pathlib.Path(folder))
        print("ok:", test.__name__, flush=True)


def skip_if_forbidden(mneme, folder, **how):
    """Ends the test if this machine cannot run guests. That is a failure if MNEME_TEST_GUESTS is "required"."""
    done = run(mneme, "replay", "1", "--scenario", scenario(folder, "sleep 100"), **how)
    if "stock programs need" in done.stderr or "only on x86-64" in done.stderr:
        print(done.stderr, "MNEME_TEST_GUESTS=optional lets .ci/run skip this test", sep="")
        sys.exit(1 if os.environ.get("MNEME_TEST_GUESTS") == "required" else SKIPPED)
