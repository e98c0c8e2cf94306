#!/usr/bin/env python3
"""Tests that the program still has all that the manual of the last release shows.

usage: interface.py MNEME                     compares the program and this source tree with the list COMMIT.txt
       interface.py MNEME --list SOURCE       prints the list for the program and the source tree of a release

What is removed on purpose leaves the list, and gets a step in CHANGELOG.md. A line of the list is one of:

    command cluster split                     flag cluster split --at         variable cluster split MNEME_NODE
    argument cluster split 1                  value node --io uring           key node max-clients
    scenario storm                            option cluster heartbeat 5ms..10000ms
    json sim failures[].seed number           header mneme/sim/run/system.h
"""
import collections
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from typing import Any, Iterator

from nodes import FLAGS, harness

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "script"))

import helps  # noqa: E402

MNEME = os.path.abspath(sys.argv[1])
# The cluster cannot recover in time, so this seed fails in every build.
FAILING = ["--set", "latency=1500ms", "--set", "heal_timeout=1s", "--set", "duration=2s"]
# Whether these fields are null depends on the run.
OPTIONAL = {"decided", "neighbour"}
# Whether these lists are empty depends on the run.
MAY_BE_EMPTY = {"plan", "wrong", "warnings", "sick", "probability", "dropped"}
FAULT = 'faults = ["0.3s power_losses on=n1 for=0.2s"]'


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([MNEME, *arguments], capture_output=True, text=True, timeout=200)


def takes_key(command: list[str], key: str) -> bool:
    """Both lines of the file are wrong, so the command does not run. Its error shows whether it knows the key."""
    pathlib.Path("config.toml").write_text(f"{key} = {{}}\nzzz = 1\n", encoding="utf-8")
    error = run(*command, "--config", "config.toml").stderr
    return "config.toml" in error and f"unknown key '{key}'" not in error


def commands(page: helps.Help) -> Iterator[str]:
    """Yields the lines for a command and its sub-commands, from --help."""
    command = page.name.split()[1:]
    name = " ".join(command) or "mneme"
    flags = [option for option in page.options if option.names.startswith("-")]
    yield f"command {name}"
    yield from (f"argument {name} {number + 1}" for number in range(len(page.options) - len(flags)))
    yield from (f"variable {name} {option.variable}" for option in page.options if option.variable)
    yield from (f"flag {name} {flag}" for flag in ("-h", "--help") if "Usage: " in run(*command, flag).stdout)
    has_config = any(option.names == "--config" for option in flags)
    for option in flags:
        yield from (f"flag {name} {flag}" for flag in option.names.split(", "))
        longest = option.names.split(", ")[-1]
        yield from (f"value {name} {longest} {value}" for value in re.findall("`(.*?)`", option.value))
        key = longest.lstrip("-")
        if has_config and key != "config" and takes_key(command, key):
            yield f"key {name} {key}"
    for below in page.subcommands:
        yield from commands(below)


def scenarios() -> Iterator[str]:
    yield from (f"scenario {line.split()[0]}" for line in run("scenarios").stdout.splitlines())


def options() -> Iterator[str]:
    """Yields the options of the store, each with all values that it takes."""
    listed = re.split(r"\nOptions of (?!kv:)", run("scenarios", "--options").stdout)[0]
    for section, lines in re.findall(r"^\[(\w+)\].*\n((?:\w.*\n)+)", listed, re.MULTILINE):
        for name in (line.split()[0] for line in lines.splitlines()):
            allowed = run("sim", "--set", f"{name}=?").stderr.strip()
            if numbers := re.search(r"from (\d+) to (\d+)(?:, in (\w+))?", allowed):
                low, high, unit = numbers.groups("")
                yield f"option {section} {name} {low}{unit}..{high}{unit}"
            else:
                values = re.findall(r"(\w+)(?= or |$)", allowed)
                yield from (f"option {section} {name} {value}" for value in values)


def takes_options(section: str, lines: list[str]) -> bool:
    """Tries the values of these lines in one scenario. The first wrong key ends the command, at the latest `zzz`."""
    keys = "".join(f'{name} = "{value}"\n' for _, _, name, value in map(str.split, lines))
    pathlib.Path("scenario.toml").write_text(f"[{section}]\n{keys}zzz = 1\n", encoding="utf-8")
    return f"scenario.toml:{len(lines) + 2}: unknown option 'zzz'" in run("sim", "scenario.toml").stderr


def taken_options(released: list[str]) -> Iterator[str]:
    """Yields the released options that the program takes. A batch has one section, and one value of each option."""
    batches: dict[tuple[str, int], list[str]] = collections.defaultdict(list)
    values_seen: collections.Counter[str] = collections.Counter()
    for line in released:
        if line.startswith("option "):
            _, section, name, _ = line.split()
            values_seen[name] += 1
            batches[section, values_seen[name]].append(line)
    for (section, _), lines in batches.items():
        yield from lines if takes_options(section, lines) else (one for one in lines if takes_options(section, [one]))


def fields(value: Any, path: str) -> Iterator[str]:
    kinds = {bool: "boolean", int: "number", float: "number", str: "text", list: "list", dict: "object"}
    if path in OPTIONAL or value is None:
        yield f"{path} any"
        return
    if path:
        yield f"{path} {kinds[type(value)]}"
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from fields(inner, f"{path}.{key}" if path else key)
    elif isinstance(value, list) and path not in MAY_BE_EMPTY:
        for inner in value:
            yield from fields(inner, f"{path}[]")


def json_of(name: str, *arguments: str) -> Iterator[str]:
    """Yields nothing if the program lacks the command."""
    text = run(*arguments, "--json").stdout
    if text:
        yield from (f"json {name} {field}" for field in fields(json.loads(text), ""))


