"""Commands on hashes for differential.py, and the differences that their replies may have."""

from support.generators import COUNTS, compare_scans, draw, pairs_of, same_shape, strings_of

WEIGHT = 40
KEYS = [b"{t}h%d" % i for i in range(4)]
# Stays small enough for both servers to keep its fields in the order in which they were added.
SMALL = b"{t}small"
# Redis adds binary floating-point numbers and Mneme decimal ones (core/kv/commands/decimal.h). Both are exact for sums
# of these, which have fields of their own.
FLOATS = [b"0.25", b"-0.125", b"1.5", b"10.50", b"5.0e3", b"625e-4", b"3", b"-0", b".5", b"2.", b"-1E9", b"+2", b"inf",
          b"-inf", b"nan", b"", b" 1", b"1 ", b"1,5", b"1e", b".", b"--1"]


def same_fields(words, ours, theirs):
    (our_shape, a), (their_shape, b) = strings_of(ours), strings_of(theirs)
    order = pairs_of if words[0] == b"hgetall" else sorted
    return our_shape == their_shape and order(a) == order(b)


ALLOWED = [
    ("field order", "only small hashes have an order in Redis",
     lambda words: words[0] in (b"hgetall", b"hkeys", b"hvals") and words[1:] != [SMALL], same_fields),
    ("random field", "any fields are a correct reply, if their number is", lambda words: words[0] == b"hrandfield",
     same_shape),
]


def field(g):
    if g.r.random() < 0.9:
        return b"f%d" % g.r.randrange(g.r.choice([4, 12, 400]))
    return g.r.choice([b"", b"bin\x00\r\n\xff", b"long" * 100])


def command(g):
    """Draws a command on a hash. Some of the keys hold strings."""
    r = g.r
    key = r.choice(KEYS) if r.random() < 0.85 else g.key()

    def pairs():
        if r.random() < 0.08:  # around the number of fields at which a hash becomes large
            return [word for i in range(r.choice([120, 128, 129, 400])) for word in (b"f%d" % i, b"%d" % i)]
        return [word for _ in range(r.randrange(1, 4)) for word in (field(g), g.value())]

    def fields():
        return [b"f%d" % i for i in range(400)] if r.random() < 0.1 else [field(g) for _ in range(r.randrange(1, 5))]

    def random_options():
        return r.choice([[], [r.choice(COUNTS)], [r.choice(COUNTS), r.choice([b"WITHVALUES", b"withvalues", b"x"])]])

    makers = [
        (6, lambda: [r.choice([b"HSET", b"HSET", b"HMSET"]), key] + pairs()),
        (2, lambda: [b"HSETNX", key, field(g), g.value()]),
        (5, lambda: [r.choice([b"HGET", b"HEXISTS", b"HSTRLEN"]), key, field(g)]),
        (2, lambda: [b"HMGET", key] + fields()),
        (4, lambda: [b"HDEL", key] + fields()),
        (5, lambda: [r.choice([b"HGETALL", b"HKEYS", b"HVALS", b"HLEN"]), key]),
        (3, lambda: [b"HINCRBY", key, field(g), g.integer()]),
        (3, lambda: [b"HINCRBYFLOAT", key, r.choice([b"x", b"y"]), r.choice(FLOATS)]),
        (2, lambda: [b"HRANDFIELD", key] + random_options()),
    ]
    return draw(r, makers)


def compare_contents(pair, g):
    """Compares the commands whose single replies may differ, by what they return altogether."""
    key = g.r.choice(KEYS)
    compare_scans(pair, g, b"HSCAN", key)
    content = pairs_of(strings_of(pair.one(b"HGETALL", key)[1])[1])
    count = g.r.choice([1, 5, 150, -20])
    drawn = pairs_of(strings_of(pair.one(b"HRANDFIELD", key, count, b"WITHVALUES")[0])[1])
    if not set(drawn) <= set(content) or (count > 0 and len(set(drawn)) != len(drawn)):
        pair.differ(f"HRANDFIELD {key} {count} returns fields that the hash lacks, or repeats one")
    compare_small(pair, g)
    pair.many([[b"HGETALL", key] for key in KEYS])


def compare_small(pair, g):
    """A small hash has the same order of fields in both servers."""
    for _ in range(5):
        name = b"f%d" % g.r.randrange(20)
        pair.one(*([b"HSET", SMALL, name, g.r.randrange(100)] if g.r.random() < 0.7 else [b"HDEL", SMALL, name]))
    pair.one(g.r.choice([b"HGETALL", b"HKEYS", b"HVALS"]), SMALL)
    pair.one(b"HSCAN", SMALL, b"0", b"COUNT", b"1")


def compare_fixed(pair):
    """Sends each command on keys to a string, a small hash and a large hash. Most refuse one of the types."""
    lines = """GET K, GETSET K v, GETDEL K, GETEX K, GETEX K PERSIST, SET K v, SET K v GET, SET K v NX, SET K v XX,
        SET K v NX GET, SET K v KEEPTTL, SETNX K v, SETEX K 1000 v, MGET K, MSET K v, MSETNX K v, INCR K, DECR K,
        INCRBY K 2, INCRBY K x, DECRBY K 2, APPEND K v, STRLEN K, GETRANGE K 0 1, GETRANGE K x 1, SETRANGE K 1 v,
        SETRANGE K -1 v, DEL K, UNLINK K, EXISTS K, EXPIRE K 1000, EXPIRE K -1, PERSIST K, RENAME K {t}other,
        RENAMENX K {t}other, COPY K {t}other, HSET K f1 v, HSET K f1 v f2, HMSET K f1 v, HSETNX K f1 v, HGET K f1,
        HMGET K f1 x, HDEL K f1, HEXISTS K f1, HLEN K, HSTRLEN K f1, HGETALL K, HKEYS K, HVALS K, HINCRBY K f1 1,
        HINCRBY K f1 x, HINCRBYFLOAT K f1 0.5, HINCRBYFLOAT K f1 x, HRANDFIELD K, HRANDFIELD K 0, HRANDFIELD K x,
        HSCAN K x, HINCRBYFLOAT K f1 0.1, HINCRBYFLOAT K text 1, HINCRBY K text 1"""
    key, other = KEYS[0], b"{t}other"
    small = [b"f1", b"1", b"text", b"one"]
    large = [word for i in range(200) for word in (b"f%d" % i, b"%d" % i)]
    for make in ([b"SET", key, b"1"], [b"HSET", key, *small], [b"HSET", key, *small, *large]):
        commands = []
        for line in lines.split(","):
            commands += [[b"DEL", key, other], make, [key if word == "K" else word.encode() for word in line.split()]]
            commands += [[name, one] for one in (key, other) for name in (b"TYPE", b"HGETALL", b"TTL")]
        for begin in range(0, len(commands), 90):
            pair.many(commands[begin:begin + 90])
