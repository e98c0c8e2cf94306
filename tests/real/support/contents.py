"""Reads all keys of a database in a form that is equal on Redis and on Mneme."""
from harness import require
from support.sample_data import YEAR_MS


def pairs(words):
    return dict(zip(words[::2], words[1::2]))


def stream_of(client, key):
    """Idle times are in years."""
    info = pairs(client.call("XINFO", "STREAM", key))
    value = [info[name] for name in (b"last-generated-id", b"max-deleted-entry-id", b"entries-added")]
    for group in map(pairs, client.call("XINFO", "GROUPS", key)):
        name = group[b"name"]
        value += [name, group[b"last-delivered-id"], group[b"entries-read"]]
        value += [consumer[:4] for consumer in client.call("XINFO", "CONSUMERS", key, name)]
        value += [(id, owner, round(idle / YEAR_MS), count)
                  for id, owner, idle, count in client.call("XPENDING", key, name, "-", "+", 10**6)]
    return value + [client.ask("XREVRANGE", key, "+", "-")]


READERS = {
    b"string": lambda client, key: client.call("GET", key),
    b"list": lambda client, key: client.call("LRANGE", key, 0, -1),
    b"set": lambda client, key: set(client.call("SMEMBERS", key)),
    b"hash": lambda client, key: pairs(client.call("HGETALL", key)),
    b"zset": lambda client, key: [(member, float(score))
                                  for member, score in pairs(client.call("ZRANGE", key, 0, -1, "WITHSCORES")).items()],
    b"stream": stream_of,
}


def contents(client):
    """Times to live are in days."""
    return {key: (READERS[client.call("TYPE", key)](client, key), round(client.call("TTL", key) / 86400))
            for key in client.call("KEYS", "*")}


def require_contents(client, expected):
    found = contents(client)
    wrong = [key for key in {*found, *expected} if found.get(key) != expected.get(key)]
    require(expected and not wrong, f"these keys differ: {wrong}")
