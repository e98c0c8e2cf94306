#!/usr/bin/env python3
"""Runs the commands of README.md and the tutorials as they are printed.

usage: commands.py MNEME [PAGE...]

All blocks of a page that are fenced as `sh` run in one bash, line by line, in an empty folder where build/release/mneme
is MNEME and on the PATH. The pages name fixed ports, so the test runs in a network namespace of its own.

  - Each line must end with exit code 0.
  - A line with the comment `# prints: TEXT` must print TEXT. With `# fails: TEXT`, its exit code must be 1.
  - A block of `output` shows lines that the last command before it must print, apart from numbers and spacing.
  - Blocks of `cpp`, `cmake`, `yaml` and `bash` are files in that folder, whose names are in their first lines.

  - A line that begins with `script/` would build or test the project, so it is not run; the script must exist.
    But `script/install` installs the library from MNEME's build folder, and `script/image` runs.
  - A page that this machine cannot run guests for is left out, unless MNEME_TEST_GUESTS is "required".
  - A loop counts as one line.
  - At its end, a page must have stopped all processes that it has started.
"""
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tests" / "real"))

import harness  # noqa: E402
from harness import require  # noqa: E402
from support import namespace, standalone  # noqa: E402

PAGES = ("README.md", "docs/store/OPERATING.md", "docs/store/IMPORT.md", "docs/store/BACKUP.md",
         "docs/simulator/YOUR-SYSTEM.md", "docs/simulator/COMPOSE.md")
PAGE_SECONDS = 280  # a busy machine needs several times what an idle one does
BLOCK = re.compile(r"^```sh\n(.*?)^```\n", re.MULTILINE | re.DOTALL)
FILE = re.compile(r"^```(?:cpp|cmake|yaml|bash)\n(?://|#) (\S+)\n(.*?)^```\n", re.MULTILINE | re.DOTALL)
OUTPUT = re.compile(r"^([^\n]*)\n```\n\n```output\n(.*?)^```\n", re.MULTILINE | re.DOTALL)  # with its command
NUMBER = re.compile(r"\b[0-9a-f]{16}\b|\d[\d,.]*(?: bytes| KiB)?")  # also a size, or the id of a cluster
MARK = "--- next command ---"


def commands_of(page, binary):
    text = (ROOT / page).read_text()
    require("build/release/mneme" not in BLOCK.sub("", text), f"{page} has a command outside of a block of sh")
    commands = []
    for line in "".join(BLOCK.findall(text)).splitlines():
        if line.startswith("script/install"):
            build = shlex.quote(os.path.dirname(binary))
            prefix = line.partition("#")[0].split()[-1]
            commands.append(f"cmake --install {build} --component harness --prefix {prefix}")
        elif line.startswith("script/image"):
            commands.append(f"{shlex.quote(str(ROOT))}/{line}")
        elif "# fails: " in line:
            commands.append("code=0; " + line.replace("# fails: ", "|| code=$?; [ $code = 1 ]  # prints: "))
        elif line.startswith("script/"):
            require(os.access(ROOT / line.split()[0], os.X_OK), f"{page} names no executable script: {line}")
            print(f"{page}: not run: {line.split()[0]}")
        elif line.startswith((" ", "done")):
            commands[-1] += "\n" + line
        else:
            commands.append(line)
    require(commands, f"{page} has no commands")
    return commands


def shape_of(text):
    return " ".join(NUMBER.sub("0", text).split())


def check_shown_output(page, results):
    """`results` yields each command of the page with its output, in order."""
    for last_line, shown in OUTPUT.findall((ROOT / page).read_text()):
        output = next(output for command, output in results if command.endswith(last_line))
        for line in shown.splitlines():
            require(shape_of(line) in shape_of(output), f"{page}: {last_line}\ndid not print: {line}\nbut:\n{output}")


def kill_group(group):
    """Kills the processes of the group. Returns whether there were any."""
    try:
        os.killpg(group, signal.SIGKILL)
        return True
    except ProcessLookupError:
        return False


def run_in_bash(commands, folder):
    """Returns what went wrong or None, and the output of each command that has begun."""
    script = "set -e -o pipefail\n" + "".join(f"echo '{MARK}'\n{command}\n" for command in commands)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MNEME_")}
    environment["HOME"] = str(folder)
    environment["PATH"] = f"{folder}/build/release:{environment['PATH']}"
    with open(folder / "output", "w+", errors="replace") as output:
        bash = subprocess.Popen(["bash", "-c", script], cwd=folder, env=environment, stdin=subprocess.DEVNULL,
                                stdout=output, stderr=output, start_new_session=True)
        try:
            problem = f"exit code {bash.returncode}" if bash.wait(PAGE_SECONDS) else None
        except subprocess.TimeoutExpired:
            problem = f"no end after {PAGE_SECONDS} s"
        finally:
            left_running = kill_group(bash.pid)
            bash.wait()
        output.seek(0)
        if left_running and not problem:
            problem = "processes are left running"
        return problem, output.read().split(MARK + "\n")[1:]


def check_page(page, binary):
    folder = Path(harness.temporary_directory())
    (folder / "build/release").mkdir(parents=True)
    (folder / "build/release/mneme").symlink_to(binary)
    for name, text in FILE.findall((ROOT / page).read_text()):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    commands = commands_of(page, binary)
    problem, outputs = run_in_bash(commands, folder)
    if "stock programs need" in outputs[-1] and os.environ.get("MNEME_TEST_GUESTS") != "required":
        return print(f"{page}: not run: {outputs[-1]}")
    for command, output in zip(commands, outputs):
        expected = command.partition("# prints: ")[2]
        if expected not in output:
            raise harness.Failed(f"{page}: {command}\nprinted instead:\n{output}")
    if problem:
        logs = "".join(f"\n{log.name} ends with:\n{log.read_text()[-1500:]}" for log in sorted(folder.rglob("*.log")))
        raise harness.Failed(f"{page}: {problem}: {commands[len(outputs) - 1]}\n{outputs[-1]}{logs}")
    check_shown_output(page, zip(commands, outputs))
    print(f"{page}: {len(commands)} lines work")


def test(binary, pages):
    if why := namespace.enter():
        return why
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # an exception, so that run_in_bash() kills the nodes
    for page in pages or PAGES:
        check_page(page, binary)


standalone.main(test, len(PAGES) * PAGE_SECONDS + 10)
