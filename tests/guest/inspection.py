#!/usr/bin/env python3
"""Tests what a user sees of a failed guest: threads, core files, and the lost file that matters.

usage: inspection.py MNEME [TEST...]
"""
import functools
import json
import pathlib
import re
import shutil

from common import PASSED, VIOLATED, expect_of, require, run, run_tests, write
from containers import CALM, save, tar_of

PROGRAM = """
#include <pthread.h>
#include <unistd.h>
int answer, ends[2];
void* reader(void* byte) { read(ends[0], &byte, 1); return 0; }
void careless(int* nowhere) { *nowhere = answer; }
int main(int words, char** all) {
  pthread_t thread;
  answer = 42 + pipe(ends) + pthread_create(&thread, 0, reader, 0) + sleep(1);
  if (words > 1) careless(0);
  pthread_join(thread, 0);
}
"""


def gdb_opens_a_crash_and_a_hang(mneme, folder):
    expect = functools.partial(expect_of, mneme, folder)
    built = run("gcc", "-g", "-xc", "-", "-o", folder / "app", input=PROGRAM)
    require(built.returncode == 0, "the program compiles", built)
    libraries = {path[1:]: pathlib.Path(path).read_bytes()
                 for path in re.findall(r"/\S+", run("ldd", folder / "app").stdout)}
    save(folder, tar_of({"app": (folder / "app").read_bytes(), **libraries}))
    replay = ("replay", "1", "--scenario", "compose.yaml")
    for command, report, core, frame in (("/app crash", "SIGSEGV", "app-1-crashed", "careless"),
                                         ("/app", "waits to read from a pipe", "app-1", "main")):
        write(folder / "compose.yaml",
              CALM + "services: {s: {image: box, command: %s, healthcheck: {test: 'false'}}}" % command)
        expect(VIOLATED, [report], *replay)
        expect(PASSED, [f"{core}.gdb"], *replay, "--at", "failure", "--export", "in side")
        done = run("gdb", "-batch", "-nx", "-x", folder / f"in side/s.processes/{core}.gdb",
                   "-ex", "thread apply all bt", "-ex", "print answer")
        require(all(word in done.stdout for word in (f"in {frame} (", "in reader (", "= 42")),
                "gdb has both stacks", done)
        shutil.rmtree(folder / "in side")


def the_story_names_the_file_that_was_missed(mneme, folder):
    write(folder / "s.toml", """duration = "1s"
[machine.a]
restart = "never"
prepare = "touch $(seq 40) settings"
run = '''if [ -s $MNEME_ACKNOWLEDGED ]; then cat 1* >/dev/null; grep -q 1 settings || exit 1; fi
for file in *; do echo 1 >>$file; done; echo >>$MNEME_ACKNOWLEDGED; exec sleep 999'''
[faults]
power_losses = 1
""")
    found = json.loads(expect_of(mneme, folder, VIOLATED, [], "sim", "s.toml", "--seeds", "1..20", "--json").stdout)
    done = expect_of(mneme, folder, VIOLATED, [], "explain", found["failures"][0]["case"])
    losses = re.findall(r"(?m)^  lost .*", done.stdout)
    require(len(losses) == 1 and "settings" in losses[0], "only that file is named", done)


run_tests(gdb_opens_a_crash_and_a_hang, the_story_names_the_file_that_was_missed)
