#!/usr/bin/python3
"""Compares the simulator's model of the data types (sim/store/model/commands) with redis-server, on generated commands.

    tests/real/type_model.py build/release/mneme build/release/tests/type_model [--node] [--generators N]

With --node, a node takes the place of Redis. So does valkey-server, if it is installed; it must be 9.1 or later.
"""
import argparse
import os
import shutil
import socket
import subprocess

import harness


def test(binary, arguments):
    parser = argparse.ArgumentParser()
    parser.add_argument("program")
    parser.add_argument("--node", action="store_true")
    parser.add_argument("--generators", default="60")
    options = parser.parse_args(arguments)
    command = [options.program, options.generators]
    if options.node:
        port = harness.Node(binary, harness.temporary_directory()).started().port
        command.append("current")
    elif shutil.which("valkey-server"):
        os.environ["LC_ALL"] = "C"
        _, port = harness.start_redis(harness.temporary_directory(), program="valkey-server")
        command.append("current")
    elif shutil.which("redis-server"):
        os.environ["LC_ALL"] = "C"  # Redis sorts text by its locale
        _, port = harness.start_redis(harness.temporary_directory())
        if " v=7.0." not in harness.run(["redis-server", "--version"]).stdout:
            print("streams are not compared, because the installed Redis is newer than 7.0")
            command.append("without-streams")
    else:
        return "redis-server not found (apt install redis-server)"
    address = ("127.0.0.1", port)
    with socket.create_connection(address) as connection, socket.create_connection(address) as subscriber:
        subscriber.sendall(b"CONFIG SET notify-keyspace-events KAn\r\nPSUBSCRIBE __key*\r\n")
        with subscriber.makefile("rb") as replies:
            harness.require(b":1\r\n" in replies, "the subscription begins")
        code = subprocess.run(command, stdin=connection, pass_fds=[subscriber.fileno()],
                              env={**os.environ, "SUBSCRIBER": str(subscriber.fileno())}).returncode
    harness.require(code == 0, "the model gives the server's replies and events")


if __name__ == "__main__":
    harness.main(test, 200)
