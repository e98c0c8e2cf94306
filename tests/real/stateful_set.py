"""The life of the StatefulSet in docs/deploy/kubernetes.yaml, with processes in network namespaces for pods.

Arguments, variables, volumes, names and probes come from the manifest. The test plays the kubelet and the cluster's
DNS, which is a hosts file. Every start of a pod gives it a new address, and its old address goes silent.
kubernetes_updates.py tests what the controllers do with the manifest.
"""

import contextlib
import http.client
import itertools
import os
import re
import shutil
from pathlib import Path

import pytest

import harness
from harness import Connection, wait_until
from support import namespace

yaml = pytest.importorskip("yaml")

MANIFEST = list(yaml.safe_load_all((Path(__file__).parents[2] / "docs/deploy/kubernetes.yaml").read_text()))
SET = next(one for one in MANIFEST if one["kind"] == "StatefulSet")
CONTAINER = SET["spec"]["template"]["spec"]["containers"][0]
PORTS = {port["name"]: port["containerPort"] for port in CONTAINER["ports"]}
NAMESPACE = "shop"
SECRET = {"secret": "what-only-the-pods-of-this-test-know", "password": "sesame"}
FASTER = {"MNEME_ELECTION_TIMEOUT": "400", "MNEME_HEARTBEAT": "80"}
KEYS = [f"key{i}" for i in range(100)]
SECONDS = 60  # of each wait


class Pod:
    host_numbers = itertools.count(1)

    def __init__(self, binary, ordinal):
        self.binary = binary
        self.name = f"{SET['metadata']['name']}-{ordinal}"
        self.root = Path(harness.temporary_directory())
        self.mounts = {mount["name"]: mount["mountPath"] for mount in CONTAINER["volumeMounts"]}
        self.volume("secrets").mkdir(parents=True)
        for name, text in SECRET.items():
            (self.volume("secrets") / name).write_text(text)
            (self.volume("secrets") / name).chmod(0o440)
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        self.variables = {}
        for entry in CONTAINER["env"]:
            match entry:
                case {"valueFrom": {"fieldRef": {"fieldPath": field}}}:
                    value = fields[field]
                case {"valueFrom": {"secretKeyRef": {"key": key}}}:
                    value = SECRET[key]
                case _:
                    value = self.expanded(entry["value"])
            self.variables[entry["name"]] = value

    def volume(self, name):
        return Path(f"{self.root}{self.mounts[name]}")

    def expanded(self, text):
        for name, path in self.mounts.items():
            text = text.replace(path, str(self.volume(name)))
        return re.sub(r"\$\((\w+)\)", lambda found: self.variables[found[1]], text)

    def start(self, arguments=CONTAINER["args"]):
        self.host = namespace.Host(next(self.host_numbers))
        (self.volume("data") / "lost+found").mkdir(parents=True, exist_ok=True)
        self.process = harness.start([*self.host.wrapper, self.binary, *map(self.expanded, arguments)],
                                     self.root / "log", {**self.variables, **FASTER, "MNEME_SECRET": None})
        wait_until(lambda: self.passes("startupProbe"), SECONDS, f"{self.name} has started")

    def vanish(self):
        self.host.drop("meta l4proto tcp")
        self.process.kill()
        self.process.wait()
        (self.root / "log").unlink()

    def log(self):
        return (self.root / "log").read_text()

    def passes(self, probe):
        assert self.process.poll() is None, f"{self.name} has ended: {self.log()}"
        get = CONTAINER[probe]["httpGet"]
        connection = http.client.HTTPConnection(self.host.address, PORTS[get["port"]], timeout=10)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", get["path"])
            return connection.getresponse().status == 200
        return False

    def require_waiting(self):
        wait_until(lambda: "waiting for" in self.log(), SECONDS, f"{self.name} says for whom it waits")
        assert self.passes("livenessProbe") and not self.passes("readinessProbe"), f"{self.name} is only alive"

    def ask(self, *words):
        with contextlib.closing(Connection(PORTS["resp"], host=self.host.address)) as connection:
            return connection.ask_all([("AUTH", SECRET["password"]), words])[1]

    def map(self):
        return harness.as_json(harness.bulk(self.ask("MNEME.MAP")))

    def exec(self, *words):
        return harness.run([*self.host.wrapper, self.binary, *words], env={**os.environ, **self.variables})


def publish(hosts_file, pods):
    domain = f"{SET['spec']['serviceName']}.{NAMESPACE}.svc"
    Path(hosts_file).write_text("".join(f"{pod.host.address} {pod.name}.{domain}\n" for pod in pods))


def wait_for_members(pods, ids):
    """Waits until the pods are ready and know just these nodes. Returns the id of their cluster."""
    for pod in pods:
        wait_until(lambda: pod.passes("readinessProbe"), SECONDS, f"{pod.name} is ready")
        wait_until(lambda: {node["id"]: node["state"] for node in pod.map()["nodes"] if node["state"] != "removed"}
                   == dict.fromkeys(ids, "up"), SECONDS, f"{pod.name} knows the nodes {ids}")
    clusters = {pod.map()["cluster"] for pod in pods}
    assert len(clusters) == 1, f"the pods are in one cluster: {clusters}"
    return clusters.pop()


