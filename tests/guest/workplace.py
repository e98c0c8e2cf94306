#!/usr/bin/env python3
"""The machine of `mneme test`: the user's files with private writes, terminals, the loopback, and faults of the disk.

usage: workplace.py MNEME [TEST...]
"""
import os
import pathlib
import shutil
import socket
import subprocess
import sys

from common import INCONCLUSIVE, PASSED, USAGE, VIOLATED, expect_of, require, run, run_tests, write

PROBES = pathlib.Path(__file__).resolve().with_name("workplace_probes.py")
ORDINARY, SHARED_GROUP = 61234, 61235  # ids that have no name


def variables(folder):
    return {"XDG_STATE_HOME": f"{folder}/state"}


def expect(mneme, folder, code, words, *command, flags=("--seed", "1", "--verify"), cwd=None):
    return expect_of(mneme, cwd or folder, code, words, "test", "-j", "1", *flags, "--", *command, **variables(folder))


def snapshot(folder):
    paths = (path for path in folder.rglob("*") if "state" not in path.parts)
    return {one: (one.stat().st_mtime_ns, one.stat().st_mode, one.is_file() and one.read_bytes()) for one in paths}


def make_project(folder):
    write(folder / "repository/above", "above\n")
    for name in ("appended", "removed", "renamed", "tree/inner/file"):
        write(folder / "repository/project" / name, "old\n")
    write(folder / "home/.cache/tool/entry", "cached\n")
    return folder / "repository/project"


def changes(folder):
    """A script that fails if an earlier seed has left anything."""
    return f"""set -ex
        [ $(cat ../above) = above -a $(cat {folder}/home/.cache/tool/entry) = cached ]
        echo new >>appended; [ "$(cat appended | xargs)" = "old new" ]
        rm removed; mv renamed moved; chmod 600 moved; rm -r tree; mkdir tree; [ -z "$(ls tree)" ]
        for place in . .. {folder}/home/.cache/tool /tmp /var/tmp /dev/shm; do mkdir $place/{folder.name}.new; done
        """


def require_untouched(folder, before, done):
    leaked = [place for place in ("/tmp", "/var/tmp", "/dev/shm") if os.path.exists(f"{place}/{folder.name}.new")]
    require(snapshot(folder) == before and not leaked, "the host's files are as they were", done)


def writes_are_private(mneme, folder):
    project = make_project(folder)
    before = snapshot(folder)
    line = changes(folder) + f"[ \"$(id -u) $(id -un)\" = '{os.getuid()} {run('id', '-un').stdout.strip()}' ]"
    done = expect(mneme, folder, PASSED, ["2 passed"], "sh", "-c", line, flags=("--seeds", "1..2"), cwd=project)
    require_untouched(folder, before, done)
    expect(mneme, folder, PASSED, [], "test", "-f", f".{folder}/repository/above", flags=("--seed", "1"), cwd="/")


def ordinary_user_keeps_rights(mneme, folder):
    if os.getuid() != 0:
        return None  # the other tests have run as such a user
    project = make_project(folder)
    (folder / "state").mkdir()
    for path in (folder / "state", *(folder / "home").rglob("*"), folder / "home", folder / "repository"):
        os.chown(path, ORDINARY, ORDINARY)
    for path in (project, *project.rglob("*")):  # a project of a team, which no overlay can copy
        os.chown(path, 0, SHARED_GROUP)
        path.chmod(0o2775 if path.is_dir() else 0o664)
    folder.chmod(0o755)  # belongs to root, as /home does
    program = shutil.copy(mneme, folder / "state")
    before = snapshot(folder)
    line = changes(folder) + f"[ $(id -u) = {ORDINARY} ]; for place in / /usr /etc {folder}; do [ ! -w $place ]; done"
    done = run(program, "test", "-j", "1", "--seeds", "1..2", "--", "sh", "-c", line, cwd=project, user=ORDINARY,
               group=ORDINARY, extra_groups=[SHARED_GROUP],
               env={"PATH": "/usr/bin:/bin", "HOME": f"{folder}/home"} | variables(folder))
    require(done.returncode == PASSED, "an ordinary user writes where the host allows it, and only there", done)
    require_untouched(folder, before, done)
    line = f"echo new >>appended; [ $(stat -c %g appended) = {SHARED_GROUP} ]"  # root knows all owners
    return expect(mneme, folder, PASSED, [], "sh", "-ec", line, flags=("--seed", "1"), cwd=project)


def folder_may_have_mounts(mneme, folder):
    """As in a container, or in a home with a network drive."""
    write(folder / "work,a:b/file", "old\n")
    (folder / "work,a:b/mounted here").mkdir()
    inner = "echo new >>file; echo new >>'mounted here/file'; [ $(cat file */file | wc -l) = 4 ]"
    outer = (f"mount -t tmpfs none m*; echo old >'mounted here/file'; {mneme} test -j 1 --seeds 1..2 -- sh -ec \"$0\"; "
             "cat file */file")
    done = run("unshare", "-rm", "sh", "-ec", outer, inner, cwd=folder / "work,a:b", env=os.environ | variables(folder))
    require(done.returncode == PASSED and done.stdout.endswith("\nold\nold\n"), "both files have private writes", done)


