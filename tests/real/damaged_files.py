"""Tests what `mneme verify`, `mneme inspect` and a node make of damaged, missing and foreign files.

--rounds is the number of bits that are flipped in each file, one at a time; --seed chooses them.
"""

import contextlib
import ctypes
import pathlib
import random
import shutil
import struct
import tarfile

import pytest

import harness
from harness import Closed, Connection, ErrorReply, Node
from support.exit_codes import CONFIGURATION, IO, UNAVAILABLE, USAGE

FLAGS = ["--segment", "1", "--checkpoint", "1"]
RELEASED = pathlib.Path(__file__).resolve().parents[1] / "golden/released/764077c/single.tar.xz"
KEYS = 300
ODD_KEY = b"odd\n\x1b[31m\xff"
SECTOR = 512
FOOTER = 72


def xxh3(data, seed=0):
    function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    function.argtypes, function.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64], ctypes.c_uint64
    return function(data, len(data), seed)


def value_of(number):
    return random.Random(number).randbytes(8000)


def fill(node):
    """Writes all kinds of entries, and enough for checkpoints."""
    commands = [["SET", ODD_KEY, 'say "hi"', "EX", 100_000], ["HSET", "small", "a", "b"]]
    commands += [["HSET", "large", f"field{i}", i] for i in range(200)]
    commands += [["SET", f"key:{i}", value_of(i)] for i in range(KEYS)]
    connection = Connection(node.port)
    for begin in range(0, len(commands), 20):
        replies = set(connection.ask_all(commands[begin:begin + 20]))
        assert replies <= {b"+OK\r\n", b":1\r\n"}, f"writes succeed: {replies}"


def stop_when_flushed(node):
    harness.wait_until(lambda: int(node.info("storage")["sorted_bytes"]) > 1 << 20, 20, "there are sorted files")
    assert node.terminate() == 0, "SIGTERM ends the node"


@pytest.fixture(scope="module")
def stopped_single(start_node):
    node = start_node(*FLAGS)
    fill(node)
    stop_when_flushed(node)
    return node


@pytest.fixture
def single(binary, stopped_single):
    """A stopped node without peers, whose files the test may change."""
    node = Node(binary, harness.temporary_directory(), port=stopped_single.port, flags=FLAGS)
    shutil.copytree(stopped_single.data, node.data)
    return node


@pytest.fixture(scope="module")
def follower(start_cluster):
    """A stopped node of a running cluster. `intact` is a copy of its directory."""
    cluster = start_cluster(*FLAGS, "--snapshot-rate", "50mb")
    fill(cluster.nodes[0])
    leader = cluster.leader()
    node = next(node for node in cluster.nodes if node is not leader)
    stop_when_flushed(node)
    node.intact = shutil.copytree(node.data, f"{cluster.directory}/intact")
    return node


@pytest.fixture
def member(follower, directory):
    """The directory of a member of a cluster, which the test may change."""
    return pathlib.Path(shutil.copytree(follower.intact, f"{directory}/member"))


@pytest.fixture
def released(directory):
    """A directory that the first release has written."""
    with tarfile.open(RELEASED) as tar:
        tar.extractall(f"{directory}/released")
    return pathlib.Path(directory, "released/n1")


def contents(data):
    return {path: path.read_bytes() for path in data.rglob("*") if path.is_file() and path.name != "LOCK"}


@contextlib.contextmanager
def replaced(path, content):
    """Gives a file other content for a while; None removes it."""
    original = path.read_bytes()
    path.unlink() if content is None else path.write_bytes(content)
    yield
    path.write_bytes(original)