@pytest.fixture
def hosts(directory):
    """The path of the hosts file, which is the only source of names."""
    namespace.own_file("/etc/nsswitch.conf", directory, "hosts: files\n")
    return namespace.own_file("/etc/hosts", directory, "")


@pytest.mark.namespace
def test_mistakes_with_founders_are_named(binary, hosts):
    own = "--advertise=127.0.0.1:1"
    for flags, cause in (("--founders=a:1", "needs --advertise"), (f"{own} --founders=a:1,a:1", "a:1 twice"),
                         (f"{own} --founders=a:1,,b:1", "empty entry"), (f"{own} --founders=0.0.0.0:1", "connect"),
                         (f"{own} --founders=a:1 --id=1", "--id"), (f"{own} --founders=a:1 --no-balance", "repair"),
                         (f"{own} --founders=a:1 --copies=2", "add nodes to --founders")):
        done = harness.run([binary, "node", *flags.split()], cwd=harness.temporary_directory())
        assert done.returncode == 2 and cause in done.stderr, f"{flags}: {done.stderr}"


@pytest.mark.namespace
@pytest.mark.parametrize("high, mib", [("max", 600), (400 << 20, 400)], ids=["memory.max", "memory.high"])
def test_the_default_budget_follows_the_control_group(start_node, directory, high, mib):
    group = Path(directory)
    (group / "memory").symlink_to(".")  # where version 1 of cgroups has the files
    (group / "memory.max").write_text(f"{600 << 20}\n")
    (group / "memory.high").write_text(f"{high}\n")
    wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', group]
    node = start_node(wrapper=wrapper)
    assert int(node.info("memory")["maxmemory"]) == (mib << 20) // 100 * 45


def test_the_manifest_starts_all_pods_at_once_and_replaces_none_by_itself():
    service = next(one for one in MANIFEST if one["metadata"]["name"] == SET["spec"]["serviceName"])
    assert service["spec"]["publishNotReadyAddresses"] and SET["spec"]["podManagementPolicy"] == "Parallel", (
        "pods start and get names before any is ready, as they do here")
    assert SET["spec"]["updateStrategy"]["type"] == "OnDelete", "no rolling update can take the majority"


@pytest.mark.namespace
def test_a_new_cluster_has_one_shard(binary, hosts):
    pods = [Pod(binary, ordinal) for ordinal in range(SET["spec"]["replicas"])]
    for pod in pods:
        pod.start()
    publish(hosts, pods)
    wait_for_members(pods, [1, 2, 3])
    assert len(pods[0].map()["shards"]) == 2, "there is one shard beside the shard map"


@pytest.mark.namespace
def test_the_keys_survive_the_loss_of_all_pods_and_one_volume_and_scaling(binary, hosts):
    # This cluster is founded with 16 shards, as earlier releases did by default, and keeps them without the flag.
    pods = [Pod(binary, ordinal) for ordinal in range(SET["spec"]["replicas"])]
    for count, pod in enumerate(pods, 1):
        pod.start([*CONTAINER["args"], "--shards=16"])
        pod.require_waiting()
        publish(hosts, pods[:count])
    cluster = wait_for_members(pods, [1, 2, 3])
    wait_until(lambda: pods[0].ask("MSET", *sorted(KEYS * 2)) == b"+OK\r\n", SECONDS, "the keys are written")

    # All pods are lost at once. Pod 0 returns first, and with an empty volume.
    for pod in pods:
        pod.vanish()
    shutil.rmtree(pods[0].volume("data"))
    pods[0].start()
    publish(hosts, pods)
    pods[0].require_waiting()
    for pod in pods[1:]:
        pod.start()
    publish(hosts, pods)
    assert wait_for_members(pods, [2, 3, 4]) == cluster, "pod 0 has replaced node 1 in the same cluster"
    assert len(pods[0].map()["shards"]) == 17, "the cluster keeps its shards"

    # Scaling up, and down as the manual describes it.
    pods.append(Pod(binary, len(pods)))
    pods[-1].start()
    publish(hosts, pods)
    assert wait_for_members(pods, [2, 3, 4, 5]) == cluster, "a further pod has joined"
    removed = pods[0].exec("cluster", "remove", "5")
    assert removed.returncode == 0, f"cluster remove: {removed.stderr}"
    pods.pop().vanish()

    pods[1].process.terminate()
    assert pods[1].process.wait(SECONDS) == 0, "a pod ends in good order"
    wait_until(lambda: pods[0].ask("MGET", *KEYS) == harness.request(*KEYS), SECONDS,
               "all keys are there, by a majority that needs the new pod 0")
