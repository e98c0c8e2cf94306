#!/usr/bin/env python3
"""Draws Compose files, and compares the variables and arguments that programs get with `docker-compose config`.

usage: compose_peer.py MNEME [SEEDS]     skipped without docker-compose on PATH, or from `.ci/nightly peers`
"""
import json
import pathlib
import random
import shutil
import sys

from common import SKIPPED, require, run, run_tests, write
from containers import printed, save

PEER = shutil.which("docker-compose") or shutil.which(
    "docker-compose", path=pathlib.Path(__file__).resolve().parents[2] / "build/peers/docker-compose/bin")
SEEDS = int(sys.argv.pop()) if len(sys.argv) > 2 else 30
NAMES = [f"V{number}" for number in range(40)]
SCALARS = "1.10 010 089 0x1F 0o17 1e3 1_000 +5 -3 .5 3.0 0 0.00001 1234567.0 True FALSE yes Null ~ 1.2.3 12ab".split()
WORDS = ["a", "b c", "'d  e'", '"f \\" \\$$ \\n"', "g\\ h", "''", "'\\n'", "\\t", "$$(i j)", "`k l`",
         "#m", "${V1:+n}", " "]
SHOW = '{ env -0; printf "%s\\0" ARGUMENTS "$@"; } | xxd -p'


def value_of(chance, more=(), depth=0):
    def piece():
        name = chance.choice(NAMES)
        if depth < 2 and chance.random() < 0.25:
            return "${" + name + chance.choice([":-", "-", ":+", "+"]) + value_of(chance, depth=depth + 1) + "}"
        return chance.choice(["a", "b c", "x=y", ":", "$$", f"${name}", f"${{{name}}}", "{k:1}", "é", *more])
    return "".join(piece() for _ in range(chance.randrange(4)))


def env_file_of(chance, lines):
    def line():
        bare = value_of(chance, ["#", " # why", "\t#", "\\n", "x'"])
        quoted = value_of(chance, ["\\n", "\\r", "\\$", "\\\\", "\\q", "\\0101", "\\'", '\\"', " # ", "\n"])
        value = chance.choice([bare, f"'{quoted}'", f'"{quoted}"', f'"{quoted}" # why'])
        name = chance.choice(["", "", "export ", "  "]) + chance.choice(NAMES)
        return chance.choice([name, "# comment", "", *(name + sign + value for sign in ("=", "=", "=", " = ", ": "))])
    return "".join(line() + "\n" for _ in range(lines))


def service_of(chance, folder, name):
    write(folder / f"{name}.env", env_file_of(chance, 20))
    write(folder / f"{name}.raw", "".join(f"{chance.choice(NAMES)}='{value_of(chance)}' # \n" for _ in range(2)))
    names = chance.sample(NAMES, 5)
    as_map = ", ".join(f"{one}: {chance.choice([json.dumps(value_of(chance)), chance.choice(SCALARS)])}"
                       for one in names)
    as_list = [chance.choice([one, f"{one}={value_of(chance)}"]) for one in names]
    command = chance.choice(["", " "]).join(chance.choices(WORDS, k=4)) + chance.choice(["", "", " && o", " 2>p"])
    return {"environment": chance.choice([f"{{{as_map}}}", json.dumps(as_list)]), "command": json.dumps(command),
            "env_file": chance.choice([f"{name}.env", f"[{name}.env, {{path: {name}.raw, format: raw}}]"])}


def compose_file_of(chance, folder, file, tags):
    lines = ["services:"]
    for service in "abc":
        lines += [f"  {service}:", "    image: box"]
        lines += [f"    {key}: {chance.choice(tags)} {value}"
                  for key, value in service_of(chance, folder, file + service).items() if chance.random() < 0.8]
    return "\n".join(lines) + "\n"


def programs_get_what_compose_gives_them(mneme, folder):
    save(folder, Entrypoint=["sh", "-c", SHOW, "sh"])
    for seed in range(SEEDS):
        chance = random.Random(seed)
        write(folder / ".env", env_file_of(chance, 10))
        write(folder / "more.yaml", compose_file_of(chance, folder, "more", ["", "", "", "!reset", "!override"]))
        lines, _ = printed(mneme, folder, compose_file_of(chance, folder, "first", [""]) +
                           "x-mneme: {duration: 1s, faults: , overrides: [more.yaml]}")
        done = run(PEER, "-p", "p", "-f", "compose.yaml", "-f", "more.yaml", "config", "--format", "json", cwd=folder)
        require(done.returncode == 0, f"Compose reads the files of seed {seed}", done)
        for name, service in json.loads(done.stdout.replace("$$", "$"))["services"].items():
            variables, arguments = bytes.fromhex("".join(lines[name])).decode().split("ARGUMENTS\0")
            ours = {one for one in variables.split("\0") if one.startswith("V")}
            theirs = {f"{key}={value}" for key, value in service.get("environment", {}).items() if value is not None}
            assert ours == theirs, f"seed {seed}, service {name}: {ours - theirs} instead of {theirs - ours}"
            assert arguments.split("\0")[:-1] == (service["command"] or []), (seed, arguments, service["command"])


if not PEER:
    sys.exit(SKIPPED)
run_tests(programs_get_what_compose_gives_them)
