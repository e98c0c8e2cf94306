"""Tests that a node which cannot or must not start exits with one sentence and the right exit code."""

import os
import re
import shutil
from pathlib import Path

import harness
from harness import Cluster, Connection, Node, require
from support.exit_codes import CONFIGURATION, IO, UNAVAILABLE, USAGE, refused


def test_the_version_names_release_and_revision(binary):
    shown = harness.run([binary, "--version"]).stdout
    require(re.fullmatch(r"mneme \d+\.\d+\.\d+ \([0-9a-z.-]+ .*\)\n", shown),
            f"--version must print release and revision, not {shown!r}")


def test_wrong_flags_are_refused(binary, directory):
    data = ["--data", directory + "/never"]
    node = [binary, "node"] + data
    refused(node + ["--nonsense"], USAGE, "--nonsense")
    refused(node + ["--id", "x"], USAGE, "--id")
    refused(node + ["--id", "0"], USAGE, "--id")
    refused(node + ["--id", "-1"], USAGE, "--id")
    refused(node + ["--listen", "nowhere"], USAGE, "--listen")
    refused(node + ["--listen", "127.0.0.1:70000"], USAGE, "--listen")
    refused(node + ["--cluster", "1=127.0.0.1:1,1=127.0.0.1:2"], USAGE, "twice")
    refused(node + ["--cluster", "one=127.0.0.1:1"], USAGE, "--cluster")
    refused(node + ["--cluster", "1=127.0.0.1"], USAGE, "--cluster")
    refused(node + ["--cluster", "1=127.0.0.1:1,,2=127.0.0.1:2"], USAGE, "--cluster")
    refused(node + ["--id", "4", "--cluster", "1=127.0.0.1:1,2=127.0.0.1:2"], USAGE, "does not name this node")
    refused(node + ["--cluster", "1=127.0.0.1:7001,2=127.0.0.1:7001"], USAGE, "127.0.0.1:7001")
    refused(node + ["--id", "1", "--cluster", "1=0.0.0.0:7001,2=127.0.0.1:7002"], USAGE, "0.0.0.0:7001", "--listen")
    refused(node + ["--join", "127.0.0.1:4", "--listen", "0.0.0.0:7001"], USAGE, "0.0.0.0:7001", "--advertise")
    refused(node + ["--advertise", "[::]:7001"], USAGE, "--advertise [::]:7001")
    refused(node + ["--advertise", "here"], USAGE, "--advertise")
    three = "1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3"
    refused(node + ["--cluster", three], USAGE, "--id is needed at the first start")
    refused(node + ["--cluster", three, "--join", "127.0.0.1:4"], USAGE, "give only one of them")
    refused(node + ["--cluster", three, "--id", "1", "--copies", "4"], USAGE, "3 founding nodes cannot hold 4 replicas")
    refused(node + ["--copies", "2"], USAGE, "1 founding node cannot hold 2 replicas")
    refused(node + ["--join", "127.0.0.1:4", "--id", "4"], USAGE, "leave out --id")
    refused(node + ["--join", "127.0.0.1:4", "--shards", "4"], USAGE, "--shards and --copies")
    refused(node + ["--join", "127.0.0.1"], USAGE, "--join")
    refused(node + ["--shards", "0"], USAGE, "--shards")
    refused(node + ["--shards", "16385"], USAGE, "--shards")
    refused(node + ["--lease", "1001"], USAGE, "--lease 1001 is longer than --election-timeout 1000")
    refused(node + ["--lease", "250"], USAGE, "--lease 250 lasts 200.000 ms", "make it longer")
    refused(node + ["--lease", "1000", "--max-drift", "850000"], USAGE, "--max-drift 850000 ppm")
    refused(node + ["--lease", "1000", "--max-drift", "0"], USAGE, "--max-drift")
    refused(node + ["--max-drift", "1000"], USAGE, "give --lease MS too")
    refused(node + ["--join", "127.0.0.1:4", "--rack", "r 1"], USAGE, "--rack")
    refused(node + ["--lost-after", "soon"], USAGE, "--lost-after")
    refused(node + ["--lost-after", "1s"], USAGE, "--lost-after")
    refused(node + ["--io", "magic"], USAGE, "--io")
    refused(node + ["--heartbeat", "900"], USAGE, "--heartbeat")
    refused(node + ["--election-timeout", "1"], USAGE, "--election-timeout")
    refused(node + ["--snapshot-rate", "0"], USAGE, "--snapshot-rate")
    refused(node + ["--max-memory", "-5"], USAGE, "--max-memory")
    refused(node + ["--requirepass", "x", "--password-file", "/dev/null"], USAGE, "give only one of them")
    refused(node + ["--password-file", directory + "/missing"], USAGE, "missing")
    refused(node + ["stray"], USAGE, "stray")
    refused(node, USAGE, "--id", environment={"MNEME_ID": "x"})
    refused(node + ["--config", directory + "/missing.toml"], USAGE, "missing.toml")
    refused([binary], USAGE)
    refused([binary, "nod"], USAGE)
    require(not os.path.exists(directory + "/never"), "a refused command line leaves no data directory")
    bad = directory + "/bad.toml"
    with open(bad, "w") as f:
        f.write('id = 1\nlisten = "127.0.0.1:0"\nnonsense = 5\n')
    refused(node + ["--config", bad], USAGE, "bad.toml:3", "nonsense")
    with open(bad, "w") as f:
        f.write("id = 1\n")
    refused(node + ["--config", bad], USAGE, "--id", environment={"MNEME_ID": "x"})
    with open(bad, "w") as f:
        f.write("id = [\n")
    refused(node + ["--config", bad], USAGE, "bad.toml")
    with open(bad, "w") as f:
        f.write("id = 0\n")
    refused(node + ["--config", bad], USAGE, "id")


