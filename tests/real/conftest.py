"""Options, fixtures and markers of the tests with real nodes. docs/internals/TESTING.md shows how to run them.

    def test_a_write_survives_the_leader(start_cluster):
        cluster = start_cluster()
        cluster.leader().connect().call("SET", "key", "value")
        cluster.leader().kill()
        assert cluster.leader().connect().call("GET", "key") == b"value"

The processes, directories and ports that a test gets from harness.py are released at its end. Those of a fixture with
a wider scope are released with that fixture.
"""
import os
import resource
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import harness
from support import namespace
from support.capped_nodes import cannot_be_capped
from support.layouts import SHARDS, Store
from support.redis_servers import Redis

ROOT = Path(__file__).resolve().parents[2]
MAX_SHOWN_LOGS = 12
MAX_SHOWN_LOG_BYTES = 3000

# Tests read these with the fixture `option`, and choose their own defaults. Name: type and help.
OPTIONS = {
    "mneme": (os.path.abspath, "the binary; default: build/release/mneme"),
    "server": (str, "the program that takes the place of redis-server: another release, or valkey-server"),
    "old": (os.path.abspath, "the binary of the previous release, for upgrade.py and keyspace_scan.py"),
    "kubernetes": (os.path.abspath, "the folder with kube-apiserver, kube-controller-manager, kubectl and etcd"),
    "s3": (str, "an unused s3://BUCKET/PREFIX on the server that the variables AWS_* name, for backup_generations.py"),
    "keep": (os.path.abspath, "where a test saves its history, screenshots or golden files"),
    "seed": (int, "the seed of a test that draws its input"),
    "rounds": (int, "how often a test repeats its fault or its draw"),
    "commands": (int, "how many commands or inputs a test draws"),
    "only": (str, "the modules of support/generators that differential.py uses, separated by commas"),
    "memory": (int, "--max-memory in MiB, for beyond_memory.py and large_values.py"),
    "queue": (int, "MiB of each queue in large_values.py"),
    "outage": (int, "seconds of the outage in packet_loss.py"),
    "record": (bool, "transcripts.py writes the replies of redis-server into the transcripts"),
    "node": (bool, "a node takes the place of redis-server in transcripts.py and type_model.py"),
}


def pytest_addoption(parser):
    group = parser.getgroup("mneme")
    for name, (kind, text) in OPTIONS.items():
        how = {"action": "store_true"} if kind is bool else {"type": kind}
        group.addoption(f"--{name}", default=None, help=text, **how)


def pytest_configure(config):
    Redis.program = config.getoption("server") or Redis.program
    if namespace.is_inside():
        namespace.enter()


def pytest_sessionfinish(session, exitstatus):
    """Lets ctest show a file as skipped if all its tests were skipped."""
    outcomes = session.config.pluginmanager.get_plugin("terminalreporter").stats
    has_failed = exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED)
    if "skipped" in outcomes and "passed" not in outcomes and not has_failed:
        session.exitstatus = harness.SKIPPED


# --- Programs

@pytest.fixture(scope="session")
def option(pytestconfig):
    """option("seed", 1) returns the value of --seed, or else the default."""
    def value_of(name, default=None):
        value = pytestconfig.getoption(name)
        return default if value is None else value

    return value_of


@pytest.fixture(scope="session")
def binary(option):
    """The path of mneme."""
    path = option("mneme", str(ROOT / "build/release/mneme"))
    if not os.path.isfile(path):
        pytest.fail(f"{path} does not exist: run script/build, or give --mneme", pytrace=False)
    return path


@pytest.fixture(scope="session")
def memory_can_be_capped(binary):
    """Skips the test if the binary cannot run under the `ulimit -d` of support/capped_nodes.py."""
    if reason := cannot_be_capped(binary):
        pytest.skip(reason)


@pytest.fixture(scope="session")
def built_program(binary):
    """built_program("tests/type_model") returns the path of another program of the binary's build folder."""
    def path_of(name):
        path = Path(binary).parent / name
        if not path.is_file():
            pytest.fail(f"{path} does not exist: build the target {path.name}", pytrace=False)
        return str(path)

    return path_of


@pytest.fixture(scope="session")
def server():
    """The program of --server, by default redis-server. Skips the test if it is not installed."""
    if not shutil.which(Redis.program):
        pytest.skip(f"{Redis.program} is not installed")
    return Redis.program


# --- Servers and disks

@pytest.fixture
def directory():
    """An empty directory, as a str. Its path is short enough for a Unix socket, unlike that of tmp_path."""
    return harness.temporary_directory()


