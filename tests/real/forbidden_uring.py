"""A node uses threads if a filter of system calls forbids any one call of io_uring."""

import pytest

import harness
from support import sickness
from support.exit_codes import CONFIGURATION

VALUE = bytes(range(256)) * 4096


@pytest.fixture(scope="module")
def forbid(binary):
    program = sickness.build_forbid()
    if harness.run([program, "io_uring_setup", binary, "--version"]).returncode != 0:
        pytest.skip("this machine allows no filter of system calls")
    return program


@pytest.mark.parametrize("call", ["io_uring_setup", "io_uring_register", "io_uring_enter"])
def test_a_node_works_without_the_call_unless_it_must_use_io_uring(start_node, forbid, call):
    node = start_node(wrapper=[forbid, call])
    assert node.connect().call("SET", "k", VALUE) == b"OK"
    node.kill()
    assert node.started().connect().call("GET", "k") == VALUE, "the value lasts"
    assert node.terminate() == 0, "SIGTERM ends the node"
    done = harness.run([forbid, call, *node.command, "--io", "uring"])
    assert done.returncode == CONFIGURATION and "io_uring cannot be used here" in done.stderr, str(done)
