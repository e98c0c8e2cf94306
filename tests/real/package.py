"""Makes the Debian package, installs it in a bare root, uses it there, and purges it.

The root is a copy of this machine's files of a few essential packages and of those that the package depends on, so
nothing is downloaded, and a missing dependency shows. No systemd runs there: the test runs the commands of the unit,
takes the notifications, and compares the node's system calls with the unit's filter.
"""

import os
import re
import shlex
import shutil
import signal
import socket
from pathlib import Path

import pytest

import harness
from harness import Connection, wait_until

SOURCE = Path(__file__).resolve().parents[2]
ESSENTIAL = "bash, coreutils, dash, diffutils, dpkg, libc-bin"
UNIT = "usr/lib/systemd/system/mneme.service"
PORT = 6399


def output(*command, quiet=False):
    done = harness.run(command, 120)
    assert done.returncode == 0 and not (quiet and done.stderr), f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def with_dependencies(depends):
    """Returns the installed packages that a Depends field needs, directly or not."""
    rows = output("dpkg-query", "-W", "-f", "${Package}\t${Pre-Depends},${Depends}\n")
    needs = dict(row.split("\t") for row in rows.splitlines())
    found, fields = set(), [depends]
    while fields:
        new = needs.keys() & set(re.findall(r"(?:^|,) *([\w.+-]+)", fields.pop())) - found
        found |= new
        fields += [needs[name] for name in new]
    return sorted(found)


def fill_root(root, packages):
    for folder in "bin", "sbin", "lib", "lib64":
        (root / "usr" / folder).mkdir(parents=True)
        (root / folder).symlink_to(f"usr/{folder}")
    for folder in "dev", "proc", "run", "tmp", "var/log", "var/lib/dpkg/info", "var/lib/dpkg/updates":
        (root / folder).mkdir(parents=True)
    for name in output("dpkg-query", "-L", *packages).splitlines():
        copy = root / name.lstrip("/")
        if os.path.isfile(name) and not name.startswith("/usr/share/") and not os.path.lexists(copy):
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(name, copy, follow_symlinks=False)
    (root / "var/lib/dpkg/status").write_text(output("dpkg-query", "-s", *packages))
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "dev/null").touch()
    (root / "dev/fd").symlink_to("/proc/self/fd")
    for path in "dev/null", "proc":
        output("mount", "--rbind", f"/{path}", root / path)


def settings(root, key):
    return re.findall(rf"(?m)^{key}=(.*)", (root / UNIT).read_text())


def calls_of(names):
    """Expands systemd's groups of system calls."""
    calls = {name for name in names if not name.startswith("@")}
    for group in set(names) - calls:
        calls |= calls_of(re.findall(r"(?m)^ +(@?[\w-]+)$", output("systemd-analyze", "syscall-filter", group)))
    return calls


class Service:
    """The node, as the unit starts it, under strace."""

    def __init__(self, root, *flags):
        self.root = root
        self.notifications = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.notifications.bind("")  # a free abstract name
        self.notifications.settimeout(60)
        user = f"--userspec={settings(root, 'User')[0]}:{settings(root, 'Group')[0]}"
        self.process = harness.start(
            ["strace", "-Dfo", root / "calls", "chroot", user, root, *settings(root, "ExecStart")[0].split(), *flags],
            root / "log", {"NOTIFY_SOCKET": "@" + self.notifications.getsockname()[1:].decode()})

    def wait_for(self, notification):
        try:
            while notification not in self.notifications.recv(4096).decode():
                pass
        except TimeoutError:
            pytest.fail(f"the node sends {notification!r}: {(self.root / 'log').read_text()}")

    def reload(self):
        command = shlex.split(settings(self.root, "ExecReload")[0].replace("$$", "$"))
        output("env", f"MAINPID={self.process.pid}", "chroot", self.root, *command)

    def stop(self):
        """Returns the output of strace."""
        self.process.send_signal(signal.SIGTERM)
        self.wait_for("STOPPING=1")
        assert self.process.wait(60) == 0, "the node ends in good order"
        calls = self.root / "calls"
        wait_until(lambda: re.search(rf"(?m)^{self.process.pid} +\+\+\+", calls.read_text()), 60, "strace has ended")
        return calls.read_text().partition('execve("/usr/bin/mneme"')[2]


