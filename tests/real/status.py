#!/usr/bin/env python3
"""Tests that `mneme cluster status` tells a transfer of leadership from a shard without a leader.

usage: status.py MNEME

A real transfer takes milliseconds, so a proxy in front of a node hides the leaders in some replies.
"""

import itertools
import json
import socketserver
import threading

import harness
from harness import Connection, Node, require


def status_with_hidden_leaders(binary, node, times):
    asked = itertools.count()

    class Proxy(socketserver.StreamRequestHandler):
        def handle(self):
            words = [self.rfile.readline().strip() for _ in range(2 * int(self.rfile.readline()[1:]))][1::2]
            reply = Connection(node.port).ask(*words)
            if words == [b"MNEME.STATUS"] and next(asked) < times:
                status = json.loads(harness.bulk(reply))
                for group in status["groups"]:
                    group["role"] = "follower"
                text = json.dumps(status).encode()
                reply = b"$%d\r\n%s\r\n" % (len(text), text)
            self.wfile.write(reply)

    with socketserver.TCPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=[0.05], daemon=True).start()
        done = harness.run([binary, "cluster", "status", "--node", f"127.0.0.1:{proxy.server_address[1]}"])
        proxy.shutdown()
    return done


def test(binary, arguments):
    node = Node(binary, harness.temporary_directory()).started()
    require(harness.run([binary, "cluster", "init", "--node", f"127.0.0.1:{node.port}"]).returncode == 0, "it serves")
    done = status_with_hidden_leaders(binary, node, 1)
    require(done.returncode == 0 and "no leader" not in done.stdout, f"a transfer is no problem: {done}")
    done = status_with_hidden_leaders(binary, node, 1000)
    require(done.returncode == 69 and "no leader" in done.stdout, f"a missing leader is reported: {done}")


if __name__ == "__main__":
    harness.main(test, 60)