def times_and_numbers_repeat(mneme, folder):
    project = folder / "project"
    write(project / "Makefile", "built: source\n\tcp source built\n")
    write(project / "source", "text\n")
    run("make", cwd=project)
    shown = run("stat", "-c", "%i %y %z", "source", cwd=project).stdout.strip()
    line = f"""[ "$(stat -c '%i %y %z' source)" = '{shown}' ]
        make -q; touch source; make -q && exit 2; sleep 0.01; make; make -q
        mkdir new; ln source new/link; [ "$(stat -c '%i %y' source)" = "$(stat -c '%i %y' new/link)" ]
        mv built new; ls -lia --full-time . new; stat . / /tmp source; exit 7"""
    expect(mneme, folder, VIOLATED, ["exit code 7"], "sh", "-ec", line, cwd=project)
    # The case and a new file in /tmp change nothing that the test sees.
    write(folder / "later", "")
    expect_of(mneme, project, VIOLATED, ["exit code 7"], "replay", "cases/test-sh-1.case", **variables(folder))
    hashes = [expect(mneme, folder, PASSED, [], "ls", "-la", "--full-time", cwd=project).stdout.split("hash")[1]]
    shutil.rmtree(project / "cases")
    hashes += [expect(mneme, folder, PASSED, [], "ls", "-la", "--full-time", cwd=project).stdout.split("hash")[1]]
    assert hashes[0] == hashes[1], hashes
    write(project / "cases/input", "of the user\n")
    expect(mneme, folder, PASSED, [], "test", "-f", "cases/input", cwd=project)


def probe(mneme, folder, code, words, *names, flags=("--seeds", "1..2", "--verify")):
    return expect(mneme, folder, code, words, sys.executable, "-BS", str(PROBES), *names, flags=flags)


def host_is_out_of_reach(mneme, folder):
    os.mkfifo(folder / "pipe")
    reader = os.open(folder / "pipe", os.O_RDONLY | os.O_NONBLOCK)
    with socket.socket(socket.AF_UNIX) as named, socket.create_server(("127.0.0.1", 0)) as listener:
        named.bind(f"{folder}/socket")
        named.listen()
        write(folder / "port", str(listener.getsockname()[1]))
        probe(mneme, folder, PASSED, [], "nothing_answers", flags=("--seed", "1"))
    assert os.read(reader, 10) == b""
    os.close(reader)


def calls_behave_as_on_linux(mneme, folder):
    names = ["files", "terminals", "job_control", "loopback", "exec_in_thread", "stops", "pidfds"]
    done = run(sys.executable, "-BS", PROBES, *names, cwd=folder, stdin=subprocess.DEVNULL)
    require(done.returncode == 0, "the probes hold on Linux", done)
    probe(mneme, folder, PASSED, [], *names)


def renames_cross_overlays(mneme, folder):
    write(folder / "old/inner/file", "text\n", 0o640)
    far = "/var/tmp" if os.stat("/var/tmp").st_dev == folder.stat().st_dev else folder
    command = ["env", f"FAR={far}", sys.executable, "-BS", str(PROBES), "renames"]
    expect(mneme, folder, PASSED, [], *command)
    done = run(*command, cwd=folder)
    require(done.returncode == 0, "the probe holds on Linux, with the files as they were", done)


def command_is_as_in_ci(mneme, folder):
    line = "[ ! -t 1 -a ! -t 2 -a -z \"$(cat)\" ]; echo >/dev/full && exit 2; setsid sleep 1000 &"
    expect(mneme, folder, PASSED, [], "sh", "-ec", line)


def faults_of_disk_reach_files(mneme, folder):
    line = "for i in 1 2 3 4 5 6; do sleep 0.2; dd if=/dev/zero of=file$i count=1 conv=fsync; done"
    for fault, words in (("failed_syncs=2", "Input/output error"), ("full_disks=2", "No space left")):
        expect(mneme, folder, VIOLATED, [words], "sh", "-ec", line, flags=("--seeds", "1..3", "--set", fault))
    expect(mneme, folder, INCONCLUSIVE, ["has met a fault"], "true", flags=("--seed", "1", "--set", "full_disks=1"))
    for fault in ("power_losses", "rots"):
        expect(mneme, folder, USAGE, [f"{fault} cannot strike"], "true", flags=("--set", f"{fault}=1"))


def case_of_another_command_stays(mneme, folder):
    cases = {"exit 3": "cases/test-sh-1.case", "exit 4": "cases/test-sh_2-1.case", "exit 5": "cases/test-sh_3-1.case"}
    for line, case in [*cases.items()] * 2:  # A command replaces its own case.
        expect(mneme, folder, VIOLATED, [f"replay {case}"], "sh", "-c", line, flags=("--seed", "1"))
    for line, case in cases.items():
        expect_of(mneme, folder, VIOLATED, [line.replace("exit", "exit code")], "replay", case, **variables(folder))
    expect_of(mneme, folder, VIOLATED, ["test-sh_2-1-small.case"], "shrink", cases["exit 4"], **variables(folder))


run_tests(writes_are_private, ordinary_user_keeps_rights, folder_may_have_mounts, times_and_numbers_repeat,
          host_is_out_of_reach, calls_behave_as_on_linux, renames_cross_overlays, command_is_as_in_ci,
          faults_of_disk_reach_files, case_of_another_command_stays)
