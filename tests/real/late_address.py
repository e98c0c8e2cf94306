"""A node waits for an address that appears after its start, as at a boot with DHCP or a VPN.

All addresses exist only in the network namespace of the test.
"""

import re
import subprocess
from pathlib import Path

import pytest

import harness
from harness import Node, wait_until
from support.exit_codes import UNAVAILABLE

UNIT = Path(__file__).parents[2] / "cmd/package/mneme.service"
PORT = 7001
SECONDS = 20
WAIT_SECONDS = 30  # kLateAddressWait of cmd/store/node.cc
ADDRESS_FLAGS = ["--listen", "--admin", "--sentinel"]

pytestmark = pytest.mark.namespace


def waiting_node(binary, flag, ip):
    """Starts a node that has `ip` only in this flag, and returns it when it says that it waits."""
    address = f"{ip}:{PORT}"
    where = {"ip": ip, "port": PORT} if flag == "--listen" else {}
    flags = ["--no-auth"] if flag == "--listen" else ["--no-auth", flag, address]
    node = Node(binary, harness.temporary_directory(), flags=flags, **where)
    node.start()
    wait_until(lambda: node.require_alive() or f"cannot listen on {address} yet" in node.output(), SECONDS,
               f"the node says that it waits for {flag}")
    return node


@pytest.mark.parametrize("flag", ADDRESS_FLAGS)
def test_the_node_serves_when_its_address_appears(binary, flag):
    ip = "10.77.1.1"
    node = waiting_node(binary, flag, ip)
    subprocess.run(["ip", "address", "add", f"{ip}/32", "dev", "lo"], check=True)
    node.wait_ready(SECONDS)
    assert harness.listens(PORT, ip), f"the node listens on the address of {flag}"
    assert node.connect().ask("SET", "k", "v") == b"+OK\r\n", "SET succeeds"
    assert node.whole_output().count("cannot listen") == 1, f"the node logs its wait once: {node.output()}"
    assert node.terminate() == 0, "SIGTERM ends the node"


@pytest.mark.parametrize("flag", ADDRESS_FLAGS)
def test_sigterm_ends_the_wait(binary, flag):
    assert waiting_node(binary, flag, "10.77.1.98").terminate(10) == 0


def test_a_wrong_address_ends_in_an_error_that_systemd_restarts(binary):
    """Both nodes wait at the same time, which halves the duration of the test."""
    mistyped = {flag: waiting_node(binary, flag, "10.77.1.99") for flag in ("--listen", "--admin")}
    unit = dict(re.findall(r"^(\w+)=(.*)", UNIT.read_text(), re.MULTILINE))
    for flag, node in mistyped.items():
        code = node.process.wait(WAIT_SECONDS + SECONDS)
        last_line = node.output().splitlines()[-1]
        assert code == UNAVAILABLE and last_line.startswith("mneme: ") and "10.77.1.99" in last_line, (
            f"{flag}: exit code {code}, and {last_line}")
        assert ("--admin" in last_line) == (flag == "--admin"), f"{flag}: {last_line}"
        assert unit["Restart"] == "on-failure" and str(code) not in unit["RestartPreventExitStatus"].split(), (
            "the unit restarts the node")
