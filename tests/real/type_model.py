"""Compares the simulator's model of the data types (sim/store/model/commands) with redis-server, on generated commands.

With --node, a node takes the place of Redis. So does valkey-server, if it is installed; it must be 9.1 or later.
--rounds is the number of generators.
"""
import os
import shutil
import socket
import subprocess

import pytest

import harness


def test_the_model_gives_the_replies_and_events_of_a_server(built_program, start_node, directory, option, monkeypatch):
    command = [built_program("tests/type_model"), str(option("rounds", 60))]
    monkeypatch.setenv("LC_ALL", "C")  # Redis sorts text by its locale
    if option("node"):
        port = start_node().port
        command.append("current")
    elif shutil.which("valkey-server"):
        _, port = harness.start_redis(directory, program="valkey-server")
        command.append("current")
    elif shutil.which("redis-server"):
        _, port = harness.start_redis(directory)
        if " v=7.0." not in harness.run(["redis-server", "--version"]).stdout:
            print("streams are not compared, because the installed Redis is newer than 7.0")
            command.append("without-streams")
    else:
        pytest.skip("redis-server not found (apt install redis-server)")
    address = ("127.0.0.1", port)
    with socket.create_connection(address) as connection, socket.create_connection(address) as subscriber:
        subscriber.sendall(b"CONFIG SET notify-keyspace-events KAn\r\nPSUBSCRIBE __key*\r\n")
        with subscriber.makefile("rb") as replies:
            assert b":1\r\n" in replies, "the subscription begins"
        code = subprocess.run(command, stdin=connection, pass_fds=[subscriber.fileno()],
                              env={**os.environ, "SUBSCRIBER": str(subscriber.fileno())}).returncode
    assert code == 0, "the model gives the server's replies and events"
