"""Logs in to nodes, and finds out which passwords they accept."""
import harness
from harness import require, wait_until

PATIENCE = 60
OK = b"+OK\r\n"


def logged_in(node, password):
    connection = node.connect(PATIENCE)
    reply = wait_until(lambda: (reply := connection.ask("AUTH", password))[:8] != b"-LOADING" and reply, PATIENCE,
                       f"node {node.id} knows the users")
    return connection if reply == OK else None


def accepted(node, *passwords):
    """Those of the passwords with which a client can read. "" stands for a client that gives none."""
    def can_read(password):
        connection = logged_in(node, password) if password else node.connect(PATIENCE)
        return connection and wait_until(lambda: (reply := connection.ask("DBSIZE"))[:3] not in (b"-LO", b"-CL")
                                         and reply, PATIENCE, f"node {node.id} serves").startswith(b":")

    return {password for password in passwords if can_read(password)}


def require_only(nodes, password, others):
    for node in nodes:
        found = accepted(node, password, *others)
        require(found == {password}, f"node {node.id} accepts only '{password}', not {found}")


def status(binary, node, password):
    done = harness.run([binary, "cluster", "status", "--node", node.address],
                       env=harness.surroundings({"MNEME_PASSWORD": password}))
    return done.returncode, " ".join(done.stdout.split())


def restart(node, password, *flags):
    if node.alive():
        node.terminate()
    node.environment["MNEME_REQUIREPASS"] = password
    command = node.command
    node.command = [*command, *flags]
    node.listening(PATIENCE)
    node.command = command
