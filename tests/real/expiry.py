"""Tests that keys expire on time, through changes of leader, idle periods and restarts."""

import time

import harness
from harness import Cluster, Connection, Node, require

SLACK = 1.0  # seconds of deviation that docs/store/GUARANTEES.md allows


def ask(port, *words):
    """Repeats a command until its outcome is certain, because the node may have no leader for a moment."""
    deadline = time.monotonic() + 10
    while True:
        try:
            connection = Connection(port, 3)
            answer = connection.ask(*words)
            connection.close()
            if not answer.startswith((b"-CLUSTERDOWN", b"-LOADING", b"-UNCERTAIN")):
                return answer
        except (OSError, harness.Closed):
            pass
        require(time.monotonic() < deadline, f"{words} got no certain reply within 10 s")
        time.sleep(0.02)


def expires_on_time(port, key, written, seconds):
    """Waits until the key has expired, and requires that this happens after `seconds`."""
    while ask(port, "EXISTS", key) == b":1\r\n":
        require(time.monotonic() < written + seconds + SLACK, f"{key} still exists after its {seconds} s")
        time.sleep(0.02)
    lived = time.monotonic() - written
    require(lived > seconds - SLACK, f"{key} has a time to live of {seconds} s, but expired after {lived:.2f} s")
    print(f"  {key}: time to live {seconds} s, expired after {lived:.2f} s", flush=True)


def test_keys_expire_on_time_after_a_restart(binary, directory):
    node = Node(binary, directory, flags=["--shards", "1"]).started()
    written, date = time.monotonic(), int(time.time() * 1000) + 3000
    require(ask(node.port, "SET", "restarted", "v", "EX", "5") == b"+OK\r\n", "SET failed")
    require(ask(node.port, "SET", "by-date", "v", "PXAT", date) == b"+OK\r\n", "SET failed")
    time.sleep(1)
    node.kill()
    time.sleep(1)  # no node runs, so only the wall clock measures this second
    node.started()
    expires_on_time(node.port, "by-date", written, 3)
    expires_on_time(node.port, "restarted", written, 5)
    node.terminate()


def test_keys_expire_on_time_after_changes_of_leader(binary, directory):
    cluster = Cluster(binary, directory, flags=["--election-timeout", "300", "--heartbeat", "60"]).start()
    written = time.monotonic()
    require(ask(cluster.nodes[0].port, "SET", "led", "v", "EX", "8") == b"+OK\r\n", "SET failed")
    for _ in range(2):
        time.sleep(1.5)  # no writes
        leader = cluster.leader()
        leader.kill()
        other = next(n for n in cluster.nodes if n.alive())
        require(ask(other.port, "EXISTS", "led") == b":1\r\n", "the key has expired too early")
        leader.started()
    expires_on_time(cluster.nodes[0].port, "led", written, 8)
    for node in cluster.nodes:
        node.terminate()
