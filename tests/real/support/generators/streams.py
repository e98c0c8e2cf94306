"""Commands on streams for differential.py. Ids are never generated, and idle times are whole hours."""

import re

from support.generators import COUNTS, draw

WEIGHT = 100
NEEDS_VALKEY = True  # Redis 7.0 creates consumers later, and counts read entries differently
KEYS = [b"{t}x%d" % i for i in range(3)]
HOUR = 3_600_000
LARGEST = b"%d" % (2**64 - 1)
ODD_IDS = [b"0", b"0-0", b"0-1", b"-", b"+", b"$", b">", b"", b"(", b"(-", b"(0-0", b"1-", b"-1", b"1-2-3", b"1-*",
           b"007-01", b"+3", b" 3", b"3 ", b"x", b"%d" % 2**64, b"5-" + LARGEST, b"(" + LARGEST + b"-" + LARGEST]
IDLE_TIMES = [b"0", b"0", b"0", b"-1", b"%d" % (HOUR // 2), b"%d" % (HOUR * 3 // 2), b"9223372036854775807", b"x"]
# A time in a reply has a name, or is followed by the number of deliveries.
TIME = re.compile(rb"(?:(?<=idle\r\n:)|(?<=inactive\r\n:)|(?<=-time\r\n:))\d+|(?<=\n:)\d+(?=\r\n:)")
LAG = re.compile(rb"(?<=\nlag\r\n)[^\r]+")


def same_but_for_times(words, ours, theirs):
    lags = iter(LAG.findall(theirs))
    ours = LAG.sub(lambda own: lag if (lag := next(lags, b"")) in (b"$-1", b"_") else own[0], ours)
    ours, theirs = (re.sub(rb"(radix-tree-\w+\r\n:)\d+", rb"\1", raw) for raw in (ours, theirs))
    times = zip(TIME.findall(ours), TIME.findall(theirs))
    return TIME.sub(b"", ours) == TIME.sub(b"", theirs) and all(abs(int(a) - int(b)) < HOUR // 20 for a, b in times)


ALLOWED = [
    ("stream details", "the clocks are read at different moments; Mneme has no radix tree, and knows some lags more",
     lambda words: words[0] in (b"xpending", b"xinfo"), same_but_for_times),
]


def is_comparable(words):
    """False if an added or removed word has made the reply depend on milliseconds."""
    if words[0] in (b"XCLAIM", b"XAUTOCLAIM") or (words[0] == b"XPENDING" and words[3:4] == [b"IDLE"]):
        return not (len(words) > 4 and words[4].isdigit() and 0 < int(words[4]) < HOUR // 2)
    return True


class Words:
    """Draws the parts of commands. Ids lie near a front that rises with each XADD, so most of them meet entries."""

    front = 230  # soon beyond the numbers that are stored in one byte

    def __init__(self, g):
        self.g, self.r = g, g.r

    def key(self):
        return self.r.choice(KEYS) if self.r.random() < 0.95 else self.g.key()

    def group(self):
        return self.r.choice([b"g"] * 6 + [b"gg", b"", b"a\r\nb\x00c"])

    def consumer(self):
        return self.r.choice([b"a", b"a", b"ab", b"", b"\xff"])

    def id(self):
        if self.r.random() < 0.07:
            return self.r.choice(ODD_IDS)
        return b"%d" % (Words.front - self.r.randrange(-1, 6)) + self.r.choice([b"", b"-0", b"-1", b"-2"])

    def ids(self):
        return [self.id() for _ in range(self.r.randrange(1, 6))]

    def new_id(self):
        Words.front += self.r.random() < 0.2
        return b"%d-*" % Words.front if self.r.random() < 0.8 else self.id()

    def bound(self, end):
        return self.r.choice([end, end, self.id(), b"(" + self.id()])

    def some(self, *options):
        return [word for _ in range(self.r.choice([0, 0, 1, 1, 2])) for word in self.r.choice(options)]

    def count(self):
        return [b"COUNT", self.r.choice(COUNTS + [b"1", b"2"] * 3)]

    def trimming(self):
        return self.some([b"MAXLEN", self.r.choice(COUNTS)], [b"maxlen", b"=", b"20"], [b"MINID", self.id()],
                         [b"LIMIT", self.r.choice(COUNTS)], [b"NOMKSTREAM"])

    def fields(self):
        return [word for i in range(self.r.randrange(1, 3)) for word in (b"f%d" % i, self.g.value()[:3000])]

    def streams(self, *usual_ids):
        keys = [self.key() for _ in range(self.r.choice([1, 1, 2]))]
        return [b"STREAMS", *keys, *(self.r.choice([*usual_ids, b"0", self.id()]) for _ in keys)]

    def group_position(self):
        read = [b"ENTRIESREAD", self.r.choice([b"-2", b"-1", b"0", b"3", b"1000"])]
        return [self.r.choice([b"0", b"$", self.id()]), *self.some([b"MKSTREAM"], read)]

    def claim_options(self):
        return self.some([b"FORCE"], [b"JUSTID"], [b"IDLE", b"%d" % (HOUR * self.r.choice([-1, 1, 2, 10**7]))],
                         [b"TIME", self.r.choice([b"-5", b"0", b"1000000000000", b"9000000000000", b"x"])],
                         [b"RETRYCOUNT", self.r.choice([b"-1", b"0", b"300", b"x"])], [b"LASTID", self.id()])

    def pending_range(self):
        idle = self.r.choice([[], [b"IDLE", self.r.choice(IDLE_TIMES)]])
        return [*idle, self.bound(b"-"), self.bound(b"+"), self.count()[1], *self.some([self.consumer()])]


def command(g):
    r, w = g.r, Words(g)
    key, group, consumer = w.key(), w.group(), w.consumer()
    return draw(r, [
        (20, lambda: [b"XADD", key, w.new_id(), *w.fields()]),
        (3, lambda: [b"XADD", key, *w.trimming(), w.new_id(), *w.fields()]),
        (2, lambda: [b"XTRIM", key, *w.trimming()]),
        (3, lambda: [b"XDEL", key, *w.ids()]),
        (1, lambda: [b"XLEN", key]),
        (2, lambda: [b"XSETID", key, w.id(),
                     *w.some([b"ENTRIESADDED", r.choice(COUNTS[:8])], [b"MAXDELETEDID", w.id()])]),
        (3, lambda: [b"XRANGE", key, w.bound(b"-"), w.bound(b"+"), *w.some(w.count())]),
        (3, lambda: [b"XREVRANGE", key, w.bound(b"+"), w.bound(b"-"), *w.some(w.count())]),
        (3, lambda: [b"XREAD", *w.some(w.count(), w.count(), [b"NOACK"], [b"GROUP", b"g", b"a"]), *w.streams(b"$")]),
        (12, lambda: [b"XREADGROUP", b"GROUP", group, consumer, *w.some(w.count(), w.count(), [b"NOACK"]),
                      *w.streams(b">", b">", b">")]),
        (4, lambda: [b"XACK", key, group, *w.ids()]),
        (2, lambda: [b"XPENDING", key, group]),
        (4, lambda: [b"XPENDING", key, group, *w.pending_range()]),
        (6, lambda: [b"XCLAIM", key, group, consumer, r.choice(IDLE_TIMES), *w.ids(), *w.claim_options()]),
        (4, lambda: [b"XAUTOCLAIM", key, group, consumer, r.choice(IDLE_TIMES), w.bound(b"-"),
                     *w.some(w.count(), [b"JUSTID"])]),
        (8, lambda: [b"XGROUP", r.choice([b"CREATE", b"create", b"SETID"]), key, group, *w.group_position()]),
        (2, lambda: [b"XGROUP", r.choice([b"CREATECONSUMER", b"DELCONSUMER"]), key, group, consumer]),
        (0.3, lambda: [b"XGROUP", b"DESTROY", key, group]),
        (4, lambda: [b"XINFO", b"STREAM", key, *r.choice([[], [b"FULL"], [b"FULL", *w.count()]])]),
        (3, lambda: [b"XINFO", *r.choice([[b"GROUPS", key], [b"CONSUMERS", key, group]])]),
    ])


def compare_contents(pair, g):
    pair.many([[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"] for key in KEYS])


def compare_fixed(pair):
    """Approximate trimming removes as much as in Redis, if entries are small and XDEL removes none."""
    key = KEYS[0]
    pair.one(b"DEL", key)
    pair.many([[b"XADD", key, b"MAXLEN", b"~", b"420", b"%d" % i, b"f", b"v"] for i in range(1, 550)])
    for trimming in (b"MAXLEN ~ 400", b"MAXLEN ~ 1 LIMIT 99", b"MAXLEN ~ 1 LIMIT 150", b"MINID ~ 350", b"MINID 380",
                     b"MINID ~ 420", b"MAXLEN ~ 0"):
        pair.many([[b"XTRIM", key, *trimming.split()], [b"XINFO", b"STREAM", key]])
