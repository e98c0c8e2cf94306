#!/usr/bin/env python3
"""Runs the C programs of this folder natively and as guests, which must print the same; and tests that guests cannot
leave their sandbox. If started as root, does all that as an ordinary user, too.

usage: calls.py MNEME [SEEDS]
"""
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time

from common import PASSED, output_of, require, run, scenario, skip_if_forbidden

SOURCES = sorted(pathlib.Path(__file__).parent.glob("*.c"))
SEEDS = sys.argv[2] if len(sys.argv) > 2 else "1..2"
NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


def comparable(lines):
    return [line for line in lines if not line.startswith("~")]


def same_output(mneme, folder, program, how):
    with tempfile.TemporaryDirectory() as empty:
        native = run(f"{folder}/{program}", cwd=empty, env={"PATH": "/usr/bin:/bin"})
    aborts = '[properties]\nmay_crash = ["m"]' if program == "processes" else ""  # to see the status of such a child
    path = scenario(folder, f"{folder}/{program} && sleep 100", f'restart = "never"\n{aborts}')
    lines, done = output_of(mneme, path, **how)
    require(comparable(lines) == comparable(native.stdout.splitlines()), f"{program} prints\n{native.stdout}", done)
    done = run(mneme, "sim", path, "--seeds", SEEDS, "--verify", **how)
    require(done.returncode == PASSED, f"{program} runs alike twice, with several schedules", done)


def files_survive_a_restart(mneme, folder, how):
    line = f"[ -e moved ] || exec {folder}/files >/dev/null; find . -type f | sort | xargs grep .; sleep 100"
    lines, done = output_of(mneme, scenario(folder, line, 'restart = "always"'), **how)
    require(lines == ["./moved/a:HEllo World!", "./moved/d:short"], "the simulated disk has all changes", done)
    line = ("[ -e f ] && grep . * && ls -1 && sleep 100; ln -s /data/f /tmp/f; echo long text >/tmp/f; exec 4<f; "
            "echo x >/dev/fd/4; (ulimit -n 3; true >ghost) 2>/dev/null; "
            "ln -s /data /tmp/d; cd /tmp; echo y >d/g; mv d/g d/h")
    lines, done = output_of(mneme, scenario(folder, line, 'restart = "always"'), **how)
    require(lines[-4:] == ["f:x", "h:y", "f", "h"], "it has changes through links, and no failed ones", done)


def nothing_gets_out(mneme, folder, how):
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket(socket.AF_UNIX) as unix:
        unix.bind(f"{folder}/socket-{len(how)}")
        os.chmod(unix.getsockname(), 0o777)
        unix.listen()
        pipe = f"pipe-{len(how)}"
        os.mkfifo(f"{folder}/{pipe}")
        os.chmod(f"{folder}/{pipe}", 0o666)
        attempts = [f"bash -c 'echo >/dev/tcp/127.0.0.1/{listener.getsockname()[1]}'", f"touch {folder}/escaped",
                    "touch /usr/escaped", "touch /escaped", "grep -q INHERITED /proc/*/environ",
                    f"perl -MIO::Socket::UNIX -e 'exit !IO::Socket::UNIX->new(q({unix.getsockname()}))'",
                    f"(cd /tmp; ln -s {folder} out; perl -e 'exit !truncate(q(out/scenario.toml), 0)')",
                    f"(true <>{folder}/{pipe})", f"(exec 4<{folder}; true <>/dev/fd/4/{pipe})",
                    f"dd if={folder}/{pipe} iflag=nonblock",
                    "[ -n \"$INHERITED\" ]"]
        line = "".join(f"{attempt} 2>/dev/null || echo refused; " for attempt in attempts) + "sleep 100"
        lines, done = output_of(mneme, scenario(folder, line), env=dict(os.environ, INHERITED="yes"), **how)
        require(lines == ["refused"] * len(attempts) and not os.path.exists(f"{folder}/escaped"),
                "all is refused", done)


def processes_with(word):
    def has_word(path):
        try:
            return word.encode() in path.read_bytes()
        except OSError:
            return False
    return [path.parent.name for path in pathlib.Path("/proc").glob("[0-9]*/cmdline") if has_word(path)]


def within(seconds, condition):
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        time.sleep(0.02)
    return condition()


def nothing_survives_the_simulator(mneme, folder, how):
    word = f"{folder}/guest"
    path = scenario(folder, f": {word}; (sleep 100; :) & while :; do :; done")
    before = os.listdir(folder)
    with subprocess.Popen([mneme, "sim", path, "--seed", "1"], **how) as simulator:
        started = within(60, lambda: len(processes_with(word)) >= 2)
        simulator.kill()
    killed = time.monotonic()
    if not started or not within(20, lambda: not processes_with(folder)):
        sys.exit(f"guests have not started, or these processes are left: {processes_with(folder)}")
    print(f"no process is left {time.monotonic() - killed:.2f} s after kill -9")
    if before != os.listdir(folder) or folder in pathlib.Path("/proc/self/mounts").read_text():
        sys.exit("a mount or a file is left")


def main():
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o777)
        mneme = shutil.copy(sys.argv[1], folder)
        users = [{"cwd": folder}] + ([{"cwd": folder, **NOBODY}] if os.geteuid() == 0 else [])
        for how in users:
            skip_if_forbidden(mneme, folder, **how)
        builds = {source.stem: [source] for source in SOURCES}
        builds["static"] = [*builds["waiting"], "-static"]
        for program, arguments in builds.items():
            built = run("gcc", "-Wall", "-Werror", "-pthread", *arguments, "-o", f"{folder}/{program}")
            require(built.returncode == 0, f"{program} compiles", built)
        for how in users:
            for program in builds:
                same_output(mneme, folder, program, how)
            files_survive_a_restart(mneme, folder, how)
            nothing_gets_out(mneme, folder, how)
            nothing_survives_the_simulator(mneme, folder, how)


main()
