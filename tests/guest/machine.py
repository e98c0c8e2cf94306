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
PIPES_AND_ATTRIBUTES = """
import errno, os, time
def show(call, *arguments):
    try: print(call(*arguments), flush=True)
    except OSError as error: print(errno.errorcode[error.errno], flush=True)
show(os.mkfifo, "pipe")
show(os.open, "pipe", os.O_WRONLY | os.O_NONBLOCK)
for pause in (0, 0.2):  # each end waits for the other
    if os.fork() == 0:
        time.sleep(pause)
        os._exit(os.write(os.open("pipe", os.O_WRONLY), b"text"))
    time.sleep(0.1)
    with open("pipe") as pipe: show(pipe.read)
    os.wait()
show(os.getxattr, ".", "user.a")
show(os.setxattr, ".", "user.a", b"1", os.XATTR_CREATE)
os.setxattr(".", "user.b", b"2")
os.removexattr(".", "user.b")
show(lambda: [name for name in os.listxattr(".") if name.startswith("user.")])
"""


def unknown_calls_are_listed(mneme, folder):
    path = pathlib.Path(scenario(folder, "unshare -m true 2>&1 | grep 'not implemented' && sleep 100"))
    remark = "unshare calls unshare, which is not simulated and fails with ENOSYS"
    done = run(mneme, "sim", path, "--seeds", "1..2", "--json", cwd=folder)
    general, *others = sorted(json.loads(done.stdout)["remarks"], key=lambda one: "kinder than Linux" not in one)
    require("memory never runs out" in general, "the verdict names the world's limits", done)
    require(done.returncode == PASSED and others[1:] == [remark], "JSON lists the call", done)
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
    for flags, more in (([], 'env.LD_PRELOAD = "/run/seeded_random.so"'), ([], ""), (["-static"], "")):
        built = run("g++", "-x", "c++", "-", *flags, "-o", f"{folder}/draw", input=source)
        require(built.returncode == 0, "draw compiles", built)
        path = scenario(folder, f"{folder}/draw && sleep 100", more)
        (first, done), (again, _), (other, _) = (output_of(mneme, path, seed) for seed in (1, 1, 2))
        require(first == again != other, "only the seed decides what std::random_device returns", done)


def address_sanitizer_can_exit(mneme, folder):
    built = run("gcc", "-x", "c", "-", "-fsanitize=address", "-o", f"{folder}/empty", input="int main(void) {}")
    require(built.returncode == 0, "empty compiles", built)
    _, done = output_of(mneme, scenario(folder, f"{folder}/empty && sleep 100"))
    require(done.returncode == PASSED, "the program ends with 0", done)


def names_have_digits_and_hyphens(mneme, folder):
    more = '[machine.db-7]\nrun = "echo $(hostname) {n} {db-7.ip} $(getent hosts db-7); sleep 100"'
    lines, done = output_of(mneme, scenario(folder, "sleep 100", more))
    require(lines == ["db-7 7 10.0.0.1 10.0.0.1 db-7"], "the name stays as it is", done)


def var_pipes_and_attributes_are_as_on_linux(mneme, folder):
    pathlib.Path(folder, "files.py").write_text(PIPES_AND_ATTRIBUTES)
    with tempfile.TemporaryDirectory(dir=folder) as empty:
        native = [run("python3", f"{folder}/files.py", cwd=empty) for _ in range(2)]
    line = f"touch /var/run/pid; mkdir -p /var/lib/x; cd /var/lib/x; python3 {folder}/files.py; sleep 100"
    lines, done = output_of(mneme, scenario(folder, line, '[setup]\nrun = ["sleep 2"]', "kills = 1"))
    if "Operation not supported" in native[0].stderr:
        return print("not tested: the temporary folder has no extended attributes")
    require(lines == "".join(one.stdout for one in native).splitlines() and len(lines) == 14, native, done)


def a_loop_can_measure_itself(mneme, folder):
    code = "from time import monotonic_ns as t; print(next(n for n in range(99) if -t() + t() > 1000))"
    lines, done = output_of(mneme, scenario(folder, f"python3 -c '{code}'; sleep 100"))
    require(int(lines[0]) < 12, "a loop that doubles its laps until they take a microsecond ends soon", done)


def an_idle_poll_makes_few_calls(mneme, folder):
    line = "perl -le '$end = time + 2; select(undef, undef, undef, 0), ++$n while time < $end; print $n'; sleep 100"
    lines, done = output_of(mneme, scenario(folder, line))
    require(1000 < int(lines[0]) < 12_000, "two seconds take at most 12,000 polls", done)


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


def mneme_needs_no_folder_of_its_compiler(mneme, folder):
    lines, done = output_of(mneme, scenario(folder, "LD_TRACE_LOADED_OBJECTS=1 mneme; sleep 100"))
    paths = [line.split(" => ")[1] for line in lines if "libstdc++.so.6 => " in line]
    is_brought = (mneme.parent / "lib/mneme").exists()
    require(paths and all(path.startswith("/run/" if is_brought else ("/lib", "/usr/lib")) for path in paths),
            "the guest has the C++ runtime that Mneme has", done)


with tempfile.TemporaryDirectory() as temporary:
    for test in (skip_if_forbidden, unknown_calls_are_listed, waits_follow_the_wall_clock, stops_send_sigterm,
                 process_ids_change, random_device_follows_the_seed, compiled_code_may_spin,
                 a_counting_loop_gets_a_remedy, address_sanitizer_can_exit, names_have_digits_and_hyphens,
                 var_pipes_and_attributes_are_as_on_linux, an_idle_poll_makes_few_calls, a_loop_can_measure_itself,
                 mneme_needs_no_folder_of_its_compiler):
        test(pathlib.Path(sys.argv[1]).resolve(), temporary)