def node_runs_within_the_unit(root):
    trace = ""
    for count, flags in enumerate(([], ["--io=thread", "--admin=127.0.0.1:9399"]), 1):
        service = Service(root, *flags)
        service.wait_for("READY=1\nSTATUS=node 1")
        service.reload()
        assert Connection(PORT).ask("INCR", "starts") == b":%d\r\n" % count, "a node that is ready has its data"
        trace += service.stop()
    founder = Service(root, "--data=/var/lib/mneme/founder", "--id=1", f"--cluster=1=127.0.0.1:{PORT},2=absent:{PORT}")
    founder.wait_for("READY=1\nSTATUS=waiting for the other nodes")
    trace += founder.stop()

    allowed, denied = (calls_of(line.lstrip("~").split()) for line in settings(root, "SystemCallFilter"))
    used = set(re.findall(r"(?m)^\d+ +(\w+)\(", trace))
    assert {"io_uring_setup", "listen"} <= used, f"strace has seen the nodes: {used}"
    assert re.search(r'"\\1(\\0){11}.* = 128', trace), "a reload sends SIGHUP, which a node reads from its signalfd"
    refused = (used | {"io_uring_enter", "io_uring_register"}) - (allowed - denied)
    refused |= set(re.findall(r"socket\((AF_\w+)", trace)) - set(settings(root, "RestrictAddressFamilies")[0].split())
    refused |= set(re.findall(r"PROT_WRITE\|PROT_EXEC|mprotect.*PROT_EXEC", trace))
    assert not refused, f"the unit would refuse {refused}"


def unit_is_sound(root):
    (root / UNIT).with_name("sysinit.target").write_text("[Unit]\n")
    output("systemd-analyze", "verify", "--man=no", f"--root={root}", "mneme.service",
           "mneme-frequent-backup.service", quiet=True)
    output("systemd-analyze", "security", "--offline=true", "--threshold=20", root / UNIT)


def manuals_work(root):
    text = output("sh", "-c", 'zcat "$0"/*.gz | groff -man -ww -Tascii -P-cbou', root / "usr/share/man/man1",
                  quiet=True)
    for part in "MNEME-CLUSTER-MOVE(1)", "mneme cluster move 3 n1 n4", "--founders", "Environment: MNEME_DATA":
        assert part in text, f"the man pages have '{part}'"
    complete = ('. /usr/share/bash-completion/completions/mneme; COMP_WORDS=(mneme "$@"); COMP_CWORD=$#; '
                '_mneme mneme "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[@]}"')
    for line, word in ("clu", "cluster"), ("cluster split 2 --dr", "--dry-run"), ("node --io u", "uring"):
        offered = output("chroot", root, "bash", "-c", complete, "bash", *line.split())
        assert offered.strip() == word, f"bash completes '{line}' to {word}, not to {offered}"


def data_outlives_the_package(root):
    configuration = root / "etc/mneme/mneme.toml"
    configuration.write_text("# edited\n")
    output("chroot", root, "dpkg", "--install", "/mneme.deb")
    assert configuration.read_text() == "# edited\n", "an upgrade keeps the configuration"
    data = set((root / "var/lib/mneme").rglob("*"))
    output("chroot", root, "dpkg", "--purge", "mneme")
    assert not configuration.exists() and not (root / "usr/bin/mneme").exists(), "a purge removes the package"
    assert data and data == set((root / "var/lib/mneme").rglob("*")), "a purge keeps the data"


@pytest.mark.namespace(all_users=True)
def test_the_package_works_in_a_bare_root_from_installation_to_purge(binary, directory, small_disk):
    """One test, because each test with namespaces would have to make and install the package again."""
    for tool in "dpkg-shlibdeps", "systemd-analyze", "groff", "strace":
        if not shutil.which(tool):
            pytest.skip(f"{tool} is not installed")
    os.umask(0o022)  # the test has a process of its own
    package = output(SOURCE / "script/package", binary, harness.temporary_directory()).strip()
    root = Path(small_disk(directory, 2 << 30))
    fill_root(root, with_dependencies(f"{ESSENTIAL}, {output('dpkg-deb', '--field', package, 'Depends')}"))
    (root / "etc/nsswitch.conf").write_text("hosts: files\n")
    shutil.copy(package, root / "mneme.deb")
    output("chroot", root, "dpkg", "--install", "/mneme.deb")
    report = harness.as_json(output("chroot", root, "mneme", "sim", "--seeds", "1..2", "--json"))
    assert report["passed"] == 2, f"two seeds pass: {report}"
    node_runs_within_the_unit(root)
    unit_is_sound(root)
    manuals_work(root)
    data_outlives_the_package(root)
