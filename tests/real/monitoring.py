"""Watches a cluster with Prometheus and with the status page in Chromium, while a shard moves and nodes die.

--keep=FOLDER saves a screenshot of each stage there.
"""
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlencode

import pytest

import harness
from harness import Cluster, Connection, Node, wait_until
from support.admin import add_admin_ports, get, wait_for_readiness
from support.divergence import make_odd

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/sim"))
from browser import Browser  # noqa: E402

RULES = ROOT / "docs/monitoring/alerts.yml"
DASHBOARD = ROOT / "docs/monitoring/dashboard.json"
ONLY_WITH_TLS = {"mneme_tls_certificate_expiry_timestamp_seconds"}
RACK = "<img/src=x/onerror=alert(1)>\"'&amp;"

pytestmark = pytest.mark.skipif(not all(map(shutil.which, ("prometheus", "promtool", "chromium"))),
                                reason="Prometheus or Chromium is missing; run script/bootstrap slow")


class Prometheus:
    """Scrapes the nodes, and has the shipped rules without their waiting times."""

    def __init__(self, directory, nodes):
        self.port = harness.free_ports(1)[0]
        Path(directory, "alerts.yml").write_text(re.sub(r"for: \w+", "for: 0s", RULES.read_text()))
        targets = [f"127.0.0.1:{node.admin}" for node in nodes]
        Path(directory, "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "500ms", "evaluation_interval": "500ms"}, "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": "mneme", "static_configs": [{"targets": targets}]}]}))
        harness.start(["prometheus", f"--config.file={directory}/prometheus.yml",
                       f"--storage.tsdb.path={directory}/tsdb", f"--web.listen-address=127.0.0.1:{self.port}"],
                      f"{directory}/prometheus.log")

    def ask(self, path, **parameters):
        status, body = get(self.port, f"/api/v1/{path}?{urlencode(parameters)}")
        assert status == 200, f"Prometheus answers {path} {parameters} with {status}: {body}"
        return json.loads(body)["data"]

    def has_numbers(self, query):
        return any(series["value"][1] != "NaN" for series in self.ask("query", query=query)["result"])

    def firing(self):
        return {alert["labels"]["alertname"] for alert in self.ask("alerts")["alerts"] if alert["state"] == "firing"}


def check_queries(prometheus, node):
    wait_until(lambda: get(prometheus.port, "/-/ready")[0] == 200, 60, "Prometheus has started")
    client = Connection(node.port)
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"].replace("$job", "mneme").replace("$instance", ".*").replace("$__rate_interval", "1m")
            wait_until(lambda: client.ask("INCR", "load") and prometheus.has_numbers(query), 60, f"{query} has numbers")
    unknown = set(re.findall(r"(?<!:)mneme_\w+", RULES.read_text())) - set(prometheus.ask("label/__name__/values"))
    assert unknown == ONLY_WITH_TLS, f"the rules use metrics that no node has: {unknown}"
    wait_until(lambda: all(rule["health"] == "ok" for rule in prometheus.ask("rules")["groups"][0]["rules"]), 30,
               "all rules can be evaluated")
    # Other programs may use the disk and the CPU.
    wait_until(lambda: prometheus.firing() <= {"MnemeDiskFilling", "MnemeDiskSlow", "MnemeStarved"}, 30,
               "no alert fires")
    for arguments in (["metrics"], ["rules", RULES]):
        done = subprocess.run(["promtool", "check", *arguments], input=get(node.admin, "/metrics")[1], text=True,
                              capture_output=True, timeout=60)
        assert done.returncode == 0, str(done)


def test_each_sick_state_fires_its_alert(binary, directory):
    """Gives the rules each of the node's series of mneme_sick with the value 1. sick_states.py causes the states."""
    node = Node(binary, directory)
    add_admin_ports([node])
    wait_for_readiness(node.started(), "ready")
    alerts = {"disk_stalled": "MnemeDiskStalled", "disk_full": "MnemeDiskFull", "disk_slow": "MnemeDiskSlow",
              "starved": "MnemeStarved", "link_broken": "MnemeLinkBroken", "halted": "MnemeReplicaHalted"}
    tests = [{"interval": "1m", "input_series": [{"series": series, "values": "1x10"}],
              "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "5m",
                                    "exp_samples": [{"labels": f'{{alertname="{alerts[state]}"}}', "value": 1}]}]}
             for series, state in re.findall(r'(mneme_sick{state="(\w+)"})', get(node.admin, "/metrics")[1])]
    assert len(tests) == len(alerts), f"the node has other states than {alerts}"
    Path(directory, "test.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    done = harness.run(["promtool", "test", "rules", f"{directory}/test.yml"])
    assert done.returncode == 0, f"a sick state has no alert: {done.stdout}{done.stderr}"


class Page:
    def __init__(self, browser, screenshots):
        self.browser, self.screenshots = browser, screenshots

    def count(self, selector):
        return self.browser.evaluate(f"document.querySelectorAll('{selector}').length")

    def wait_for(self, selector, text):
        wait_until(lambda: text in self.browser.evaluate(f"document.querySelector('{selector}').textContent"), 60,
                   f"{selector} shows '{text}'")

    def check(self, stage):
        assert self.browser.evaluate("document.body.scrollWidth <= document.documentElement.clientWidth"), (
            f"{stage}: the page fits the screen")
        text = self.browser.evaluate("document.body.innerText")
        assert not re.search("undefined|NaN|null", text), f"{stage}: a value is missing in {text}"
        if self.screenshots:
            Path(self.screenshots, f"{stage}.png").write_bytes(self.browser.screenshot())


def check_healthy_page(page, address):
    for stage, screen in (("narrow", {"width": 360, "height": 1500, "dark": True}), ("healthy", {})):
        page.browser.open(address, **screen)
        page.wait_for("#badge", "HEALTHY")
        page.check(stage)
    wait_until(lambda: (page.count(".replica.leader"), page.count(".replica.follower")) == (9, 18), 30,
               "each shard and the map have a leader and two followers")
    page.wait_for("#nodes", RACK)
    assert page.count("img") == 0, "the name of a rack stays text"
    page.browser.click('#matrix [data-group="5"]')
    page.browser.press("ArrowRight")
    page.wait_for("#details", "Shard 6")


def check_move(page, binary, node):
    """Moves a shard that needs a snapshot, which --snapshot-rate makes slow enough to be seen."""
    client = Connection(node.port)
    client.ask_all([("SET", f"{{b}}{i}", os.urandom(1 << 20)) for i in range(4)])  # slot 3300, in shard 3
    done = harness.run([binary, "cluster", "move", "3", "n2", "n4", "--no-wait", "--node", f"127.0.0.1:{node.port}"])
    assert done.returncode == 0, str(done)
    page.wait_for("#changes", "shard 3: move n2 to n4")
    page.check("move")
    page.wait_for("#changes", "shard 3: move n2 to n4, done")


def check_odd_replica(page, prometheus, writer, odd):
    try:
        make_odd(writer, odd)
    except PermissionError:
        return print("no odd replica: this machine does not let a process write to the memory of its child")
    page.wait_for("#problems", f"n{odd.id} has stopped its replica of shard")
    page.check("odd")
    wait_until(lambda: "MnemeReplicaSetAside" in prometheus.firing(), 30, "the alert fires")


def test_the_page_and_the_alerts_follow_a_move_and_the_death_of_all_nodes(binary, directory, option):
    cluster = Cluster(binary, directory, shards=8, flags=["--snapshot-rate", "2", "--checkpoint", "1"])
    first, second, third = cluster.nodes
    fourth = Node(binary, directory, 4, join=f"127.0.0.1:{first.port}", flags=["--no-balance", "--rack", RACK])
    add_admin_ports([*cluster.nodes, fourth])
    prometheus = Prometheus(directory, [*cluster.nodes, fourth])
    cluster.start()
    wait_for_readiness(fourth.started(), "ready")
    address = f"http://127.0.0.1:{first.admin}/"
    with Browser() as browser:
        page = Page(browser, option("keep"))
        check_healthy_page(page, address)
        check_move(page, binary, first)
        check_queries(prometheus, first)
        check_odd_replica(page, prometheus, first, third)

        third.kill()
        page.wait_for("#verdict", "n3 does not answer")
        page.wait_for("#problems", "mneme cluster replace n3")
        page.check("dead")
        second.kill()
        page.wait_for("#verdict", "n1 reaches no majority in 7 of 8 shards")
        expected = {"MnemeNodeDown", "MnemeNodeNotReady", "MnemeNoLeader", "MnemeUnderreplicated"}
        wait_until(lambda: expected <= prometheus.firing(), 30, f"{expected} fire")
        page.check("minority")
        assert not browser.errors, f"the page has errors: {browser.errors}"
        assert all(url.startswith((address, "data:")) for url in browser.requests), "the page is self-contained"
        assert browser.evaluate("try { document.body.innerHTML = '' } catch (refused) { true }"), (
            "the content security policy forbids making markup of strings")
        first.kill()
        page.wait_for("#badge", "NO ANSWER")
        page.check("outdated")
