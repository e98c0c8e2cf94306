"""Runs `mneme import`: to its end, or with --follow in the background."""
import contextlib
import re
import signal
from pathlib import Path

import harness
from harness import Connection, Node, require, wait_until
from support import generators
from support.redis_servers import info


def node_and_client(binary, *flags):
    node = Node(binary, harness.temporary_directory(), flags=flags).started()
    return node, Connection(node.port)


def drafts(client):
    """The keys in which an import builds large values."""
    return client.call("KEYS", "mneme:import:draft:*")


def import_command(node, *words):
    return [node.command[0], "import", "--node", f"127.0.0.1:{node.port}", *words]


def run_import(node, *words, code=0, says="", **options):
    done = harness.run(import_command(node, *words), 120, **options)
    output = done.stdout + done.stderr
    require(done.returncode == code and says in output, f"import {words} ends with {done.returncode}: {output}")
    require("s3cret" not in output, f"the output has the password: {output}")
    require(code < 2 or output.count("\n") == 1, f"the error is not one line: {output}")
    return harness.as_json(done.stdout)


class Following:
    def __init__(self, node, url, *flags):
        self.node, self.url, self.flags = node, url, flags
        self.log = Path(harness.temporary_directory(), "log")
        self.process = harness.start(import_command(node, url, "--follow", *flags), self.log)
        self.wait_for(lambda text: "following the source" in text)

    def wait_for(self, condition):
        def is_told():
            require(self.process.poll() is None, f"the import has ended: {self.log.read_text()}")
            return condition(self.log.read_text())
        try:
            wait_until(is_told, 120, "the import goes on")
        except harness.Failed as failure:
            raise harness.Failed(f"{failure}; its last words: {self.log.read_text()[-2000:]}")

    def marker(self):
        """Those of all masters, with line breaks between them."""
        with contextlib.closing(Connection(self.node.port)) as client:
            client.call("SELECT", 15)
            names = generators.strings_of(client.ask("KEYS", "mneme:import:position*"))[1]
            return b"\n".join(client.call("GET", name) or b"" for name in names)

    def catches_up(self, master):
        state = info(master)
        position = re.compile(rb"(?m)^\d+ (\d+) \d+ \d+ %s$" % state["master_replid"].encode())
        self.wait_for(lambda _: (found := position.search(self.marker()))
                      and int(found[1]) >= int(state["master_repl_offset"]))

    def restarted(self, url=None):
        self.process.kill()
        return Following(self.node, url or self.url, *self.flags)

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def finish(self):
        self.wait_for(lambda text: text.rfind("switch is safe") > text.rfind("do not switch"))
        self.process.send_signal(signal.SIGINT)
        self.ends(0, "imported")

    def ends(self, code, says):
        require(self.process.wait(60) == code and says in self.log.read_text(), self.log.read_text())
