"""The applications, and how to start the programs that use them.

Each file in programs/ uses one application as its manual says. A program has modes, which its first argument names:

    check     uses the application's features, and exits with 0 if all results are right
    enqueue   only queues: for each line of the input, adds a job and prints the line when the job is acknowledged
    write     only stores: the same with a record for each line
    find      only stores: prints the line of each record that a search finds

The job appends its line to the file "done" in the working directory. The server's port is in the variable PORT. A check
that needs a second client connects that client to OTHER_PORT, which is another node if there are several.
"""

import contextlib
import dataclasses
import os
import pathlib
import signal
import subprocess

import harness

PROGRAMS = pathlib.Path(__file__).resolve().parent / "programs"
NODE_MODULES = PROGRAMS.parents[2] / "build/apps/node_modules"
PYTHON = "/usr/bin/python3"  # Debian's, which sees Debian's packages
INTERPRETERS = {".py": PYTHON, ".rb": "/usr/bin/ruby", ".js": "node", ".php": "php"}


@dataclasses.dataclass
class Application:
    name: str
    program: str
    worker: tuple = ()  # only queues: the command that executes jobs
    for_many_jobs: tuple = ()  # further flags of that command
    searches: bool = False  # a store, which needs JSON and search

    def command(self, mode):
        path = PROGRAMS / self.program
        return INTERPRETERS[path.suffix], path, mode


APPLICATIONS = [
    Application("sidekiq", "use_sidekiq.rb", ("/usr/bin/sidekiq", "--require", PROGRAMS / "use_sidekiq.rb")),
    Application("rq", "use_rq.py", ("/usr/bin/rq", "worker", "--config", "use_rq", "--with-scheduler"),
                for_many_jobs=("--worker-class", "rq.SimpleWorker")),  # the default forks for each job
    Application("celery", "use_celery.py", (PYTHON, "-m", "celery", "--app", "use_celery", "worker", "-c", "2")),
    Application("bullmq", "use_bullmq.js", ("node", PROGRAMS / "use_bullmq.js", "work")),
    Application("flask-limiter", "use_flask_limiter.py"),
    Application("rate-limiter-flexible", "use_rate_limiter_flexible.js"),
    Application("redlock", "use_redlock.js"),
    Application("django-redis", "use_django_redis.py"),
    Application("socket.io", "use_socket_io.js"),
    Application("redis-om", "use_redis_om.js", searches=True),
    Application("langgraph", "use_langgraph.js", searches=True),
    Application("langchain", "use_langchain.js", searches=True),
]


class Deployment:
    """The processes of one application, with a working directory and a log. The end of a `with` block kills them, with
    their children, and shows the log after a failure."""

    def __init__(self):
        self.directory = pathlib.Path(harness.temporary_directory())
        self.log = self.directory / "log"
        self.processes = []

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for process in self.processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        if failure and self.log.exists():
            print(self.log.read_text(errors="replace")[-6000:])

    def start(self, command, port, other_port=None, output="log"):
        environment = harness.surroundings({
            "PORT": str(port), "OTHER_PORT": str(other_port or port), "NODE_PATH": str(NODE_MODULES),
            "PYTHONPATH": str(PROGRAMS), "PYTHONDONTWRITEBYTECODE": "1"})
        with open(self.directory / output, "ab") as out, open(self.log, "ab") as log:
            process = subprocess.Popen(command, cwd=self.directory, env=environment, stdin=subprocess.PIPE, stdout=out,
                                       stderr=log, text=True, start_new_session=True)
        self.processes.append(process)
        return process

    def numbers_in(self, name):
        """Returns the numbers in the complete lines of a file."""
        path = self.directory / name
        return [int(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []
