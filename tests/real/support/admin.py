"""Reads the HTTP port of `mneme node --admin`: probes, metrics and the data of the status page."""
import http.client
import json
import re

import harness
from harness import wait_until


def get(port, path, host="127.0.0.1", headers={}):
    """Returns the status and body; status 0 if nothing answers."""
    connection = http.client.HTTPConnection(host, port, timeout=20)
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except OSError:
        return 0, ""
    finally:
        connection.close()


def metric(port, series):
    """Returns None if there is no such series."""
    found = re.search(rf"(?m)^{re.escape(series)} (\S+)$", get(port, "/metrics")[1])
    return found and float(found[1])


def add_admin_ports(nodes):
    for node in nodes:
        node.admin = harness.free_ports(1)[0]
        node.command += ["--admin", f"127.0.0.1:{node.admin}"]


def wait_for_readiness(node, beginning):
    def answers():
        status, body = get(node.admin, "/readyz")
        return status == (200 if beginning == "ready" else 503) and body.startswith(beginning)

    wait_until(answers, 30, f"/readyz of node {node.id} says '{beginning}'")


def overview(node):
    return json.loads(get(node.admin, "/status.json")[1])