def flipped(content, bit):
    changed = bytearray(content)
    changed[bit // 8] ^= 1 << bit % 8
    return bytes(changed)


def refused(command, code, *words):
    """Requires the exit code, and one sentence with all the words."""
    done = harness.run(command, 20)
    sentences = [line for line in done.stderr.splitlines() if line.startswith("mneme: ")]
    assert done.returncode == code and len(sentences) == 1 and all(word in sentences[0] for word in words), (
        f"{command[1:]} exits with {code} and one sentence with {words}, not {done.returncode}: {done.stderr}")
    return done


def files_in_use(binary, data):
    """All files of a directory that hold data. A node that stops may leave others, such as a part of a flush."""
    files = [path for path in contents(data) if path.parent in (data, data / "wal") and path.suffix != ".tmp"]
    for group in data.glob("group-*"):
        for path in group.glob("checkpoint-" + "?" * 16):
            with replaced(path, None):
                if harness.run([binary, "verify", data]).returncode == 0:
                    assert len(list(group.iterdir())) > 1, f"verify misses the only checkpoint of {group}"
                    continue
            listed = harness.run([binary, "inspect", "manifest", path]).stdout.split()
            files += [path, *(data / word for word in listed if word.startswith("sorted/"))]
    return sorted(path for path in set(files) if path.read_bytes().strip(b"\0"))


def require_flips_found(binary, data, kinds, option):
    """Flips bits at the ends of each file and at seeded places. `kinds`: beginnings of names that must occur."""
    r = random.Random(option("seed", 1))
    files = files_in_use(binary, data)
    names = [str(path.relative_to(data)) for path in files]
    assert all(any(name.startswith(kind) for name in names) for kind in kinds), f"{names} has all of {kinds}"
    for path, name in zip(files, names):
        content = path.read_bytes()
        written = len(content.rstrip(b"\0") if path.name.startswith("wal-") else content)
        bits = [0, 8 * written - 1, *(r.randrange(8 * written) for _ in range(option("rounds", 4)))]
        if path.name.startswith("wal-"):  # the second copy of the header, and the summary with its copies
            bits += [8 * sector * SECTOR + r.randrange(8 * SECTOR) for sector in (1, 2, 3)]
        for bit in bits:
            with replaced(path, flipped(content, bit)):
                try:
                    refused([binary, "verify", data], IO, name)
                except AssertionError as failure:
                    pytest.fail(f"bit {bit} of {name}: {failure}")
    harness.require_intact(binary, data)
    print(f"  flipped bits found in {', '.join(names)}", flush=True)


@pytest.mark.timeout(0)
def test_verify_finds_a_flipped_bit_in_each_file(binary, member, option):
    kinds = ["identity", "identity-copy", "map", "peers", "wal/wal-", "wal/anchor-", "group-2/", "sorted/"]
    require_flips_found(binary, member, kinds, option)


@pytest.mark.timeout(0)
def test_verify_finds_a_flipped_bit_in_each_file_of_the_first_release(binary, released, option):
    require_flips_found(binary, released, ["identity", "map", "wal/wal-", "group-2/"], option)


def test_verify_finds_missing_files_and_those_of_another_cluster(binary, member, stopped_single):
    data, other = member, pathlib.Path(stopped_single.data)
    for path in files_in_use(binary, data):
        name = str(path.relative_to(data))
        is_segment = path.name.startswith("wal-")
        # A node needs neither the file peers nor, in general, its oldest segment.
        if name != "peers" and (not is_segment or path != min(data.glob("wal/wal-*"))):
            with replaced(path, None):
                refused([binary, "verify", data], IO, name, "missing")
        if name.startswith(("wal/anchor", "sorted/", "map", "identity-copy")) or is_segment:
            pattern = "wal/wal-*" if is_segment else "sorted/*" if name.startswith("sorted/") else name
            foreign = min(other.glob(pattern)) if not is_segment else other / name
            if foreign.exists() and foreign.read_bytes().strip(b"\0"):
                with replaced(path, foreign.read_bytes()):
                    refused([binary, "verify", data], IO, name)


def test_verify_warns_of_a_file_of_another_program(binary, member):
    (member / "sorted/notes.txt").write_text("x")
    done = harness.run([binary, "verify", member])
    assert done.returncode == 0 and "sorted/notes.txt is not a file of Mneme" in done.stderr, str(done)


def test_verify_never_writes(binary, member):
    def state():
        return contents(member), {path: path.stat().st_mtime_ns for path in [member, *member.rglob("*")]}

    (member / "LOCK").unlink()
    before = state()
    harness.require_intact(binary, member)
    after = state()
    assert before == after, "verify changes no file, and creates none"


def test_verify_refuses_what_is_no_data_directory(binary, member):
    refused([binary, "verify", member.parent / "nothing"], USAGE, "there is no directory")
    refused([binary, "verify", member.parent], USAGE, "is not a data directory")


def test_verify_refuses_the_directory_of_a_running_node(binary, single):
    refused([binary, "verify", single.started().data], UNAVAILABLE, "in use")


def with_version(path, version):
    """The content of a sorted file or a manifest with another format version, and with valid checksums."""
    content = bytearray(path.read_bytes())
    if path.parent.name == "sorted":
        struct.pack_into("<I", content, len(content) - FOOTER + 8, version)
        struct.pack_into("<Q", content, len(content) - 8, xxh3(bytes(content[-FOOTER:-8])))
    else:
        struct.pack_into("<I", content, 24, version)
        struct.pack_into("<Q", content, 8, xxh3(bytes(content[16:]), xxh3(bytes(16) + bytes(content[:8]))))
    return bytes(content)


# The kind of file, its new content, the exit code, and words of the error. `foreign`: a sorted file of another cluster.
HARMS = {
    "missing-file": ("file", lambda path, foreign: None, IO, "missing"),
    "short-file": ("file", lambda path, foreign: path.read_bytes()[:-1000], IO, "bytes instead of"),
    "flipped-file": ("file", lambda path, foreign: flipped(path.read_bytes(), 8 * path.stat().st_size - 200),
                     IO, "checksum"),
    "foreign-file": ("file", lambda path, foreign: foreign, IO, "is damaged"),
    "foreign-file-of-the-same-size": (
        "file", lambda path, foreign: foreign.rjust(size := path.stat().st_size, b"\0")[-size:], IO, "is damaged"),
    "newer-file": ("file", lambda path, foreign: with_version(path, 2), CONFIGURATION, "format version 2"),
    "missing-manifest": ("manifest", lambda path, foreign: None, IO, ""),
    "flipped-manifest": ("manifest", lambda path, foreign: flipped(path.read_bytes(), 500), IO, "checksum"),
    "newer-manifest": ("manifest", lambda path, foreign: with_version(path, 8), CONFIGURATION, "format version 8"),
}


@pytest.mark.parametrize("kind, harm, code, words", HARMS.values(), ids=HARMS)
def test_a_single_node_refuses_a_bad_file_and_changes_nothing(binary, single, follower, kind, harm, code, words):
    data = pathlib.Path(single.data)
    path = next(path for path in files_in_use(binary, data)
                if (path.name.startswith("group-2-") if kind == "file" else path.parent.name == "group-2"))
    foreign = min(pathlib.Path(follower.intact).glob("sorted/*")).read_bytes()
    with replaced(path, harm(path, foreign)):
        before = contents(data)
        done = refused(single.command, code, str(path.relative_to(data)), words)
        print(f"  {code}  {done.stderr.splitlines()[-1]}", flush=True)
        # Recovery of the log comes first, and removes a spare segment, which has only zeros.
        changed = {one for one, held in set(before.items()) ^ set(contents(data).items()) if held.strip(b"\0")}
        assert not changed, f"the node changes nothing, but it has changed {changed}"
        refused([binary, "verify", data], code, str(path.relative_to(data)), words)


def damage_values(node):
    """Flips a bit in a value in the middle of each sorted file, which a node does not read when it starts."""
    for path in pathlib.Path(node.data).glob("sorted/group-2-*"):
        if content := path.read_bytes():
            path.write_bytes(flipped(content, 4 * len(content)))


def test_a_damaged_block_ends_a_single_node(single):
    damage_values(single)
    single.start()
    harness.wait_until(lambda: harness.listens(single.port) or not single.alive(), 20, "the node starts")
    with contextlib.suppress(Closed, ConnectionRefusedError):
        connection = Connection(single.port)
        for i in range(KEYS):
            reply = connection.attempt("GET", f"key:{i}")
            assert isinstance(reply, ErrorReply) or reply == value_of(i), f"key:{i} is neither absent nor changed"
    harness.wait_until(lambda: not single.alive(), 20, "the node ends")
    last = single.output().splitlines()[-1]
    assert single.process.returncode == IO and "sorted/group-2-" in last and "checksum" in last, (
        f"the node exits with {IO} and names the file, not with {single.process.returncode}: {last}")


def test_peers_restore_a_damaged_block(binary, follower):
    damage_values(follower)
    connection = Connection(follower.started().port)
    assert connection.ask("READONLY") == b"+OK\r\n", "the node reads from its own replica"
    for i in range(KEYS):
        reply = harness.wait_until(lambda: (got := connection.ask("GET", f"key:{i}"))[:1] != b"-" and got, 20, "a read")
        assert harness.bulk(reply) == value_of(i), f"key:{i} has its value"
    harness.wait_until(lambda: "will restore this one" in follower.output(), 20, "the node reports the damage")
    harness.wait_until(lambda: follower.info("storage")["stored_keys"] == str(KEYS + 3), 30, "the replica is restored")
    assert follower.terminate() == 0, "SIGTERM ends the node"
    harness.require_intact(binary, follower.data)


def test_inspect_shows_manifests_entries_and_blocks(binary, single, released):
    def output(*arguments):
        done = harness.run([binary, "inspect", *arguments])
        assert done.returncode == 0, f"inspect {arguments}: {done.stderr}"
        return done.stdout

    data = pathlib.Path(single.data)
    used = files_in_use(binary, data)
    manifest = next(path for path in used if path.parent.name == "group-2")
    files = [path for path in used if path.name.startswith("group-2-")]
    assert "manifest, format version 6" in output("manifest", manifest), "inspect shows the version"
    assert "checkpoint with the whole state" in output("manifest", released / "group-2"), "it reads old checkpoints"
    entries = "".join(output("file", file, "--entries") for file in files)
    for expected in (r'head "odd\x0a\x1b[31m\xff": string "say \"hi\"", version', r'expiry "odd\x0a', 'hash "a"="b"',
                     'head "large": hash of 200 fields', "page 1 of generation", 'scan "key:0" at position',
                     '"... (8000 bytes)'):
        assert expected in entries, f"inspect file --entries shows {expected}"
    assert entries.isascii() and "\x1b" not in entries, "the bytes of users are escaped"
    rows = [line.split()[:2] for line in output("file", files[0]).splitlines()[4:]]
    ends = [int(offset) + int(size) for offset, size in rows]
    assert [int(offset) for offset, _ in rows] == [0, *ends[:-1]] and ends[-1] == files[0].stat().st_size, (
        "the blocks cover the file")
    with replaced(files[0], flipped(files[0].read_bytes(), 0)):
        done = refused([binary, "inspect", "file", files[0]], IO, files[0].name, "the block at byte 0")
        assert len(done.stdout.splitlines()) == len(rows) + 4, "inspect continues after a damaged block"
    refused([binary, "inspect", "file", manifest], IO, "sorted file")
    refused([binary, "inspect", "manifest", files[0]], IO, files[0].name)
    refused([binary, "inspect", "manifest", data], USAGE, "has no checkpoints")
