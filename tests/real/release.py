"""Makes a release twice, and uses its image and its archive where no other library than glibc exists.

The image's file system is that bare root. No container engine runs: skopeo reads the image, and the test starts its
command with its user and variables.
"""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import harness
from harness import wait_until
from support.certificates import Authority
from support.s3_server import S3Server

SOURCE = Path(__file__).resolve().parents[2]
# The cluster cannot recover in time, so this seed fails in every build.
FAILING = ["--seed", "7", "--set", "latency=500ms", "heal_timeout=1s", "duration=2s"]
COMPOSE = """
services:
  store:
    image: mneme:VERSION
    environment: {MNEME_NO_AUTH: "true"}
    healthcheck: {test: mneme client PING}
x-mneme: {duration: 2s}
"""


def output(*command: object, code: int = 0) -> str:
    done = harness.run([str(word) for word in command], 300)
    assert done.returncode == code, f"{command}: exit code {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


class BareRoot:
    """The files of the image. command() has the effect of `podman run`."""

    def __init__(self, image: Path) -> None:
        self.path = Path(harness.temporary_directory())
        self.path.chmod(0o755)
        for transport in "docker-archive", "oci-archive":  # the copy checks each digest
            copy = Path(harness.temporary_directory())
            output("skopeo", "--insecure-policy", "copy", f"{transport}:{image}", f"dir:{copy}")
        manifest = json.loads((copy / "manifest.json").read_text())
        self.settings = json.loads((copy / manifest["config"]["digest"].split(":")[1]).read_text())["config"]
        output("tar", "-xf", copy / manifest["layers"][0]["digest"].split(":")[1], "-C", self.path)
        for folder in "dev", "proc", "sys":
            (self.path / folder).mkdir()
        (self.path / "etc/hosts").write_text("127.0.0.1 localhost\n")  # as an engine does; guests need the file

    def command(self, *words: object) -> list[str]:
        """After a mere chroot, Linux would refuse the user namespaces of guests."""
        enter = ('mount --bind "$0" "$0"; cd "$0"; mount --rbind /dev dev; mount --rbind /proc proc; '
                 'pivot_root . run; exec /usr/sbin/chroot "$@"')
        return ["unshare", "--mount", "sh", "-ec", enter, str(self.path), f"--userspec={self.settings['User']}", "/",
                "env", "-i", "-C", self.settings["WorkingDir"], "HOME=/tmp", *self.settings["Env"], *map(str, words)]

    def run(self, *words: object, code: int = 0) -> str:
        return output(*self.command(*words), code=code)


def make_release(binary: str) -> Path:
    folders = [Path(harness.temporary_directory()) for _ in range(2)]
    for folder, mask in zip(folders, (0o077, 0o022)):
        os.umask(mask)  # the test has a process of its own
        output(SOURCE / "script/release", binary, folder)
    first, second = ((folder / "SHA256SUMS").read_text() for folder in folders)
    assert first == second, f"the same binary gives the same files:\n{first}{second}"
    checked = output("env", "-C", folders[0], "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS")
    assert checked.count(": OK") == 3, f"SHA256SUMS lists the three files: {checked}"
    patterns = re.findall(r"mneme-\*[\w*.-]+", (SOURCE / ".github/workflows/release.yml").read_text())
    assert patterns and all(len(list(folders[0].glob(pattern))) == 1 for pattern in patterns), (
        f"the workflow finds its files: {patterns}")
    return folders[0]


def node_serves_tls_and_backs_up(root: BareRoot) -> None:
    authority = Authority(root.path / "tmp")
    certificate, key = authority.issue("node")
    os.chmod(key, 0o644)
    tls = [word.removeprefix(str(root.path)) for word in authority.flags((certificate, key))]
    log = root.path / "node.log"
    node = harness.start(root.command("MNEME_REQUIREPASS=sesame", *root.settings["Entrypoint"], *root.settings["Cmd"],
                                      *tls), log)
    wait_until(lambda: harness.listens(6399) or node.poll() is not None, 60, "the node listens")
    assert node.poll() is None, f"the image's command runs a node: {log.read_text()}"
    storage = S3Server()
    tool = ["MNEME_PASSWORD=sesame", *(f"{name}={value}" for name, value in storage.variables.items()), "mneme"]
    root.run(*tool, "cluster", "init", *tls)
    assert "OK" in root.run(*tool, "client", *tls, "SET", "k", "v"), "the node takes a write"
    root.run(*tool, "backup", "s3://bucket/nightly", *tls)
    assert storage.objects, "the backup has reached S3"
    harness.terminate_all([node], 30)


