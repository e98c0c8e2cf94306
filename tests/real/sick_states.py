"""Makes nodes sick, and tests that `cluster status`, the status page's data and a metric name each state.

--keep=FOLDER saves a screenshot of the status page in each state there.
"""
import contextlib
import json
import signal
import sys
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support import sickness
from support.admin import get
from support.sickness import ADMIN_PORT, PATIENCE, Ward


@contextlib.contextmanager
def paused(_ward, node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


# The means, the number of its node, the state, and words of its sentence. Node 3 is asked.
CASES = [(sickness.one_way, 1, "link_broken", "the link between n1 and n2 fails"),
         (sickness.slow_disk, 1, "disk_slow", "the disk of n1 keeps being slow"),
         (sickness.hung_syncs, 1, "disk_stalled", "the disk of n1 is stalled"),
         (sickness.full_disk, 2, "disk_full", "the disk of n2 is full"),
         (sickness.starved, 2, "starved", "the process of n2 is starved"),
         (paused, 2, "hung", "n2 accepts connections, but answers nothing")]


def admin_get(node, path):
    return get(ADMIN_PORT, path, node.host.address)[1]


def require_named(ward, sick, state, words):
    asked = ward.nodes[2]

    def names_it(status):
        return (any((one["state"], one["node"]) == (state, sick.id) for one in status["sick"])
                and words in str(status["wrong"]))

    def command_names_it():
        asked.serves(0.2)  # an idle disk is never slow
        done = harness.run([ward.binary, "cluster", "status", "--json", "--node", asked.address, "--timeout", "1s"])
        return done.returncode == 1 and names_it(json.loads(done.stdout))

    wait_until(command_names_it, PATIENCE, f"status ends with 1 and names {state}")
    if state == "hung":  # the node has no metrics, and for its peers it is silent
        return
    for node in asked, sick:
        wait_until(lambda: names_it(json.loads(admin_get(node, "/status.json"))), PATIENCE,
                   f"the page of n{node.id} names {state}")
    wait_until(lambda: f'mneme_sick{{state="{state}"}} 1' in admin_get(sick, "/metrics"), PATIENCE, f"{state} is 1")


def save_screenshot(ward, path):
    sys.path.append(str(Path(__file__).resolve().parents[1] / "sim"))
    from browser import Browser
    with Browser() as browser:
        browser.open(f"http://{ward.nodes[2].host.address}:{ADMIN_PORT}/")
        wait_until(lambda: browser.evaluate("document.querySelector('#badge').textContent") == "DEGRADED", PATIENCE,
                   "the page shows a problem")
        assert not browser.errors, f"the page has errors: {browser.errors}"
        path.write_bytes(browser.screenshot())


@pytest.mark.namespace
@pytest.mark.parametrize("means, number, state, words", CASES, ids=[state for _, _, state, _ in CASES])
def test_the_status_the_page_and_a_metric_name_the_state(binary, directory, option, means, number, state, words):
    if why := sickness.why_strace_fails():
        pytest.skip(why)
    flags = ["--io", "thread", "--segment", "2", "--checkpoint", "4"]
    with Ward(binary, directory, lambda _: flags) as ward:
        sick = ward.nodes[number - 1]
        with means(ward, sick):
            require_named(ward, sick, state, words)
            if screenshots := option("keep"):
                save_screenshot(ward, Path(screenshots, f"{state}.png"))
