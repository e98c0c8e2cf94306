#!/usr/bin/env python3
"""Tests what the files of guests keep after restarts and power losses, and how `explain` lists the losses.

usage: disks.py MNEME
"""
import json
import pathlib
import re
import sys
import tempfile

from common import PASSED, VIOLATED, output_of, require, run, scenario, skip_if_forbidden

HERE = pathlib.Path(__file__).resolve().parent
MNEME = pathlib.Path(sys.argv[1]).resolve()
SHOW_F = r"tr -d '\0' <f"
# One power loss. Like the cases of release 764077c, this one has no option file_system unless a test adds it.
CASE = """format = 2
system = "guest"
scenario = "{scenario}"
seed = {seed}
[options]
duration = 60000
{option}
[plan]
faults = ["{second}s power_losses id=1 on=m1 for=0.1s"]
# end of the case
"""
# The first start, what the second one prints, the second of the power loss, and all that ext4 may leave.
ON_EXT4 = [
    ("echo new >f", "cat f", 20, {"", "new"}),
    ("echo new >f", "cat f", 45, {"new"}),
    ("mkdir d; echo new >d/f; sync -d d/f", "cat d/f", 2, {"new"}),
    ("echo old >f; sync; echo new >t; mv t f", "cat f", 2, {"old", "new"}),
    ("echo old >f; sync; echo new >f; sync .", "cat f", 2, {"new"}),
    ("echo old >f; sync; echo new >f", "cat f", 6, {"new"}),
    ("echo old >f; sync; exec 4>f; echo new >&4; sync .", "cat f", 2, {"", "new"}),
    ("echo >f; sync; chmod 600 f", "stat -c %a f", 2, {"644", "600"}),
    ("{folder}/disk mmap", SHOW_F, 45, {"newnew"}),
]


def twice(folder, first, second, more=""):
    """A scenario whose machine runs `first` at its first start, and `second` afterwards."""
    line = f"if [ -e again ]; then {second}; else touch again; sync; {first}; fi; exec sleep 999"
    return scenario(folder, line, more, "power_losses = 0")


def write_case(path, seed, second, file_system):
    case = pathlib.Path(path).with_suffix(".case")
    option = f'file_system = "{file_system}"' if file_system else ""
    case.write_text(CASE.format(scenario=path, seed=seed, second=second, option=option))
    return case


def require_states(path, second, file_system, expected):
    seen = set()
    for seed in range(1, 200):
        done = run(MNEME, "replay", write_case(path, seed, second, file_system), "-v")
        require(done.returncode == PASSED and "loses power" in done.stdout, "the machine loses power", done)
        seen.add(" ".join(re.findall(r" m1 +output +(.*)", done.stdout)))
        if seed >= 8 and seen >= expected:
            break
    require(seen == expected, f"{file_system} leaves {expected}, not {seen}:\n{pathlib.Path(path).read_text()}", done)


def power_losses_leave_the_right_states(folder):
    for first, show, second, expected in ON_EXT4:
        require_states(twice(folder, first.format(folder=folder), show), second, "ext4", expected)
    require_states(twice(folder, "echo old >f; sync; echo new 1<>f", "cat f"), 45, None, {"old", "new"})
    for how in ("O_DSYNC", "RWF_DSYNC", "msync"):
        for file_system in ("ext4", "posix"):
            require_states(twice(folder, f"{folder}/disk {how}", SHOW_F), 2, file_system, {"oldnew", "newnew"})


