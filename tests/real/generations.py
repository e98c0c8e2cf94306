#!/usr/bin/python3
"""Keeps generations of a backup in a folder and in S3, and restores the one before a FLUSHALL.

usage: generations.py MNEME [s3://BUCKET/PREFIX]     an unused prefix on the server that the variables AWS_* name
"""
import os

import harness
from harness import require, wait_until
from migration import contents, require_contents, start_node


class Tools:
    def __init__(self, binary, variables):
        node, self.client = start_node(binary, "--shards", "3")
        wait_until(lambda: node.info().get("cluster_version") == str(harness.CLUSTER_VERSION), 30, "the version rises")
        self.binary, self.scratch = binary, harness.temporary_directory()
        self.variables = {**variables, "MNEME_NODE": f"127.0.0.1:{node.port}", "TMPDIR": self.scratch}

    def run(self, *words, code=0, says="", **variables):
        done = harness.run([self.binary, *map(str, words)], env=harness.surroundings({**self.variables, **variables}))
        output = done.stdout + done.stderr
        require(done.returncode == code and says in output and "s3cret" not in output, str(done))
        require(not os.listdir(self.scratch), f"{words} leaves temporary files")
        return harness.as_json(done.stdout)


def survives_flushall(tools, place):
    client = tools.client
    tools.run("restore", place, code=2, says="has succeeded")
    client.call("MSET", *range(200))
    tools.run("backup", place)
    client.call("FLUSHALL")
    tools.run("backup", place, says="which --keep prevents")
    client.call("MSET", *(os.urandom(200) for _ in range(2000)))
    tools.run("backup", place, "--keep", 3, says="generation 2")
    client.call("RPUSH", "list", *range(999))
    expected = contents(client)
    tools.run("backup", place)
    client.call("FLUSHALL")
    tools.run("backup", place, says="generation 3 still has them")
    listed = tools.run("backup", place, "--list", "--json")["generations"]
    require([(one["generation"], one["keys"]) for one in listed] == [(2, 1000), (3, 1001), (4, 0)], str(listed))
    tools.run("verify", place, says="is intact")
    tools.run("export", "/dev/null", "--from", place, "--generation", 2, says="1,000 keys")
    tools.run("restore", place, "--generation", 1, code=2, says="the oldest is 2")
    tools.run("restore", place, "--generation", 3)
    require_contents(client, expected)
    wait_until(lambda: 10 * (taken := tools.run("backup", place, "--json"))["copied_bytes"] < taken["bytes"], 30,
               "generations share their files, once compaction has ended")


def failures_of_s3(tools, server, place):
    taken = tools.run("backup", place, "--keep", 1, "--json")
    files = [key for key in server.objects if "/sorted/" in key]
    require(len(files) == taken["files"], "the files of dropped generations are removed")
    server.objects[files[0]] = server.objects[files[0]][::-1]
    tools.run("verify", place, code=74, says="is damaged")
    del server.objects[files[0]]
    tools.run("verify", place, code=74, says="is missing")
    tools.run("backup", place)
    tools.run("verify", place)
    tools.run("backup", place, code=74, says="check AWS_ACCESS_KEY_ID", AWS_SECRET_ACCESS_KEY="s3cret2")
    tools.run("backup", place, code=2, says="needs AWS_ACCESS_KEY_ID", AWS_ACCESS_KEY_ID=None)
    tools.run("backup", "s3://me:s3cret@bucket/x", code=2, says="s3://BUCKET/PREFIX")
    tools.run("backup", "s3://other/x", code=74, says="create the bucket")


def vanishing_files(tools, server):
    place, objects = "s3://bucket/vanishing", server.objects
    server.on_put = server.unlisted.add
    tools.run("backup", place, "--keep", 3)  # a listing that lags is no loss
    server.unlisted.clear()
    catalogue = objects["vanishing/catalogue"]
    for damage in objects.pop, lambda key: objects.update({key: b"short"}):
        server.on_put = lambda key: "/sorted/" in key and damage(key)
        tools.client.call("INCR", "changes")
        tools.run("backup", place, code=74, says="has vanished")
        require(objects["vanishing/catalogue"] == catalogue, "a backup without its files adds no generation")
    server.on_put = lambda key: None
    for key in [key for key in objects if key.startswith("vanishing/sorted/")]:
        del objects[key]
    tools.run("backup", place, says="generation 1 cannot be restored")


def conditions_of_other_servers(tools, server, place):
    server.matches = lambda given, tag: given == tag.strip('"')
    tools.run("backup", place)
    server.matches = lambda given, tag: '"' not in given
    tools.run("backup", place, code=78, says="ignores conditional writes")
    server.matches = lambda given, tag: False
    tools.run("backup", place, code=78, says="rejects correct conditional writes")
    server.obeys_conditions = False
    for server.refusal in None, 400, 501:
        tools.run("backup", place, code=78, says="give --single-writer")
        tools.run("backup", place, "--single-writer")
    tools.run("verify", place)
    tools.run("backup", "s3://bucket/single", MNEME_BACKUP_SINGLE_WRITER="true")
    server.on_put = lambda key: server.objects.update({"single/catalogue": b"of another backup"})
    tools.client.call("INCR", "changes")
    tools.run("backup", "s3://bucket/single", "--single-writer", code=69, says="another backup")


def test(binary, arguments):
    if arguments:
        return survives_flushall(Tools(binary, {}), arguments[0])
    try:
        from s3_server import S3Server
    except ImportError:
        return "python3-botocore is not installed"
    server = S3Server()
    tools = Tools(binary, server.variables)
    tools.run("export", "/dev/null")
    tools.run("cluster", "status", says="last backup: none")
    place = "s3://bucket/caf\u00e9 & co/a+b=c/"
    for each in (harness.temporary_directory(), place):
        survives_flushall(tools, each)
    tools.run("cluster", "status", says="last backup: 0 minutes ago")
    failures_of_s3(tools, server, place)
    vanishing_files(tools, server)
    conditions_of_other_servers(tools, server, place)


harness.main(test, 120)
