#!/usr/bin/env python3
"""Tests the sockets of guests where sequences/ cannot: calls that block, interfaces, and several machines.

usage: network.py MNEME
"""
import os
import pathlib
import shutil
import sys
import tempfile

from common import PASSED, output_of, require, run, scenario, skip_if_forbidden

SENT = list(range(1000))


def one_machine_is_like_linux(mneme, folder):
    line = f"python3 {folder}/one_machine.py"
    done = run("unshare", "-rn", "sh", "-c", f"ip link set lo up && ip address add 10.0.0.1 dev lo && {line}", input="")
    require(done.stdout == "all hold\n", "Linux has the expected answers", done)
    lines, done = output_of(mneme, scenario(folder, f"{line}; sleep 1000"))
    require(lines == ["all hold"], "a guest has the expected answers", done)


def interfaces_are_listed(mneme, folder):
    done = run("gcc", "-Wall", "-Werror", f"{folder}/interfaces.c", "-o", f"{folder}/interfaces")
    require(done.returncode == 0, "interfaces.c compiles", done)
    lines, done = output_of(mneme, scenario(folder, f"{folder}/interfaces; ip route | cut -d' ' -f1-3; sleep 1000"))
    expected = ["1 lo 127.0.0.1/255.0.0.0", "2 eth0 10.0.0.1/255.255.255.0", "1 lo ::1/" + ":".join(["ffff"] * 8),
                "2 eth0 fd00::1/ffff:ffff:ffff:ffff::", "127.0.0.1", "10.0.0.1",
                "default dev eth0", "10.0.0.0/24 dev eth0"]
    require(lines == expected, f"a guest lists {expected}", done)


def garbage_is_refused(mneme, folder):
    lines, done = output_of(mneme, scenario(folder, f"python3 {folder}/garbage.py; sleep 1000"))
    require(lines == ["lo eth0"] and done.returncode == PASSED, "sockets still work after malformed arguments", done)


def two_machines(folder, scene, faults="", **udp):
    rates = "".join(f"udp_{name} = {udp.get(name, 0)}\n" for name in ("loss", "duplication", "reordering"))
    return scenario(folder, f"python3 {folder}/two_machines.py {scene} {{n}}", f"count = 2\n[network]\n{rates}", faults)


def peers_see_true_addresses(mneme, folder):
    lines, done = output_of(mneme, two_machines(folder, "addresses"))
    expected = ["::ffff:10.0.0.2 5004 to ::ffff:10.0.0.1", "fd00::2 5006 to fd00::1", "ECONNREFUSED",
                "10.0.0.2 5053 to m1", "10.0.0.2 5053 to 239.1.2.3", "10.0.0.2 5053 to 10.0.0.255", "ECONNREFUSED"]
    require(lines == expected, f"the machines print {expected}", done)


def datagrams_meet_faults(mneme, folder):
    def check(what, holds, **faults):
        lines, done = output_of(mneme, two_machines(folder, "numbers", **faults))
        require(holds([int(line) for line in lines]), what, done)

    check("without faults, all arrive in order", lambda got: got == SENT)
    check("a tenth is lost", lambda got: 850 < len(got) < 950 and got == sorted(set(got)), loss=100_000)
    check("a tenth arrives twice", lambda got: 1050 < len(got) < 1150 and set(got) == set(SENT), duplication=100_000)
    check("some are overtaken", lambda got: got != SENT and sorted(got) == SENT, reordering=100_000)
    check("partitions lose some", lambda got: 0 < len(got) < 1000, faults="partitions = 6")
    path = two_machines(folder, "numbers", "partitions = 2", loss=50_000, duplication=50_000, reordering=50_000)
    done = run(mneme, "sim", path, "--seeds", "1..2", "--verify", "--jobs", "1", cwd=folder)
    require(done.returncode == PASSED, "runs with all these faults repeat", done)


def main():
    mneme = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as folder:
        skip_if_forbidden(mneme, folder)
        shutil.copytree(pathlib.Path(__file__).with_suffix(""), folder, dirs_exist_ok=True)
        for test in (one_machine_is_like_linux, interfaces_are_listed, garbage_is_refused, peers_see_true_addresses,
                     datagrams_meet_faults):
            test(mneme, folder)


main()
