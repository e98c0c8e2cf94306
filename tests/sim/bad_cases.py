#!/usr/bin/env python3
"""Tests how `mneme replay` answers case files that are cut off or edited into nonsense: with one sentence and an exit
code of docs, never with a crash or a hang.

usage: bad_cases.py MNEME [ROUNDS]
"""
import os
import random
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

PASSED, VIOLATED, USAGE, INCONCLUSIVE, NOT_REPRODUCED = 0, 1, 2, 4, 5
# A case with everything that case files can have. Its run is short, and fails in no build.
CASE = """# mneme case
format = 2
build = "abc1234 gcc-13 release"
system = "kv"
scenario = "kv"
seed = 7
property = "linearizable"
trace_hash = "0123456789abcdef"
judge = "black box"
cpu_ms = 20
faults = 2
operations = 3
end = "900ms"

[options]
nodes = 3
shards = 1
duration = 1000
operations = 40
regime = "recoverable"
power_losses = 2
ambushes = 2

[remove]
operations = [
  "1.3",
]

[plan]
clients = [
  "c1 session pipelines=1",
]
faults = [
  "  0.300000000s power_losses id=2000 on=n1 for=0.2s",
  "  0.500000000s blackouts machines=n1,n2 for=0.1s",
]
operations = [
  "  0.310000000s c1.3 SET k1 bytes=20",
]
# end of the case
"""
# Whole files that are wrong, and what the sentence must say.
MISTAKES = {
    "": "is not a case: it has no format",
    CASE.replace("format = 2", "format = 3"): ":2: this build reads cases of formats 1 and 2",
    CASE[:CASE.index("[plan]")]: ":28: the file may be cut off",
    CASE.replace("cpu_ms = 20", "shrunk_from = 20"): ":10: shrunk_from must be two whole numbers",
    CASE.replace("seed = 7", "seed = 7\nseed = 8"): ":7: ",
    CASE.replace("seed = 7", "seed = -7"): ":6: seed must be a whole number",
    CASE.replace('"kv"', '"vk"', 1): ":4: this program has no system 'vk'; the nearest is 'kv'",
    CASE.replace("property", "propetry"): ":7: unknown key 'propetry'; the nearest is 'property'",
    CASE.replace("shards", "shrads"): ":17: unknown option 'shrads'; the nearest is 'shards'",
    CASE.replace("nodes = 3", "nodes = 300"): ":16: nodes = 300 is out of bounds",
    CASE.replace("on=n1", "on=n9"): ":29: power_losses cannot have on=n9",
    CASE.replace("nodes = 3", "heartbeat = 500\nelection_timeout = 500"): ":15: heartbeat = 500 ms must",
    CASE[:CASE.index("operations = 40") + 14]: ":19: the file may be cut off",  # 4 would be a valid number
}
VALUES = ["-1", "0", "18446744073709551615", "9223372036854775807", "1e308", "nan", "true", '""', '"x"', "[]", "{}",
          "[[1]]", '"\\u0000"', "1979-05-27", '"99999999999999999999.99999999999"', '"1.4294967295"', '"0.0"',
          '"999999999s power_losses on=n63"', '"1h"', "'''"]


def changed(random_):
    """Returns the case with one to three random changes."""
    lines = CASE.splitlines()
    for _ in range(random_.randint(1, 3)):
        at = random_.randrange(len(lines))
        kind = random_.randrange(5)
        if kind == 0:
            lines[at] = re.sub(r"= .*", lambda _: "= " + random_.choice(VALUES), lines[at])
        elif kind == 1:
            lines[at] = re.sub(r"^  .*,$", lambda _: f"  {random_.choice(VALUES)},", lines[at])
        elif kind == 2:
            lines.insert(random_.randrange(len(lines)), lines[at])
        elif kind == 3 and len(lines) > 1:
            del lines[at]
        elif lines[at]:
            place = random_.randrange(len(lines[at]))
            lines[at] = lines[at][:place] + chr(random_.randrange(1, 256)) + lines[at][place + 1:]
    return "\n".join(lines) + "\n"


def main():
    mneme, rounds = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 60
    random_ = random.Random(1)
    texts = [*MISTAKES, *(CASE[:at] for at in range(1, len(CASE), 3)), *(changed(random_) for _ in range(rounds))]
    wrong = []
    with tempfile.TemporaryDirectory() as folder:

        def replay(number):
            path = os.path.join(folder, f"{number}.case")
            with open(path, "w", encoding="latin-1") as file:
                file.write(texts[number])
            try:
                done = subprocess.run([mneme, "replay", path], capture_output=True, text=True, errors="replace",
                                      timeout=60)
            except subprocess.TimeoutExpired:
                return "hangs"
            sentences = done.stderr.splitlines()
            if done.returncode not in (PASSED, VIOLATED, USAGE, INCONCLUSIVE, NOT_REPRODUCED) or len(sentences) > 1:
                return f"exit code {done.returncode}, {done.stdout}{done.stderr}"
            if done.returncode == USAGE and not re.search(r"\.case(:\d+: .| is not a case: it has no )", done.stderr):
                return f"no file and line: {done.stderr}"
            if MISTAKES.get(texts[number], "") not in done.stderr:
                return f"not '{MISTAKES[texts[number]]}': {done.stderr}"
            return None

        with ThreadPoolExecutor(2) as pool:
            for text, answer in zip(texts, pool.map(replay, range(len(texts)))):
                if answer:
                    wrong.append(f"{answer}\n{text}\n")
        for number, sentence in enumerate(MISTAKES.values()):
            for command in ("shrink", "explain"):
                done = subprocess.run([mneme, command, f"{folder}/{number}.case"], capture_output=True, text=True)
                if done.returncode != USAGE or sentence not in done.stderr:
                    wrong.append(f"{command} does not say '{sentence}': {done.stderr}")
        with open(f"{folder}/good.case", "w", encoding="utf-8") as file:
            file.write(CASE)
        for command in ("replay", "shrink", "explain"):
            done = subprocess.run([mneme, command, file.name, "--set", "nodes=1"], capture_output=True, text=True)
            if done.returncode != USAGE:
                wrong.append(f"{command} accepts options that contradict the plan: {done.stdout}{done.stderr}")
    print("\n".join(wrong[:20]) or f"{len(texts)} bad cases get an answer")
    return 1 if wrong else 0


sys.exit(main())