def guests_run(root: BareRoot, image: Path) -> None:
    """Real nodes are the archive's program in a simulated machine; the Compose file has the image."""
    folder = root.path / "tmp/stack"
    (folder / "images").mkdir(parents=True)
    shutil.copy(image, folder / "images")
    (folder / "compose.yaml").write_text(COMPOSE.replace("VERSION", image.name.split("-")[1]))
    for scenario in "real-nodes", "/tmp/stack/compose.yaml":
        report = harness.as_json(root.run("mneme", "sim", scenario, "--seed", "1", "--json"))
        assert report["passed"] == 1, f"{scenario} passes: {report}"


def archive_runs_anywhere(root: BareRoot, archive: Path, binary: str) -> None:
    shutil.rmtree(root.path / "usr/local")
    folder = root.path / "opt/any folder"
    folder.mkdir(parents=True)
    output("tar", "-xzf", archive, "-C", folder, "--strip-components=1")
    (root.path / "usr/bin/mneme").symlink_to("/opt/any folder/bin/mneme")
    report = harness.as_json(root.run("mneme", "sim", "--seeds", "1..2", "--verify", "--json"))
    assert report["passed"] == 2, f"two seeds pass: {report}"
    root.run("mneme", "sim", *FAILING, code=1)
    root.run("mneme", "replay", "cases/kv-7.case", code=1)
    root.run("mneme", "explain", "cases/kv-7.case", "--html", "/tmp/report.html", code=1)
    assert (root.path / "tmp/report.html").stat().st_size > 0, "explain writes its page"

    program = folder / "bin/mneme"
    address = next(line.split()[0] for line in output("nm", program).splitlines() if line.endswith(" main"))
    assert "main.cc:" in output("addr2line", "-e", program, address), "the program has its line numbers"
    for library in "libssl.so.3", "libcurl.so.4":
        notices = list((folder / "share/doc/mneme/libraries").glob(f"{library.split('.')[0]}*.copyright"))
        assert (folder / "lib/mneme" / library).exists() and notices, f"the archive has {library} and its licence"
    manual = folder / "share/doc/mneme"
    notices = output("python3", "-B", SOURCE / "script/notices.py", binary)
    assert notices in (manual / "copyright").read_text(), "the archive has the notices of the code in the program"
    for page in manual / "README.md", *manual.rglob("*.md"):
        for link in re.findall(r"\]\(([\w./-]+)[#)]", page.read_text()):
            assert (page.parent / link).exists(), f"the archive has {link}, to which {page.name} links"
    output(folder / "share/mneme/script/image", "--help")


@pytest.mark.namespace(all_users=True)
@pytest.mark.timeout(1200)
def test_the_release_is_reproducible_and_runs_in_a_bare_root(binary: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """One test, because each test with namespaces would have to make the release again."""
    for tool in "dpkg-shlibdeps", "patchelf", "skopeo", "openssl":
        if not shutil.which(tool):
            pytest.skip(f"{tool} is not installed")
    monkeypatch.setenv("SOURCE_DATE_EPOCH", "1700000000")  # a copy without git would take the present time
    release = make_release(binary)
    [image], [archive] = release.glob("*-image-*.tar"), release.glob("*.tar.gz")
    root = BareRoot(image)
    node_serves_tls_and_backs_up(root)
    has_namespaces = subprocess.run(["setpriv", "--reuid=6399", "unshare", "--user", "true"]).returncode == 0
    if has_namespaces or os.environ.get("MNEME_TEST_GUESTS") == "required":
        guests_run(root, image)
    archive_runs_anywhere(root, archive, binary)
