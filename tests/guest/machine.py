#!/usr/bin/env python3
"""Tests what a native run cannot show: unknown calls, jumps of the clock, orderly shutdowns and endless loops.

usage: machine.py MNEME
"""
import json
import os
import pathlib
import shutil
import sys
import tempfile

from common import INCONCLUSIVE, PASSED, USAGE, VIOLATED, output_of, require, run, scenario, skip_if_forbidden

SPINNING_SCRIPT = """
const {Worker, isMainThread, workerData} = require("worker_threads");
const flag = isMainThread ? new Uint8Array(new SharedArrayBuffer(1)) : workerData;
if (isMainThread) {
  new Worker(__filename, {workerData: flag});
  while (Atomics.load(flag, 0) == 0) {}
} else {
  Atomics.add(flag, 0, 1);
}
"""


def unknown_calls_are_listed(mneme, folder):
    path = pathlib.Path(scenario(folder, "unshare -m true 2>&1 | grep 'not implemented' && sleep 100"))
    remark = "unshare calls unshare, which is not simulated and fails with ENOSYS"
    done = run(mneme, "sim", path, "--seeds", "1..2", "--json", cwd=folder)
    require(done.returncode == PASSED and json.loads(done.stdout)["remarks"] == [remark], "JSON lists the call", done)
    done = run(mneme, "sim", path, "--seeds", "1..2", cwd=folder)
    require(done.stdout.count(remark) == 1, "the report lists the call once", done)
    path.write_text("strict = true\n" + path.read_text())
    done = run(mneme, "sim", path, "--seed", "1", cwd=folder)
    require(done.returncode == USAGE and "unshare on m1 calls unshare(" in done.stderr, "strict ends the run", done)


def waits_follow_the_wall_clock(mneme, folder):
    built = run("gcc", "-Wall", "-Werror", pathlib.Path(__file__).parent / "tools/jumps.c", "-o", f"{folder}/jumps")
    require(built.returncode == 0, "jumps compiles", built)
    path = scenario(folder, f"{folder}/jumps", faults="clock_jumps = 1")
    seen = set()
    for seed in range(1, 13):
        lines, done = output_of(mneme, path, seed)
        delays = [int(line) for line in lines]
        require(not delays or len(delays) == 5 and max(delays) - min(delays) < 50, "all waits end together", done)
        seen.add("back" if not delays else "forward" if delays[0] < -100 else "none")
    require({"back", "forward"} <= seen, "the clock has jumped both ways during the waits", done)


def stops_send_sigterm(mneme, folder):
    def stopped(handler):
        line = f"echo starts; perl -e '$SIG{{TERM}} = sub {{ {handler} }}; sleep while 1'; echo goes on"
        return output_of(mneme, scenario(folder, line, 'restart = "never"\n[properties]\nsettle = "8s"', "stops = 1"))

    lines, done = stopped("sleep 1; print qq(saved\\n); exit")
    require(lines == ["starts", "saved", "starts"] and done.returncode == PASSED, "a program may shut down", done)
    lines, done = stopped("print qq(refuses\\n)")
    require(lines == ["starts", "refuses", "starts"] and done.returncode == PASSED, "otherwise it is killed", done)
    lines, done = stopped("kill ABRT, $$")
    require(done.returncode == VIOLATED and "SIGABRT" in done.stdout, "a crash in the shutdown is a failure", done)


def process_ids_change(mneme, folder):
    if os.statvfs("/proc/sys").f_flag & os.ST_RDONLY or not os.path.exists("/proc/sys/kernel/ns_last_pid"):
        return print("not tested: this machine cannot choose process ids")
    lines, done = output_of(mneme, scenario(folder, "echo $$; sleep 100", faults="kills = 1"))
    require(len(set(lines)) == len(lines) > 1, "a restarted program has another process id", done)


def random_device_follows_the_seed(mneme, folder):
    source = '#include <cstdio>\n#include <random>\nint main() { std::printf("%u\\n", std::random_device()()); }'
    built = run("g++", "-x", "c++", "-", "-o", f"{folder}/draw", input=source)
    require(built.returncode == 0, "draw compiles", built)
    path = scenario(folder, f"{folder}/draw && sleep 100", 'env.LD_PRELOAD = "/run/seeded_random.so"')
    (first, done), (again, _), (other, _) = (output_of(mneme, path, seed) for seed in (1, 1, 2))
    require(first == again != other, "only the seed decides what std::random_device returns", done)


def compiled_code_may_spin(mneme, folder):
    if not shutil.which("node"):
        return print("not tested: node is not on the PATH")
    pathlib.Path(folder, "spin.js").write_text(SPINNING_SCRIPT)
    path = scenario(folder, f"node {folder}/spin.js && echo ended && sleep 100")
    (lines, done), (_, again) = output_of(mneme, path), output_of(mneme, path)
    require(lines == ["ended"] and done.stdout == again.stdout, "a thread of Node.js spins, alike twice", done)


def a_counting_loop_gets_a_remedy(mneme, folder):
    line = "exec perl -le '$SIG{ALRM} = sub { $over = 1 }; alarm 1; ++$laps until $over; print $laps; sleep'"
    path = pathlib.Path(scenario(folder, line))
    done = run(mneme, "sim", path, "--seed", "1", "--verify", cwd=folder)
    said = "thread 1 (perl) of perl on m1 has computed for 10 CPU seconds" in done.stdout
    require(done.returncode == INCONCLUSIVE and said, "a loop that counts is inconclusive", done)
    require(float(done.stdout.split(" s of CPU")[0].split("(")[-1]) > 9, "the CPU time of guests is reported", done)
    text = path.read_text()
    path.write_text(done.stdout.split("`")[1] + "\n" + text)
    (lines, done), (again, _) = output_of(mneme, path), output_of(mneme, path)
    require(len(lines) == 1 and lines == again, "with the suggested line, the loop has as many laps in each run", done)
    for wrong in ("yield_at = 1", "yield_at.perl = 1", "yield_at.perl = [1, 2, 3, 4, 5]", "yield_at.perl = [-1]"):
        path.write_text(f"{wrong}\n{text}")
        done = run(mneme, "sim", path, "--seed", "1", cwd=folder)
        require(done.returncode == USAGE and "yield_at" in done.stderr, f"{wrong} is refused", done)


with tempfile.TemporaryDirectory() as temporary:
    for test in (skip_if_forbidden, unknown_calls_are_listed, waits_follow_the_wall_clock, stops_send_sigterm,
                 process_ids_change, random_device_follows_the_seed, compiled_code_may_spin,
                 a_counting_loop_gets_a_remedy):
        test(pathlib.Path(sys.argv[1]).resolve(), temporary)