def test_the_configuration_file_sets_options(binary, directory):
    """The configuration file sets options that the command line does not set."""
    port, other = harness.free_ports(2)
    path = directory + "/node.toml"
    with open(path, "w") as f:
        f.write(f'listen = "127.0.0.1:{port}"\nid = 7\nmax-memory = 5\n')
    node = Node(binary, directory, 7, port)
    node.command = [binary, "node", "--config", path, "--data", node.data]
    node.started()
    require(node.info().get("node_id") == "7", "the id comes from the file")
    require(node.info("memory").get("maxmemory") == str(5 << 20), "the memory limit comes from the file")
    require(node.terminate() == 0, "SIGTERM ends the node with exit code 0")
    node.command += ["--listen", f"127.0.0.1:{other}"]
    node.port = other
    node.started()
    require(node.terminate() == 0, "SIGTERM ends the node with exit code 0")


def test_wrong_directories_and_ports_are_refused(binary, directory):
    node = Node(binary, directory).started()
    connection = Connection(node.port)
    require(connection.ask("SET", "k", "v") == b"+OK\r\n", "SET succeeds")
    port = harness.free_ports(1)[0]
    own = [binary, "node", "--id", "1", "--data", node.data]
    refused(own + ["--listen", f"127.0.0.1:{port}"], UNAVAILABLE, "in use")
    refused([binary, "node", "--data", directory + "/other", "--listen", f"127.0.0.1:{node.port}"], UNAVAILABLE, str(node.port), "in use")
    require(connection.ask("GET", "k") == b"$1\r\nv\r\n", "the running node is not disturbed")
    require(node.terminate() == 0, "SIGTERM ends the node with exit code 0")
    refused([binary, "node", "--id", "2", "--data", node.data, "--listen", f"127.0.0.1:{port}"], CONFIGURATION, "belongs to node 1")
    three = "1=127.0.0.1:{},2=127.0.0.1:{},3=127.0.0.1:{}".format(port, *harness.free_ports(2))
    refused(own + ["--cluster", three], CONFIGURATION, "--cluster")
    file = directory + "/file"
    open(file, "w").close()
    refused([binary, "node", "--data", file, "--listen", f"127.0.0.1:{port}"], CONFIGURATION, file)
    refused([binary, "node", "--data", file + "/below/it", "--listen", f"127.0.0.1:{port}"], CONFIGURATION, file)

    # Damaged and missing files: the error names the file, and the node changes nothing.
    os.remove(node.data + "/identity-copy")
    with open(node.data + "/identity", "r+b") as f:
        whole = f.read()
        f.seek(20)
        f.write(b"\xff\xff")
    refused(own + ["--listen", f"127.0.0.1:{port}"], IO, "identity")
    with open(node.data + "/identity", "wb") as f:
        f.write(whole)
    os.rename(node.data + "/identity", node.data + "/elsewhere")
    refused(own + ["--listen", f"127.0.0.1:{port}"], IO, "identity")
    os.rename(node.data + "/elsewhere", node.data + "/identity")
    os.rename(node.data + "/wal", node.data + "/elsewhere")
    refused(own + ["--listen", f"127.0.0.1:{port}"], IO, "wal")
    os.rename(node.data + "/elsewhere", node.data + "/wal")
    node.started()
    connection = Connection(node.port)
    require(connection.ask("GET", "k") == b"$1\r\nv\r\n", "the data is intact after all refusals")
    node.kill()


