"""No update of docs/deploy/kubernetes.yaml takes the majority, with a real API server and real controllers.

--kubernetes=FOLDER names the folder with kube-apiserver, kube-controller-manager, kubectl and etcd.

No container runs. The test plays the scheduler and the kubelet, and reports a pod as ready when a node would be.
stateful_set.py tests the nodes in the pods.
"""

import copy
import http.client
import json
import os
import ssl
import subprocess
import time
from pathlib import Path

import pytest

import harness
from harness import wait_until

yaml = pytest.importorskip("yaml")

DEPLOY = Path(__file__).parents[2] / "docs/deploy"
MANIFEST = list(yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text()))
PROGRAMS = "etcd", "kube-apiserver", "kube-controller-manager", "kubectl"
PODS = {"mneme-0", "mneme-1", "mneme-2"}
TOKEN = "only-for-this-test"
BROKEN = "registry.example/mneme:broken"  # a pod with this image never becomes ready
SECONDS = 90  # of each wait
QUIET = 5  # seconds in which nothing may happen; longer than minReadySeconds and a round of the script together

pytestmark = pytest.mark.namespace


class ControlPlane:
    def __init__(self, folder):
        etcd, peer = (f"http://127.0.0.1:{port}" for port in (2379, 2380))  # all ports are free in this namespace
        key, certificate = f"{folder}/tls.key", f"{folder}/tls.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                       check=True, capture_output=True)
        self.tls = ssl.create_default_context(cafile=certificate)
        Path(folder, "tokens").write_text(f"{TOKEN},admin,admin,system:masters\n")
        Path(folder, "config").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test",
                          "cluster": {"server": "https://127.0.0.1:6443", "certificate-authority": certificate}}],
            "users": [{"name": "admin", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}))

        harness.start(["etcd", f"--data-dir={folder}/etcd", f"--listen-client-urls={etcd}",
                       f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}"], f"{folder}/etcd.log")
        log = Path(folder, "api.log")
        server = harness.start(
            ["kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
             "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.77.0.0/24",
             f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", f"--token-auth-file={folder}/tokens",
             "--service-account-issuer=test", f"--service-account-key-file={key}",
             f"--service-account-signing-key-file={key}", "--disable-admission-plugins=ServiceAccount"], log)

        def serves():
            assert server.poll() is None, f"the API server has ended: {log.read_text()[-2000:]}"
            return harness.listens(6443) and self.call("GET", "/readyz")[0] == 200

        wait_until(serves, SECONDS, "the API server is ready", 0.5)
        harness.start(["kube-controller-manager", f"--kubeconfig={folder}/config", "--secure-port=0",
                       "--leader-elect=false", "--controllers=statefulset,disruption"], f"{folder}/controllers.log")

    def call(self, method, path, body=None):
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, timeout=30, context=self.tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection.request(method, path, body and json.dumps(body),
                           {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
        response = connection.getresponse()
        answer = response.status, harness.as_json(response.read())
        connection.close()
        return answer


@pytest.fixture
def plane(option, directory, monkeypatch):
    if not (programs := option("kubernetes")):
        pytest.skip("--kubernetes is not given")
    if missing := [name for name in PROGRAMS if not Path(programs, name).exists()]:
        pytest.skip(f"{programs} lacks {', '.join(missing)}; .ci/nightly peers installs them")
    monkeypatch.setenv("PATH", programs, prepend=os.pathsep)
    monkeypatch.setenv("KUBECONFIG", f"{directory}/config")
    monkeypatch.setenv("KUBECACHEDIR", f"{directory}/cache")
    return ControlPlane(directory)


def is_ready(pod):
    conditions = {one["type"]: one["status"] for one in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Installation:
    """The manifest in a namespace of its own, with `changes` to the spec of its StatefulSet."""

    def __init__(self, plane, name, **changes):
        self.plane = plane
        self.name = name
        self.path = f"/api/v1/namespaces/{name}/pods"
        self.held = set()  # pods that run but are not ready, like a node that catches up
        self.pods = {}
        self.ended = []  # the names of deleted pods, in order
        self.fewest_ready = 0
        self.kubectl("create", "namespace", name)
        self.apply("1", **changes)

    def kubectl(self, *words, text=""):
        done = subprocess.run(["kubectl", "--namespace", self.name, *words], input=text, text=True,
                              capture_output=True, timeout=SECONDS)
        assert done.returncode == 0, f"kubectl {words}: {done.stderr}"

    def apply(self, image, **changes):
        documents = copy.deepcopy(MANIFEST)
        spec = next(one for one in documents if one["kind"] == "StatefulSet")["spec"]
        spec["template"]["spec"]["containers"][0]["image"] = image
        spec.update(minReadySeconds=1, **changes)
        for name in [name for name, value in changes.items() if value is None]:
            del spec[name]
        self.kubectl("apply", "--filename", "-", text=yaml.safe_dump_all(documents))

    def step(self):
        """Does what the scheduler and the kubelets would do now."""
        self.pods = {pod["metadata"]["name"]: pod for pod in self.plane.call("GET", self.path)[1]["items"]}
        self.fewest_ready = min(self.fewest_ready, len(self.ready()))
        running = {name for name, pod in self.pods.items()
                   if pod["status"]["phase"] == "Running" and self.image(name) != BROKEN}
        for name, pod in self.pods.items():
            path = f"{self.path}/{name}"
            same_pod = {"uid": pod["metadata"]["uid"]}
            ready = name in running and len(running) >= 2 and name not in self.held
            if "deletionTimestamp" in pod["metadata"]:
                self.ended.append(name)
                self.plane.call("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": same_pod})
            elif "nodeName" not in pod["spec"]:
                self.plane.call("POST", f"{path}/binding", {"metadata": {"name": name}, "target": {"name": name}})
            elif pod["status"]["phase"] != "Running" or ready != is_ready(pod):
                now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
                condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": now}
                self.plane.call("PATCH", f"{path}/status",
                                {"metadata": same_pod, "status": {"phase": "Running", "conditions": [condition]}})

    def image(self, name):
        return self.pods[name]["spec"]["containers"][0]["image"]

    def ready(self):
        return {name for name, pod in self.pods.items() if is_ready(pod)}

    def until(self, condition, what):
        wait_until(lambda: self.step() or condition(), SECONDS, f"{self.name}: {what}", 0.2)

    def idle(self):
        end = time.monotonic() + QUIET
        self.until(lambda: time.monotonic() > end, "time passes")

    def settle(self, *held):
        """Waits until all pods but these are ready, and begins a new count."""
        self.held = set(held)
        self.until(lambda: self.ready() == PODS - self.held, f"all pods are ready, except {held}")
        self.ended = []
        self.fewest_ready = len(self.ready())

    def start_update(self):
        self.log = Path(harness.temporary_directory(), "update.log")
        return harness.start(["bash", DEPLOY / "kubernetes-update.sh", "--namespace", self.name], self.log)

    def finish_update(self, update, image):
        self.until(lambda: update.poll() is not None, "the update ends")
        print(f"{self.name}, to image {image}:\n{self.log.read_text()}", flush=True)
        assert update.returncode == 0, "the update succeeds"
        assert self.ready() == PODS and {self.image(name) for name in PODS} == {image}, "all pods are new and ready"
        assert self.fewest_ready >= 2, f"only {self.fewest_ready} pods were ready"


def test_ordered_pods_never_found_a_cluster(plane):
    site = Installation(plane, "ordered", podManagementPolicy="OrderedReady")
    site.until(lambda: site.pods, "the first pod exists")
    site.idle()
    assert set(site.pods) == {"mneme-0"} and not site.ready(), "the first pod waits alone"


def test_a_rolling_update_takes_the_majority(plane):
    site = Installation(plane, "rolling", updateStrategy=None)
    site.settle()
    site.settle("mneme-0")
    site.apply("2", updateStrategy=None)
    site.until(lambda: len(site.ended) >= 2, "the controller deletes two pods")
    assert site.ended[:2] == ["mneme-2", "mneme-1"] and site.fewest_ready < 2, f"deleted: {site.ended}"


def test_a_set_with_rolling_updates_takes_the_manifest(plane):
    site = Installation(plane, "earlier", updateStrategy=None)
    site.settle()
    site.apply("2")
    site.idle()
    assert not site.ended, f"applying the manifest has deleted {site.ended}"
    site.finish_update(site.start_update(), "2")
    assert site.ended == ["mneme-2", "mneme-1", "mneme-0"], f"each pod is replaced once: {site.ended}"


def an_update_waits_for_a_lower_pod(site):
    site.settle("mneme-0")
    site.apply("2")
    update = site.start_update()
    site.until(lambda: site.ended, "the pod that is not ready is replaced")
    site.idle()
    assert site.ended == ["mneme-0"] and update.poll() is None, f"the others stay: {site.ended}"
    status, _ = site.plane.call("POST", f"{site.path}/mneme-2/eviction",
                                {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "mneme-2"}})
    assert status == 429, f"the budget also refuses the eviction of a drain, not {status}"
    site.held.clear()
    site.finish_update(update, "2")


def a_broken_image_stops_at_one_pod(site):
    site.settle()
    site.apply(BROKEN)
    update = site.start_update()
    site.until(lambda: site.ended, "a pod is replaced")
    site.idle()
    assert site.ended == ["mneme-2"], f"the others stay: {site.ended}"
    harness.terminate_all([update], SECONDS)
    site.apply("2")
    site.finish_update(site.start_update(), "2")
    assert site.ended == ["mneme-2", "mneme-2"], f"the way back replaces only the broken pod: {site.ended}"


def an_update_without_a_majority_evicts_nothing(site):
    site.settle("mneme-0", "mneme-1")
    site.idle()  # until the budget has counted them
    site.apply("3")
    update = site.start_update()
    site.until(lambda: "disruption budget" in site.log.read_text(), "the script names the budget")
    assert not site.ended and update.poll() is None, f"evicted: {site.ended}"
    harness.terminate_all([update], SECONDS)


def all_pods_restart_at_once(site):
    site.kubectl("delete", "pods", "--selector", "app.kubernetes.io/name=mneme", "--wait=false")
    site.until(lambda: set(site.ended) == PODS, "all pods have ended")
    site.settle()
    assert {site.image(name) for name in PODS} == {"3"}, "the pods return with the newest template"


def two_updates_at_once_keep_the_majority(site):
    site.kubectl("rollout", "restart", "statefulset", "mneme")
    other = site.start_update()
    site.finish_update(site.start_update(), "3")
    assert other.wait(SECONDS) == 0 and sorted(site.ended) == sorted(PODS), f"each is replaced once: {site.ended}"


def test_no_update_of_the_shipped_manifest_takes_the_majority(plane):
    """Each step begins with the pods and the image that the previous step has left."""
    site = Installation(plane, "shipped")
    site.settle()
    an_update_waits_for_a_lower_pod(site)
    a_broken_image_stops_at_one_pod(site)
    an_update_without_a_majority_evicts_nothing(site)
    all_pods_restart_at_once(site)
    two_updates_at_once_keep_the_majority(site)
