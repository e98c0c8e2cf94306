"""Commands on sets."""

from support.generators import (COUNTS, compare_scans, counted, draw, key_of, keys_of, many, maybe, same_shape,
                                same_strings, strings_of)

WEIGHT = 40
KEYS = [b"{t}set%d" % i for i in range(4)]
ALLOWED = [
    ("member order", "sets have no order", lambda words: words[0] in (b"smembers", b"sunion", b"sinter", b"sdiff"),
     same_strings),
    ("random member", "any members are a correct reply, if their number is",
     lambda words: words[0] in (b"srandmember", b"spop"), same_shape),
]


def member(g):
    if g.r.random() < 0.95:
        return g.r.choice([b"m%d", b"%d"]) % g.r.randrange(g.r.choice([4, 400]))
    return g.r.choice([b"", b"-1", b"01", b"bin\x00\r\n\xff", b"long" * 100])


def members(g):
    return [member(g) for _ in range(many(g))]


def command(g):
    r = g.r
    key = key_of(g, KEYS)
    return draw(r, [
        (12, lambda: [b"SADD", key] + members(g)),
        (5, lambda: [r.choice([b"SREM", b"SMISMEMBER"]), key] + members(g)),
        (2, lambda: [b"SISMEMBER", key, member(g)]),
        (3, lambda: [r.choice([b"SCARD", b"SMEMBERS"]), key]),
        (3, lambda: [b"SMOVE", key, key_of(g, KEYS), member(g)]),
        (2, lambda: [b"SRANDMEMBER", key] + maybe(g, r.choice(COUNTS))),
        (6, lambda: [r.choice([b"SUNION", b"SINTER", b"SDIFF"])] + keys_of(g, KEYS)),
        (3, lambda: [r.choice([b"SUNIONSTORE", b"SINTERSTORE", b"SDIFFSTORE"]), key] + keys_of(g, KEYS)),
        (2, lambda: [b"SINTERCARD"] + counted(g, keys_of(g, KEYS)) + maybe(g, b"LIMIT", r.choice(COUNTS))),
    ])


def compare_contents(pair, g):
    key = g.r.choice(KEYS)
    compare_scans(pair, g, b"SSCAN", key)
    # Each server pops other members. They pop from a copy, which is complete again when these have been added.
    copy = b"{t}popped"
    pair.one(b"COPY", key, copy)
    replies = pair.one(b"SPOP", copy, *g.r.choice([[], [b"2"], [g.r.choice(COUNTS)], [b"1", b"1"]]))
    for connection, reply in zip((pair.ours, pair.theirs), replies):
        popped = strings_of(reply)[1]
        if popped and connection.ask(b"SADD", copy, *popped) != b":%d\r\n" % len(popped):
            pair.differ(f"SPOP of a copy of {key} repeats a member, or does not remove one")
    pair.many([[b"SMEMBERS", key] for key in [copy, *KEYS]] + [[b"DEL", copy]])
