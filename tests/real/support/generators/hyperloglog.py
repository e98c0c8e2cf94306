"""Commands on HyperLogLogs for differential.py. Estimates and registers must be exactly those of Redis."""

from harness import bulk
from support.generators import draw

WEIGHT = 10
KEYS = []  # other commands would see the header, in which only Redis stores its last estimate
ALLOWED = []
SKETCHES = [b"{t}p%d" % i for i in range(4)]
HEADER_BYTES = 16
DENSE_HEADER = b"HYLL" + bytes(11) + b"\x80"


def is_comparable(words):
    return words[0] not in (b"PFADD", b"PFMERGE") or len(words) == 1 or words[1] in SKETCHES


def command(g):
    r = g.r

    def sources():
        return [r.choice(SKETCHES) if r.random() < 0.9 else g.key() for _ in range(r.randrange(1, 4))]

    def elements():
        return [r.randbytes(r.randrange(20)) for _ in range(r.choice([0, 1, 1, 5, 50, 900]))]

    return draw(r, [
        (5, lambda: [b"PFADD", r.choice(SKETCHES), *elements()]),
        (4, lambda: [b"PFCOUNT", *sources()]),
        (1, lambda: [b"PFMERGE", r.choice(SKETCHES), *sources()]),
        (1, lambda: [b"DEL", r.choice(SKETCHES)]),
    ])


def compare_contents(pair, g):
    """Both servers read the strings of both. Equal registers have several sparse forms, so dense ones are compared."""
    key, copy, dense = g.r.choice(SKETCHES), b"{t}pcopy", b"{t}pdense"
    pair.one(b"PFADD", key)
    registers = set()
    for server in (pair.ours, pair.theirs):
        pair.one(b"MSET", copy, bulk(server.ask(b"GET", key)), dense, DENSE_HEADER + bytes(12288))
        pair.one(b"PFMERGE", dense, copy)
        registers.update(pair.one(b"GETRANGE", dense, HEADER_BYTES, -1))
    if len(registers) != 1:
        pair.differ(f"{key} has other registers")

    # Registers as billions of elements would leave them, and some that are saturated.
    least = g.r.randrange(40)
    values = [g.r.choice([least, least + 1, least + 3, 51]) for _ in range(64)]
    pair.one(b"SET", dense, DENSE_HEADER + sum(v << 6 * i for i, v in enumerate(values)).to_bytes(48, "little") * 256)
    pair.many([[b"PFCOUNT", dense], [b"DEL", copy, dense]])
