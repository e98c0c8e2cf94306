"""SORT and OBJECT for differential.py. Weights that are compared as text all differ, because ties have no order."""

from support.generators import draw

WEIGHT = 5
NEEDS_REDIS_7_0 = True  # later versions have other encodings, and accept fewer numbers
KEYS = []  # other commands would cause ties
ALLOWED = []
LIST, SET, SORTED_SET, STORED = b"{t}olist", b"{t}oset", b"{t}ozset", b"{t}ostored"
ELEMENTS = [b"%d" % i for i in range(-3, 12)] + [b"1.5", b"1e1", b"-inf", b" 2", b"", b"0x10"]
PATTERNS = [b"#", b"{t}ow*", b"{t}oh*->f", b"{t}oh*->none", b"{t}oh*", b"{t}ow*->f", b"{t}oh*->", b"{t}*", b"plain"]


def command(g):
    return draw(g.r, [
        (1, lambda: [b"OBJECT", b"FREQ", g.key()]),
        (3, lambda: [g.r.choice([b"SORT", b"SORT_RO"]), g.key(), *g.r.choice([[], [b"DESC"], [b"LIMIT", b"1", b"3"]])]),
    ])


def options(r, key):
    orders = [[], [b"ALPHA"], [b"BY", b"{t}ow*", b"ALPHA"], [b"BY", r.choice(PATTERNS[1:-1])]]
    if key != SET:
        orders.append([b"BY", b"nosort"])
    limit = [b"LIMIT", b"%d" % r.randrange(-2, 12), b"%d" % r.randrange(-2, 12)]
    others = [[b"ASC"], [b"DESC"], limit, [b"STORE", STORED], *([b"GET", one] for one in r.sample(PATTERNS, 2))]
    return sum(r.sample(others, r.randrange(5)), r.choice(orders))


def compare_contents(pair, g):
    r = g.r
    elements = r.choices(ELEMENTS, k=r.choice([1, 8, 8, 200])) + r.choice([[], [], [], [b"word"]])
    distinct = sorted(set(elements))
    commands = [[b"RPUSH", LIST, *elements], [b"SADD", SET, *elements],
                [b"ZADD", SORTED_SET, *(word for e in distinct for word in (b"%d" % r.randrange(5), e))]]
    for element, weight in zip(distinct, r.sample(range(-50, 50), len(distinct))):
        commands += [[b"SET", b"{t}ow" + element, b"%d" % weight],
                     [b"HSET", b"{t}oh" + element, b"f", b"%d" % (weight % 3)]]
    made = [words[1] for words in commands]
    commands += [[b"OBJECT", b"ENCODING", key] for key in made[:5]]
    for key in r.choices([LIST, SET, SORTED_SET], k=12):
        commands += [[r.choice([b"SORT", b"SORT", b"SORT_RO"]), key, *options(r, key)],
                     [b"LRANGE", STORED, b"0", b"-1"]]
    pair.many(commands + [[b"DEL", STORED, *made]])
