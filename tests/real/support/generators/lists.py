"""Commands on lists."""

from support.generators import COUNTS, TIMEOUTS, counted, draw, index, key_of, keys_of, many, maybe

WEIGHT = 60
KEYS = [b"{t}l%d" % i for i in range(4)]
ALLOWED = []
TIMEOUT_AT = {b"BLPOP": -1, b"BRPOP": -1, b"BRPOPLPUSH": -1, b"BLMOVE": -1, b"BLMPOP": 1}


def is_comparable(words):
    if words[0] == b"LPOS":  # Redis 7.0 overflows when it negates this rank
        return b"-9223372036854775808" not in words
    return words[0] not in TIMEOUT_AT or len(words) == 1 or words[TIMEOUT_AT[words[0]]] in TIMEOUTS


def differs_if_newer(words):
    """Redis 8 refuses the count -2^63, and truncates the index of LSET."""
    return words[0] in (b"LREM", b"LSET") and any(b"922337203685477580" in word for word in words)


def command(g):
    r = g.r
    key, other, timeout = key_of(g, KEYS), key_of(g, KEYS), r.choice(TIMEOUTS)

    def element():
        return b"e%d" % r.randrange(r.choice([3, 50])) if r.random() < 0.97 else g.value()[:5000]

    def end():
        return r.choice([b"LEFT", b"right"] * 10 + [b"min"])

    def several_lists():
        return counted(g, keys_of(g, KEYS)) + [end()] + maybe(g, b"COUNT", r.choice(COUNTS))

    def search_options():
        return [word for name in r.sample([b"RANK", b"count", b"MAXLEN"], 3) for word in maybe(g, name, index(g))]

    return draw(r, [
        (12, lambda: [r.choice([b"LPUSH", b"RPUSH"]), key] + [element() for _ in range(many(g))]),
        (2, lambda: [r.choice([b"LPUSHX", b"RPUSHX"]), key, element(), element()]),
        (5, lambda: [r.choice([b"LPOP", b"RPOP"]), key] + maybe(g, r.choice(COUNTS))),
        (1, lambda: [b"LLEN", key]),
        (3, lambda: [b"LINDEX", key, index(g)]),
        (5, lambda: [b"LRANGE", key, index(g), index(g)]),
        (1, lambda: [b"LTRIM", key, index(g), index(g)]),
        (5, lambda: [r.choice([b"LSET", b"LREM"]), key, index(g), element()]),
        (4, lambda: [b"LINSERT", key, r.choice([b"BEFORE", b"after"] * 5 + [b"x"]), element(), element()]),
        (5, lambda: [b"LPOS", key, element()] + search_options()),
        (3, lambda: [b"LMOVE", key, other, end(), end()]),
        (1, lambda: [b"RPOPLPUSH", key, other]),
        (2, lambda: [b"LMPOP"] + several_lists()),
        (1, lambda: [b"BLMPOP", timeout] + several_lists()),
        (1, lambda: [r.choice([b"BLPOP", b"BRPOP"]), *keys_of(g, KEYS), timeout]),
        (1, lambda: r.choice([[b"BLMOVE", key, other, end(), end()], [b"BRPOPLPUSH", key, other]]) + [timeout]),
        (1, lambda: [b"DEL", key]),
    ])


def compare_contents(pair, g):
    """Begins with so many insertions at one place that the free positions there run out."""
    key, pivot = g.r.choice(KEYS), b"e%d" % g.r.randrange(50)
    pair.many([[b"LINSERT", key, g.r.choice([b"BEFORE", b"AFTER"]), pivot, b"i%d" % i] for i in range(30)])
    pair.many([[b"LRANGE", key, b"0", b"-1"] for key in KEYS])