@pytest.fixture(scope="module")
def small_segments():
    """Gives all nodes of a file log segments of 2 MiB, unless they have --segment.

    A new node fills two segments with zeros, which at the default size is most of the cost of its start. This is for
    files that write little, and that test neither the defaults nor the disk.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MNEME_SEGMENT", "2")
        yield


@pytest.fixture(scope="session")
def start_node(binary):
    """start_node(*flags, **options) returns a single harness.Node that serves, with a directory of its own."""
    def start(*flags, **options):
        return harness.Node(binary, harness.temporary_directory(), flags=flags, **options).started()

    return start


@pytest.fixture(scope="session")
def start_cluster(binary):
    """start_cluster(*flags, **options) returns a harness.Cluster that serves: by default three nodes and one shard."""
    def start(*flags, **options):
        return harness.Cluster(binary, flags=flags, **options).start()

    return start


@pytest.fixture(scope="session")
def start_redis(server):
    """start_redis(*flags) returns a started Redis, which is also a connection to it."""
    return Redis


@pytest.fixture
def redis_7_0(server, start_redis, monkeypatch):
    """A started Redis 7.0. Skips the test with another version, whose error texts and events differ."""
    if " v=7.0." not in harness.run([server, "--version"]).stdout:
        pytest.skip(f"{server} is not Redis 7.0")
    monkeypatch.setenv("LC_ALL", "C")  # Redis compares strings by its locale
    return start_redis("--hz", 100)


@pytest.fixture(scope="module", params=[1, SHARDS], ids=lambda shards: f"shards={shards}")
def shared_store(request, binary):
    if os.path.basename(binary) != "valkey-server":
        return Store(binary, request.param)
    if request.param != 1:
        pytest.skip("Valkey has no shards")
    return Store(binary, None)


@pytest.fixture
def store(shared_store):
    """An empty Store. The test runs with 1 shard and with 16, on nodes that the tests of its file share.

    With the path of valkey-server (9.1 or later) as --mneme, the test checks its own expectations.
    """
    with shared_store.emptied():
        yield shared_store


@pytest.fixture
def small_disk():
    """small_disk(path, size) makes a directory with a tmpfs of `size` bytes. The test needs the marker `namespace`."""
    mounted = []

    def mount(path, size):
        os.makedirs(path, exist_ok=True)
        namespace.small_disk(path, size)
        mounted.append(path)
        return path

    yield mount
    for path in mounted:
        subprocess.run(["umount", "--lazy", path], check=True)


@pytest.fixture(scope="module")
def limit_open_files():
    """limit_open_files(count) sets this process's limit until the file's tests end. Skips if that is not allowed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)

    def limit(count):
        if hard < count:
            pytest.skip(f"this machine allows only {hard} open files per process")
        resource.setrlimit(resource.RLIMIT_NOFILE, (count, hard))

    yield limit
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.fixture
def disk_image():
    """disk_image("ext4", size) returns a directory with a new file system, which is kept in an image file.

    Only root may mount an image, so the test needs the marker `namespace(all_users=True)`.
    """
    mounted = []

    def mount(kind, size):
        assert namespace.is_inside(), "this would change the host: use the marker `namespace`"
        folder = harness.temporary_directory()
        image, path = f"{folder}/image", f"{folder}/disk"
        os.mkdir(path)
        with open(image, "wb") as file:
            file.truncate(size)
        subprocess.run([f"mkfs.{kind}", "-q", image], check=True, stdout=subprocess.DEVNULL)
        if (done := harness.run(["mount", "-o", "loop", image, path])).returncode != 0:
            pytest.skip(f"this machine cannot mount an image of {kind}: {done.stderr.strip()}")
        mounted.append(path)
        return path

    yield mount
    for path in mounted:
        subprocess.run(["umount", "--lazy", path], check=True)


# --- Clean-up and logs

@pytest.fixture(autouse=True)
def clean_up_after_test():
    since = harness.mark()
    yield
    harness.clean_up(since)


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """Releases what a fixture with a wider scope than one test has started, after the fixture's own teardown."""
    if fixturedef.scope == "function":
        yield
        return
    marks = [harness.mark()]
    request.addfinalizer(lambda: harness.clean_up(*marks))
    yield
    marks.append(harness.mark())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    """Adds the ends of the processes' logs to the report of a failure."""
    report = (yield).get_result()
    if not report.failed:
        return
    for path in filter(os.path.isfile, harness.logs()[-MAX_SHOWN_LOGS:]):
        with open(path, "rb") as log:
            log.seek(max(os.path.getsize(path) - MAX_SHOWN_LOG_BYTES, 0))
            report.sections.append((f"End of {path}", log.read().decode(errors="replace")))


# --- The marker `namespace`

class NamespacedTest(pytest.Item):
    """Stands for a test with the marker `namespace`, and runs that test in a second pytest under unshare.

    A process cannot leave a user namespace, so this one must not enter it. The second pytest sets up all fixtures.
    """

    def __init__(self, *, test, **options):
        super().__init__(**options)
        self.test = test
        self.add_marker(pytest.mark.timeout(0))  # the second pytest enforces the limit

    def reportinfo(self):
        return self.test.reportinfo()

    def runtest(self):
        options = self.test.get_closest_marker("namespace").kwargs
        if why := namespace.why_forbidden(**options):
            pytest.skip(why)
        command = [*namespace.unshare_command(**options), sys.executable, "-B", "-m", "pytest", "--quiet",
                   f"--capture={self.config.getoption('capture')}", f"{self.path}::{self.nodeid.partition('::')[2]}"]
        for name in OPTIONS:
            if (value := self.config.getoption(name)) is not None:
                command.append(f"--{name}" if value is True else f"--{name}={value}")
        reason = "skipped in its namespaces"
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, errors="replace") as process:
            for line in process.stdout:
                print(line, end="", flush=True)
                if line.startswith("SKIPPED "):
                    reason = line.partition(": ")[2].strip()
        if process.returncode == harness.SKIPPED:
            pytest.skip(reason)
        if process.returncode != 0:
            pytest.fail(f"pytest in the namespaces has ended with {process.returncode}; see its output", pytrace=False)


@pytest.hookimpl(trylast=True)  # after -k and -m have chosen the tests
def pytest_collection_modifyitems(items):
    if namespace.is_inside():
        return
    for index, item in enumerate(items):
        if item.get_closest_marker("namespace"):
            items[index] = NamespacedTest.from_parent(item.parent, name=item.name, test=item)
