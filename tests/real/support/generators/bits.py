"""The bit commands and LCS for differential.py. They share their keys with the other commands on strings."""

from support.generators import draw

WEIGHT = 30
KEYS = [b"{t}b%d" % i for i in range(3)]
BAD_TYPES = [b"", b"i", b"I8", b"i0", b"i65", b"u-1"]
BAD_OFFSETS = [b"-1", b"4294967296", b"9223372036854775807", b"x", b"", b"#", b"#-1", b"#4294967296"]
ALLOWED = [
    ("long LCS", "Mneme allows longer strings than a Redis with the same limit on values",
     lambda words: words[0] == b"lcs",
     lambda words, ours, theirs: theirs.endswith(b"exceeds proto-max-bulk-len\r\n") and ours[:1] != b"-"),
]
ALLOWED_IF_EITHER_IS_NEWER = [
    ("bit ranges", "Redis 7.0 checks the range only if the key is a string",
     lambda words: words[0] in (b"bitcount", b"bitpos"),
     lambda words, ours, theirs: any(newer[:4] == b"-ERR" and older.startswith((b":0\r", b":-1\r", b"-WRONGTYPE"))
                                     for newer, older in ((ours, theirs), (theirs, ours)))),
]


def is_comparable(words):
    """Redis saturates in the wrong direction if a narrow field is set to -2^63."""
    if words[0] == b"BITCOUNT":  # Redis 7.0 needs both ends of a range
        return len(words) != 3
    return words[0] != b"BITFIELD" or b"-9223372036854775808" not in words


def offset(r):
    return b"%d" % r.randrange(r.choice([20, 300])) if r.random() < 0.95 else r.choice(BAD_OFFSETS)


def index_range(g):
    indexes = [b"%d" % g.r.randrange(-40, 40) if g.r.random() < 0.7 else g.integer() for _ in range(2)]
    return (indexes + [g.r.choice([b"BIT", b"bit", b"BYTE", b"x"])])[:g.r.choice([0, 1, 2, 3, 3])]


def field_access(r):
    width = r.choice([1, 2, 5, 8, 13, 32, 63, 64])
    kind = r.choice([b"i%d", b"u%d"]) % width if r.random() < 0.97 else r.choice(BAD_TYPES)
    field = [kind, r.choice([offset(r), b"#%d" % r.randrange(4)])]
    number = b"%d" % (r.choice([-1, 1]) * (2 ** min(r.choice([0, width - 1, width]), 62) - r.randrange(2)))
    overflow = r.choice([[], [b"OVERFLOW", r.choice([b"WRAP", b"SAT", b"sat", b"FAIL"])]])
    return overflow + r.choice([[b"GET", *field], [b"SET", *field, number], [b"INCRBY", *field, number]])


def command(g):
    r = g.r

    def key():
        return r.choice(KEYS) if r.random() < 0.8 else g.key()

    def runs():
        return b"".join(bytes([r.choice(b"\x00\xffab")]) * r.choice([1, 1, 2, 17]) for _ in range(r.randrange(8)))

    def lcs_options():
        options = [[b"LEN"], [b"IDX"], [b"idx"], [b"WITHMATCHLEN"], [b"MINMATCHLEN", r.choice([b"-1", b"2", b"x"])]]
        return sum(r.sample(options, r.randrange(4)), [])

    return draw(r, [
        (3, lambda: [b"SET", key(), runs()]),
        (3, lambda: [b"SETBIT", key(), offset(r), r.choice([b"0", b"1", b"1", b"2"])]),
        (2, lambda: [b"GETBIT", key(), offset(r)]),
        (4, lambda: [b"BITCOUNT", key(), *index_range(g)]),
        (5, lambda: [b"BITPOS", key(), r.choice([b"0", b"0", b"1", b"1", g.integer()]), *index_range(g)]),
        (3, lambda: [b"BITOP", r.choice([b"AND", b"or", b"XOR", b"NOT"]), *(key() for _ in range(r.randrange(2, 5)))]),
        (7, lambda: sum((field_access(r) for _ in range(r.randrange(4))), [b"BITFIELD", key()])),
        (2, lambda: [b"BITFIELD_RO", key(), *field_access(r)]),
        (3, lambda: [b"LCS", key(), key(), *lcs_options()]),
    ])


def compare_contents(pair, g):
    pair.one(b"MGET", *KEYS)
