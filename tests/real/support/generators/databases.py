"""Commands that choose a database or go between databases, and WATCH."""

from harness import request
from support.generators import draw, maybe

WEIGHT = 10
KEYS = []
ON_GROUPS = (b"XACK", b"XAUTOCLAIM", b"XCLAIM", b"XGROUP", b"XREADGROUP", b"XSETID")
ALLOWED = [
    ("watched group", "WATCH also sees changes of a stream's groups and last id; in Redis only those of its entries",
     lambda words: words[0] == b"exec after watch" and words[2].upper() in ON_GROUPS,
     lambda words, ours, theirs: ours in (b"_\r\n", b"*-1\r\n")),
    ("watched no-op", "in Redis, PFCOUNT and an LTRIM that removes nothing count as changes",
     lambda words: words[0] == b"exec after watch" and words[2] in (b"PFCOUNT", b"LTRIM"),
     lambda words, ours, theirs: ours == b"*0\r\n"),
]


def command(g):
    r = g.r

    def database():
        return r.choice([b"0", b"0", b"1", b"15"] * 5 + [b"16", b"-1", b"x", b"", b"4294967296"])

    def key():
        return r.choice([g.key(), r.choice(g.typed_keys or [b"{t}0"])])

    return draw(r, [
        (2, lambda: [b"SELECT", database()]),
        (4, lambda: [b"MOVE", key(), database()]),
        (4, lambda: [b"COPY", source := key(), r.choice([source, g.key()]), b"DB", database()] + maybe(g, b"REPLACE")),
        (1, lambda: [b"SWAPDB", database(), database()]),
        (0.3, lambda: [b"FLUSHDB"] + maybe(g, r.choice([b"SYNC", b"async", b"x"]))),
    ])


def compare_contents(pair, g):
    """Watches a key of any command. Both servers must agree on whether the command has changed that key."""
    for _ in range(10):
        words = g.command(may_spoil=False)
        key = g.r.choice([word for word in words if word.startswith(b"{t}")] or [g.key()])
        if not g.is_comparable(words):
            continue
        pair.many([[b"WATCH", key], words] + [[b"UNWATCH"]] * (g.r.random() < 0.1) + [[b"MULTI"]])
        pair.send(request(b"EXEC"))
        pair.compare([b"exec after watch", key, *words])
