"""A node waits for an address that appears after its start, as at a boot with DHCP or a VPN.

usage: late_address.py MNEME

All addresses exist only in the network namespace of the test.
"""

import re
import subprocess
from pathlib import Path

import harness
from harness import Connection, Node, require, wait_until
from support import namespace

UNIT = Path(__file__).parents[2] / "cmd/package/mneme.service"
UNAVAILABLE = 69
PORT = 7001
SECONDS = 20
WAIT_SECONDS = 30  # kLateAddressWait of cmd/store/node.cc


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


def the_node_serves_when_its_address_appears(binary, flag, ip):
    node = waiting_node(binary, flag, ip)
    subprocess.run(["ip", "address", "add", f"{ip}/32", "dev", "lo"], check=True)
    node.wait_ready(SECONDS)
    require(harness.listens(PORT, ip), f"the node listens on the address of {flag}")
    require(Connection(node.port, host=node.ip).ask("SET", "k", "v") == b"+OK\r\n", "SET succeeds")
    require(node.whole_output().count("cannot listen") == 1, f"the node logs its wait once: {node.output()}")
    require(node.terminate() == 0, "SIGTERM ends the node")


def a_wrong_address_ends_in_an_error_that_systemd_restarts(node, flag):
    code = node.process.wait(WAIT_SECONDS + SECONDS)
    last_line = node.output().splitlines()[-1]
    require(code == UNAVAILABLE and last_line.startswith("mneme: ") and "10.77.1.99" in last_line,
            f"{flag}: exit code {code}, and {last_line}")
    require(("--admin" in last_line) == (flag == "--admin"), f"{flag}: {last_line}")
    unit = dict(re.findall(r"^(\w+)=(.*)", UNIT.read_text(), re.MULTILINE))
    require(unit["Restart"] == "on-failure" and str(code) not in unit["RestartPreventExitStatus"].split(),
            "the unit restarts the node")


def test(binary, arguments):
    if why := namespace.enter():
        return why
    mistyped = {flag: waiting_node(binary, flag, "10.77.1.99") for flag in ("--listen", "--admin")}
    for number, flag in enumerate(("--listen", "--admin", "--sentinel"), 1):
        the_node_serves_when_its_address_appears(binary, flag, f"10.77.1.{number}")
        require(waiting_node(binary, flag, "10.77.1.98").terminate(10) == 0, f"SIGTERM ends the wait for {flag}")
    for flag, node in mistyped.items():
        a_wrong_address_ends_in_an_error_that_systemd_restarts(node, flag)


harness.main(test, 90)
