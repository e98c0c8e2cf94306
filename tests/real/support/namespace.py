"""Runs a test in network and mount namespaces of its own, where it may drop packets, define host names and
mount small disks.

    @pytest.mark.namespace                      # a script calls enter() instead
    def test_lost_packets(binary):
        namespace.drop("tcp dport 7001")

The namespace has only a loopback interface, and a bridge to its own Hosts, so no packet can leave it.
"""

import os
import shutil
import socket
import subprocess
import sys

import harness

INSIDE = "MNEME_TEST_IN_NAMESPACE"
SYSTEM_PATH = ":/usr/sbin:/sbin"


def is_inside():
    return bool(os.environ.get(INSIDE))


def unshare_command(all_users=False):
    """Returns the beginning of a command that runs a program in new namespaces. The program must call enter().
    With `all_users`, which only root can have, processes and files can belong to other users."""
    return ["unshare", "--net", "--mount", *([] if all_users else ["--user", "--map-root-user"]), "env", f"{INSIDE}=1"]


def why_forbidden(all_users=False):
    """Returns why unshare_command() does not work on this machine, or None."""
    path = os.environ["PATH"] + SYSTEM_PATH
    for tool in "unshare", "ip", "nft":
        if not shutil.which(tool, path=path):
            return f"{tool} is not installed"
    trial = harness.run([*unshare_command(all_users), "nft", "add", "table", "inet", "trial"],
                        env=harness.surroundings({"PATH": path}))
    if trial.returncode != 0:
        return f"no network namespace with nftables here: {trial.stderr.strip()}"
    return None


def enter(all_users=False):
    """Executes this script again inside the namespaces. Returns None there, or why this machine forbids them."""
    os.environ["PATH"] += SYSTEM_PATH
    if is_inside():
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return None
    if why := why_forbidden(all_users):
        return why
    os.execvp("unshare", [*unshare_command(all_users), sys.executable, *sys.argv])


def _require_inside():
    harness.require(is_inside(), "this would change the host: use the marker `namespace`, or call enter()")


def drop(*matches, wrapper=()):
    """Drops the arriving packets that one of these nftables expressions matches, and no others."""
    _require_inside()
    rules = "".join(f"{match} drop\n" for match in matches)
    script = f"flush ruleset\ntable inet loss {{\nchain in {{\ntype filter hook input priority 0\n{rules}}}\n}}\n"
    subprocess.run([*wrapper, "nft", "-f", "-"], input=script, text=True, check=True)


class Host:
    """A network namespace with the address 10.77.0.NUMBER, which reaches the other hosts and the test, and lasts as
    long as the test. A command runs there if it begins with `wrapper`."""

    def __init__(self, number):
        _require_inside()
        self.address = f"10.77.0.{number}"
        if "hosts" not in dict(socket.if_nameindex()).values():
            _ip("link add hosts address 02:00:00:00:00:01 up type bridge", "address add 10.77.0.254/24 dev hosts")
        # The first process ends with its input. From then on, an open descriptor keeps the namespace.
        with subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as first:
            first.stdout.readline()
            descriptor = os.open(f"/proc/{first.pid}/ns/net", os.O_RDONLY)
            _ip(f"link add host{number} master hosts up type veth peer name eth0 netns {first.pid}")
        self.wrapper = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{descriptor}"]
        _ip("link set lo up", f"address add {self.address}/24 dev eth0", "link set eth0 up", wrapper=self.wrapper)

    def drop(self, *matches):
        drop(*matches, wrapper=self.wrapper)


def _ip(*commands, wrapper=()):
    subprocess.run([*wrapper, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def own_file(path, directory, text):
    """Hides the file `path` behind one with this text. Returns the path under which the test can change it."""
    _require_inside()
    own = os.path.join(directory, os.path.basename(path))
    with open(own, "w") as f:
        f.write(text)
    subprocess.run(["mount", "--bind", own, path], check=True)
    return own


def small_disk(directory, size):
    """Mounts a tmpfs of `size` bytes on the directory. The caller unmounts it."""
    _require_inside()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", directory], check=True)


def client_ports(server_ports):
    """The local ports of all established connections to these ports."""
    ports = []
    with open("/proc/self/net/tcp") as table:
        for row in list(table)[1:]:
            _, local, remote, state = row.split()[:4]
            if state == "01" and int(remote.split(":")[1], 16) in server_ports:
                ports.append(int(local.split(":")[1], 16))
    return ports


def ports_match(ports):
    """nftables expressions for all packets from and to these ports."""
    listed = ", ".join(map(str, ports))
    return [f"tcp sport {{ {listed} }}", f"tcp dport {{ {listed} }}"]