def test_only_the_current_format_opens(binary, directory):
    """A data directory of format 1, which has no shards, is refused. One of the current format opens with its keys."""
    golden = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "golden", "data")
    old = Node(binary, directory, 1)
    shutil.copytree(golden + "/1", old.data)
    refused(old.command, CONFIGURATION, "format 1", "start the build that wrote it")
    os.mkdir(directory + "/now")
    node = Node(binary, directory + "/now", 1)
    shutil.copytree(golden + "/2", node.data)
    node.started()
    require(Connection(node.port).ask("GET", "city") == b"$4\r\nOslo\r\n", "the directory is opened with its data")
    require(node.terminate() == 0, "SIGTERM ends the node with exit code 0")


def test_a_damaged_log_needs_accept_loss(binary, directory):
    """With a changed byte in the last write, a node starts only with --accept-loss."""
    node = Node(binary, directory).started()
    connection = Connection(node.port)
    require(connection.ask("SET", "k", "v") == b"+OK\r\n", "SET is answered")
    require(connection.ask("SET", "last", "the last value") == b"+OK\r\n", "SET is answered")
    node.kill()
    wal = node.data + "/wal"
    for name in os.listdir(wal):
        with open(f"{wal}/{name}", "r+b") as f:
            at = f.read().find(b"the last value")
            if at >= 0:
                f.seek(at)
                f.write(b"T")
    refused(node.command, IO, "may have acknowledged writes", "--accept-loss")
    node.command.append("--accept-loss")
    node.started()
    require("is lost, as --accept-loss allows" in node.output(), "the log reports the loss")
    connection = Connection(node.port)
    require(connection.ask("GET", "k") == b"$1\r\nv\r\n", "earlier writes are intact")
    require(connection.ask("GET", "last") == b"$-1\r\n", "the damaged write is lost")
    require(node.terminate() == 0, "SIGTERM ends the node with exit code 0")


def test_a_wiped_node_cannot_rejoin(binary, directory):
    cluster = Cluster(binary, directory).start()
    leader = cluster.leader()
    connection = Connection(leader.port)
    for i in range(50):
        require(connection.ask("SET", f"before{i}", i) == b"+OK\r\n", "SET is answered")
    victim = next(n for n in cluster.nodes if n is not leader)
    require(victim.terminate() == 0, "SIGTERM ends a follower with exit code 0")
    shutil.rmtree(victim.data)
    refused(victim.command, CONFIGURATION, str(victim.id))
    for i in range(50):
        require(connection.ask("SET", f"after{i}", i) == b"+OK\r\n",
                "the cluster accepts writes without the wiped node")
        require(connection.ask("GET", f"before{i}") == b"$%d\r\n%d\r\n" % (len(str(i)), i),
                "the cluster has lost no data")
    third = next(n for n in cluster.nodes if n is not leader and n is not victim)
    require(leader.alive() and third.alive(), "the other two nodes are still running")

    # A node with the data of another cluster is started with the --cluster list of this one.
    stranger = Node(binary, directory + "/elsewhere", victim.id, victim.port, cluster.list)
    os.mkdir(directory + "/elsewhere")
    alone = Node(binary, directory + "/elsewhere", victim.id, victim.port)
    alone.started()
    require(alone.terminate() == 0, "SIGTERM ends the node with exit code 0")
    refused(stranger.command, CONFIGURATION)
    require(connection.ask("GET", "after1") == b"$1\r\n1\r\n", "the cluster still serves reads")


def test_late_shards_stop_no_cluster(binary, directory):
    """A cluster with 16 shards gets `shards = 1`, node by node."""
    Path(directory, "mneme.toml").write_text("shards = 1")
    cluster = Cluster(binary, directory, shards=16).start()
    Connection(cluster.nodes[0].port).ask("SET", "k", "v")
    for node in cluster.nodes:
        node.terminate()
        node.command[node.command.index("--shards"):] = ["--config", directory + "/mneme.toml"]
        require(Connection(node.started().port).ask("GET", "k") == b"$1\r\nv\r\n", "the node serves")
        log = Path(node.log).read_text()
        require("no effect: the cluster has 16 shards" in log, "the cluster keeps its shards")
    cluster.kill()