def a_lost_folder_is_explained(folder):
    line = ("[ -e synced/ready ] && [ ! -e 'd<b>/f' ] && exit 1; mkdir -p synced; sync .; mkdir -p 'd<b>'; "
            "touch 'd<b>/f'; sync 'd<b>/f' 'd<b>'; touch synced/ready; sync synced; exec sleep 999")
    path = pathlib.Path(scenario(folder, line, 'restart = "never"', "power_losses = 1"))
    done = run(MNEME, "sim", path, "--seeds", "1..20", cwd=folder)
    require(done.returncode == PASSED, "guests have ext4, which keeps the folder", done)
    path.write_text('file_system = "posix"\n' + path.read_text())
    done = run(MNEME, "sim", path, "--seeds", "1..20", "--json", cwd=folder)
    require(done.returncode == VIOLATED, "POSIX does not keep the folder", done)
    case = json.loads(done.stdout)["failures"][0]["case"]
    done = run(MNEME, "explain", case, "--html", "page.html", cwd=folder)
    sentence = "the folder d<b>, with 1 file; fsync of the data folder would have saved it; ext4 would have kept it"
    require(sentence in " ".join(done.stdout.split()), "explain names the folder and the sync", done)
    data = re.search('id="run">(.*?)</script>', pathlib.Path(folder, "page.html").read_text())[1]
    loss = json.loads(data)["power_losses"][0]["lost"][0]
    require(loss["path"] == "d<b>" and loss["ext4_keeps"], "the page has the loss", done)


def output_after_restart(folder, first, second):
    return output_of(MNEME, twice(folder, first + "; exit", second, 'restart = "always"'))


def any_tree_survives_a_restart(folder):
    show = r"find . -printf '%p %M %n %s %l %T@\n' -type f -readable -exec cksum {} + 2>&1 | sort; echo end"
    lines, done = output_after_restart(folder, f"{folder}/sequences guest 1 40 100 0 >/dev/null; {show}", show)
    half = len(lines) // 2
    require(half > 200 and lines[:half] == lines[half:], "names, links, modes, times and contents are the same", done)


def times_follow_the_clock(folder):
    line = ("for d in /data /tmp; do cd $d; echo >a; sleep 2; echo >b; sleep 2; chmod 600 a; "
            "echo $(($(stat -c %Y b) - $(stat -c %Y a) >= 2)) $(($(stat -c '%Z - %Y' a) >= 4)) "
            "$(($(date +%s) - $(stat -c %Z a) <= 1)); done")
    lines, done = output_of(MNEME, scenario(folder, f"{folder}/disk answers; {line}; sleep 999"))
    require(lines == ["1 1 1"] * 2, "files have the answers of ext4, and the times of their machine", done)


def links_stay_in_the_sandbox(folder):
    with tempfile.TemporaryDirectory() as hidden:
        for place in (folder, hidden):  # mounted read-only, and not at all
            victim = pathlib.Path(place, "victim")
            victim.write_text("intact")
            before = victim.stat()
            attempts = ["(echo x >file)", "(echo x >dir/new)", "(echo x >up/new)", "chmod 0 file", "touch second",
                        "truncate -s 0 file", "unlink dir/victim", "mv again dir/new", "ln -L file hard"]
            tries = "; ".join(f"{attempt} 2>/dev/null && echo '{attempt}'" for attempt in attempts) + "; echo refused"
            links = f"ln -s {victim} file; ln -P file second; ln -s {place} dir; ln -s ../../..{place} up"
            lines, done = output_after_restart(folder, f"{links}; {tries}", tries)
            unchanged = victim.stat().st_ctime_ns == before.st_ctime_ns and not victim.with_name("new").exists()
            require(lines == ["refused"] * 2 and unchanged, "no link leads out, before or after a restart", done)


def main(folder):
    skip_if_forbidden(MNEME, folder)
    generator = HERE / "sequences"
    builds = {"disk": [HERE / "tools/disk.c"],
              "sequences": ["-D_GNU_SOURCE", generator / "main.c", generator / "families/files.c"]}
    for name, arguments in builds.items():
        built = run("gcc", f"-I{HERE}/../..", "-Wall", "-Werror", *arguments, "-o", f"{folder}/{name}")
        require(built.returncode == 0, f"{name} compiles", built)
    any_tree_survives_a_restart(folder)
    times_follow_the_clock(folder)
    links_stay_in_the_sandbox(folder)
    power_losses_leave_the_right_states(folder)
    a_lost_folder_is_explained(folder)


with tempfile.TemporaryDirectory() as temporary:
    main(temporary)