def json_of_simulator() -> Iterator[str]:
    yield from json_of("sim", "sim", "--seed", "7", *FAILING, "--out", "corpus")
    case = str(next(pathlib.Path("corpus").iterdir()))
    yield from json_of("sim", "sim", "--seed", "7", *FAILING, "--corpus", "corpus")
    os.mkdir("results")
    pathlib.Path("results/0.json").write_text(run("sim", "--seed", "7", *FAILING, "--json").stdout, encoding="utf-8")
    yield from json_of("sim --merge", "sim", "--merge", "results")
    yield from json_of("corpus run", "corpus", "run")
    yield from json_of("shrink", "shrink", case, "--out", "small")
    for small in pathlib.Path().glob("small/*.case"):
        # The failure needs no fault, but only a run with one has steps to tell. Its links must stay slow.
        text = small.read_text(encoding="utf-8").partition("[plan]")[0].replace("timed = 1\n", "")
        text = text.replace("[options]", "[options]\ntimed = 1")
        small.write_text(f"{text}[plan]\n{FAULT}\n# end of the case\n", encoding="utf-8")
        yield from json_of("explain", "explain", str(small), "--html", "page.html")
    for history in ("kinds", "violated"):
        yield from json_of("check", "check", f"{HERE.parent}/golden/released/3ccb7c5/{history}.jsonl")


def json_of_nodes() -> Iterator[str]:
    # The ports are free ones, so this test need not wait for the fixed addresses of data.py.
    nodes = harness.Cluster(MNEME, os.getcwd(), shards=2, flags=FLAGS, listen=True).start(version=1, seconds=40)
    first = nodes.nodes[0]
    node = ["--node", first.address]

    def cluster(*arguments: str) -> str:
        done = run("cluster", *arguments, *node)
        harness.require(done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}")
        return done.stdout

    # The shard map takes no changes in the first moments of its leader. A term shows that it has taken a report.
    cluster("init")
    harness.wait_until(lambda: all(shard["term"] for shard in json.loads(cluster("status", "--json"))["shards"]),
                       30, "all shards have reported their leaders", 0.2)
    # A transfer to the leader is refused, so one of the two succeeds.
    for command in ("init", "status", "split 2 --dry-run", "split 2", "transfer 2 1", "transfer 2 2", "copies 2",
                    "remove 3 --shard 2", "move 2 1 3 --dry-run", "move 2 1 3", "add 2 1", "rebalance --dry-run",
                    "drain 3 --dry-run", "remove 3 --dry-run"):
        yield from json_of(f"cluster {command.split()[0]}", "cluster", *command.split(), *node)
    yield from json_of("bench", "bench", "-h", first.ip, "-p", str(first.port), "--requests", "20", "--clients", "1")
    yield from json_of("backup", "backup", "saved", *node)
    yield from json_of("backup --list", "backup", "saved", "--list")
    yield from json_of("export", "export", "dump.rdb", *node)
    yield from json_of("import", "import", "dump.rdb", "--replace", *node)
    harness.require(first.connect().call("FLUSHALL") == b"OK", "FLUSHALL succeeds")
    yield from json_of("restore", "restore", "saved", *node)
    nodes.terminate()
    yield from json_of("cluster recover", "cluster", "recover", "n1", "n2", "n3", "--dry-run")


def headers(source: pathlib.Path) -> Iterator[str]:
    for script in source.glob("cmd/**/install_headers.cmake"):
        subprocess.run(["cmake", f"-DSOURCE={source}", f"-DCMAKE_INSTALL_PREFIX={os.getcwd()}/package", "-P", script],
                       check=True, capture_output=True)
    yield from (f"header {path.relative_to('package/include')}" for path in pathlib.Path("package").rglob("*.h"))


def all_but_options(source: pathlib.Path) -> set[str]:
    page = helps.read_help(pathlib.Path(MNEME), ["mneme"])
    return {*commands(page), *scenarios(), *json_of_simulator(), *json_of_nodes(), *headers(source)}


def shown_by_manual(lines: set[str], source: pathlib.Path) -> Iterator[str]:
    """Yields the lines that the manual in `source` shows. All of --help counts, and so do the public headers."""
    pages = [source / "README.md", *source.glob("docs/**/*.md")]
    manual = "".join(page.read_text(encoding="utf-8") for page in pages)
    words = set(re.findall(r"\w+", manual))
    public = (source / "cmd/cmake/headers.cmake").read_text(encoding="utf-8").partition("set(mneme_public_headers")[2]
    for line in lines:
        kind, *rest = line.split()
        if kind == "header":
            is_shown = rest[0].removeprefix("mneme/") in public.partition(")")[0].split() or rest[0] in manual
        elif kind == "json":
            is_shown = re.findall(r"\w+", rest[-2])[-1] in words
        else:
            is_shown = kind != "option" or rest[1] in words
        if is_shown:
            yield line


def compare() -> int:
    (path,) = HERE.glob("*.txt")
    released = path.read_text(encoding="utf-8").splitlines()
    assert released, "the list is not empty"
    present = {*all_but_options(HERE.parents[1]), *taken_options(released)}
    present |= {line.rsplit(" ", 1)[0] + " any" for line in present if line.startswith("json ")}
    gone = [f"release {path.stem} has this, and it is gone: {line}" for line in released if line not in present]
    print("\n".join(gone) or f"all {len(released)} released items exist")
    return 1 if gone else 0


def main() -> int:
    source = pathlib.Path(sys.argv[3]).resolve() if sys.argv[2:3] == ["--list"] else None
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        if not source:
            return compare()
        print("\n".join(sorted(shown_by_manual({*all_but_options(source), *options()}, source))))
    return 0


sys.exit(main())
