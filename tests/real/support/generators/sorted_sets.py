"""Commands on sorted sets."""

import re

from support.generators import (COUNTS, TIMEOUTS, compare_scans, counted, draw, index, key_of, keys_of, many, maybe,
                                same_shape, sets)
from support.generators.sets import member, members

WEIGHT = 90
KEYS = [b"{t}z%d" % i for i in range(4)]
# All its members have one score; otherwise Redis leaves the result of a range of names open.
BY_NAME = b"{t}lex"
ODD_SCORES = [b"inf", b"-inf", b"+Infinity", b"-0", b"1e17", b"1e308", b"5e-324", b"0x1.8p1", b".5", b"2.", b"+2",
              b"1e400", b"-1e-400", b"nan", b"", b" 1", b"1 ", b"1e", b"+-1", b"0x", b"1\x00"]
TIMEOUT_AT = {b"BZPOPMIN": -1, b"BZPOPMAX": -1, b"BZMPOP": 1}


def without_negative_zero(raw):
    return raw.replace(b"$2\r\n-0\r\n", b"$1\r\n0\r\n").replace(b",-0\r\n", b",0\r\n")


def has_scores(words):
    return words[0].startswith((b"z", b"bz"))


def with_shortest_scores(raw):
    return re.sub(rb"(?:(\$)\d+\r\n|(,))(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[-+]\d+)?)\r\n",
                  lambda found: b"%s%r\r\n" % (found[1] or found[2], float(found[3]) + 0.0), raw)


ALLOWED = [
    ("negative zero", "Mneme stores the score -0 as 0; Redis does so only in small sorted sets", has_scores,
     lambda words, ours, theirs: without_negative_zero(ours) == without_negative_zero(theirs)),
    ("random score", "any members are a correct reply, if their number is", lambda words: words[0] == b"zrandmember",
     lambda words, *replies: same_shape(words, *(re.sub(rb"\n,[^\r]+", b"\n,", raw) for raw in replies))),
]
ALLOWED_IF_EITHER_IS_NEWER = [
    ("digits", "Redis 7.0 prints 17 digits of a score, later versions as few as needed", has_scores,
     lambda words, ours, theirs: with_shortest_scores(ours) == with_shortest_scores(theirs)),
]


def is_comparable(words):
    if words[0] in (b"ZRANK", b"ZREVRANK"):  # Redis 7.2 added an option, which changes the error
        return len(words) != 4
    return words[0] not in TIMEOUT_AT or len(words) == 1 or words[TIMEOUT_AT[words[0]]] in TIMEOUTS


def differs_if_newer(words):
    """Redis 8 has another parser for scores, and returns members after a negative offset."""
    return words[0].startswith(b"Z") and any(
        word.lstrip(b"(") in (b"", b" 1", b"0x1.8p1", b"1e400", b"-1e-400") or before == b"LIMIT" and word[:1] == b"-"
        for before, word in zip(words, words[1:]))


def valid_score(g):
    return b"%d" % g.r.randrange(-5, 6) if g.r.random() < 0.7 else b"%r" % g.r.uniform(-9, 9)


def score(g):
    return valid_score(g) if g.r.random() < 0.8 else g.r.choice(ODD_SCORES + [b"inf", b"-inf"] * 5)


def add(g, key):
    options = g.r.sample([b"NX", b"xx", b"GT", b"lt", b"CH", b"incr"], g.r.choice([0, 0, 0, 1, 2, 3]))
    further = [word for _ in range(many(g) - 1) for word in (valid_score(g), member(g))]
    return [b"ZADD", key, *options, *further, score(g), member(g)]


def on_range(g, key):
    r = g.r
    by, key, bound, names = r.choice([
        ([], key, lambda: index(g), b"ZRANGE ZREVRANGE ZREVRANGE ZREMRANGEBYRANK"),
        ([b"BYSCORE"], key, lambda: r.choice([b"", b"("]) + score(g),
         b"ZRANGEBYSCORE ZREVRANGEBYSCORE ZCOUNT ZREMRANGEBYSCORE"),
        ([b"bylex"], BY_NAME, lambda: r.choice([b"[" + member(g), b"(" + member(g), b"-", b"+"] * 5 + [b"", b"+a"]),
         b"ZRANGEBYLEX ZREVRANGEBYLEX ZLEXCOUNT ZREMRANGEBYLEX"),
    ])
    words = [key, bound(), bound()]
    limit = maybe(g, b"LIMIT", index(g), index(g)) if by or r.random() < 0.1 else []
    scores = maybe(g, b"WITHSCORES") if key != BY_NAME or r.random() < 0.1 else []
    return draw(r, [
        (4, lambda: [b"ZRANGE"] + words + by + maybe(g, b"REV") + limit + scores),
        (1, lambda: [b"ZRANGESTORE", key_of(g, KEYS)] + words + limit + maybe(g, b"REV") + by),
        (3, lambda: [r.choice(names.split()[:2])] + words + scores + limit),
        (2, lambda: [r.choice(names.split()[2:])] + words),
    ])


def combination(g, key):
    keys = keys_of(g, KEYS + sets.KEYS[:1])
    name = g.r.choice([b"ZUNION", b"ZINTER", b"ZDIFF"])
    words = counted(g, keys)
    if name != b"ZDIFF" or g.r.random() < 0.1:
        words += maybe(g, b"WEIGHTS", *(score(g) for _ in keys))
        words += maybe(g, b"AGGREGATE", g.r.choice([b"SUM", b"min", b"MAX", b"x"]))
    return [name + b"STORE", key] + words if g.r.random() < 0.3 else [name] + words + maybe(g, b"WITHSCORES")


def command(g):
    r = g.r
    key, count, timeout = key_of(g, KEYS), r.choice(COUNTS), r.choice(TIMEOUTS)

    def several_sets():
        return counted(g, keys_of(g, KEYS)) + [r.choice([b"MIN", b"max"] * 10 + [b"left"])] + maybe(g, b"COUNT", count)

    return draw(r, [
        (20, lambda: add(g, key)),
        (3, lambda: [b"ZADD", BY_NAME] + [word for name in members(g) for word in (b"7", name)]),
        (3, lambda: [b"ZINCRBY", key, score(g), member(g)]),
        (6, lambda: [r.choice([b"ZSCORE", b"ZRANK", b"ZREVRANK"]), key, member(g)]),
        (3, lambda: [r.choice([b"ZREM", b"ZMSCORE"]), key] + members(g)),
        (1, lambda: [b"ZCARD", key]),
        (2, lambda: [b"ZRANDMEMBER", key] + r.choice([[], [count], [count, b"WITHSCORES"]])),
        (25, lambda: on_range(g, key)),
        (10, lambda: combination(g, key)),
        (1, lambda: [b"ZINTERCARD"] + counted(g, keys_of(g, KEYS)) + maybe(g, b"LIMIT", count)),
        (3, lambda: [r.choice([b"ZPOPMIN", b"ZPOPMAX"]), key] + maybe(g, count)),
        (2, lambda: r.choice([[b"ZMPOP"], [b"BZMPOP", timeout]]) + several_sets()),
        (1, lambda: [r.choice([b"BZPOPMIN", b"BZPOPMAX"]), *keys_of(g, KEYS), timeout]),
    ])


def compare_contents(pair, g):
    compare_scans(pair, g, b"ZSCAN", g.r.choice(KEYS))
    pair.many([[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"] for key in [BY_NAME, *KEYS]])
