"""Commands that choose a database or go between databases, and WATCH."""

from generators import draw, maybe

WEIGHT = 10
KEYS = []
ALLOWED = []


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
        pair.many([[b"WATCH", key], words] + [[b"UNWATCH"]] * (g.r.random() < 0.1))
        ours, theirs = ([server.ask(name) for name in (b"MULTI", b"PING", b"EXEC")]
                        for server in (pair.ours, pair.theirs))
        if ours != theirs:
            pair.differ(f"EXEC after WATCH {key} and {words!r:.200}\n  ours   {ours}\n  theirs {theirs}")
