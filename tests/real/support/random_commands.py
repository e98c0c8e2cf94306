"""Draws valid and invalid commands from a seed: those on strings and keys here, all others in generators/.

    generator = Generator(seed, list(generators.load(None, None)))
    words = generator.command()
"""
import random
import time

from support import generators


def differs_if_newer(words):
    """In a pipeline, Redis 8.0 sends no reply to a wrong user name."""
    return words[0] == b"AUTH" and len(words) == 3


def shown(words):
    return " ".join(repr(w[:60] + b"..." if len(w) > 60 else w)[1:] for w in words)


class Generator:
    INTEGERS = [b"0", b"1", b"-1", b"10", b"3", b"-7", b"100", b"9223372036854775807", b"-9223372036854775808"]
    NOT_INTEGERS = [
        b"", b" 1", b"1 ", b"+1", b"01", b"-0", b"1.0", b"9223372036854775808", b"-9223372036854775809", b"1e3",
        b"0x10", b"nan", b"one", b"1\x00", b"--1", b"99999999999999999999999",
    ]
    WORDS = [b"nx", b"xx", b"get", b"keepttl", b"ex", b"px", b"exat", b"pxat", b"gt", b"lt", b"persist",
             b"foo", b"", b"count"]

    def __init__(self, seed, modules, redis_is_newer=False):
        self.redis_is_newer = redis_is_newer
        self.r = random.Random(seed)
        self.modules = modules
        self.typed_keys = [key for module in modules for key in module.KEYS]

    def hooks(self, name):
        """The optional definition `name` of all modules that have it."""
        return [getattr(module, name) for module in self.modules if hasattr(module, name)]

    def is_comparable(self, words):
        if self.redis_is_newer and any(hook(words) for hook in [differs_if_newer, *self.hooks("differs_if_newer")]):
            return False
        return not may_expire_soon(words) and all(hook(words) for hook in self.hooks("is_comparable"))

    def key(self):
        r = self.r.random()
        if r < 0.85:
            return b"{t}%d" % self.r.randrange(12)
        if r < 0.9 and self.typed_keys:
            return self.r.choice(self.typed_keys)
        return self.r.choice([b"{t}", b"{t}bin\x00\r\n\xff", b"{t}" + b"long" * 200])

    def value(self):
        r = self.r.random()
        if r < 0.3:
            return self.integer()
        if r < 0.4:
            return b""
        if r < 0.5:
            return self.r.randbytes(self.r.randrange(1, 64))
        if r < 0.52:
            return self.r.randbytes(self.r.choice([4095, 16384, 65536, 300_000]))
        return b"v%d" % self.r.randrange(1000)

    def integer(self):
        r = self.r.random()
        if r < 0.5:
            return b"%d" % self.r.randrange(-1000, 1000)
        return self.r.choice(self.INTEGERS if r < 0.8 else self.NOT_INTEGERS)

    def seconds(self):
        """A time to live in seconds: far longer than the test, invalid, or already over."""
        r = self.r.random()
        if r < 0.7:
            return b"%d" % self.r.randrange(1000, 100_000)
        return self.r.choice(self.NOT_INTEGERS + [b"0", b"-1", b"-100", b"9223372036854775807", b"9223372036854775",
                                                  b"-9223372036854775808"])

    def ms(self):
        r = self.r.random()
        return b"%d" % self.r.randrange(1_000_000, 100_000_000) if r < 0.7 else self.seconds_refused()

    def seconds_refused(self):
        return self.r.choice(self.NOT_INTEGERS + [b"0", b"-1", b"9223372036854775807", b"-9223372036854775808"])

    def at(self, unit):
        """An absolute time: in the far future, in the past, or invalid."""
        r = self.r.random()
        if r < 0.7:
            return b"%d" % ((int(time.time()) + self.r.randrange(10_000, 1_000_000)) * unit)
        return self.r.choice(self.NOT_INTEGERS + [b"0", b"-1", b"1", b"1000000000", b"9223372036854775807",
                                                  b"-9223372036854775808"])

    def expiry_option(self):
        kind = self.r.choice([b"EX", b"px", b"EXAT", b"PXAT"])
        value = {b"EX": self.seconds, b"px": self.ms, b"EXAT": lambda: self.at(1),
                 b"PXAT": lambda: self.at(1000)}[kind]()
        return [kind, value]

    def conditions(self):
        return [self.r.choice([b"NX", b"xx", b"GT", b"lt", b"no"]) for _ in range(self.r.choice([0, 0, 1, 1, 2]))]

    def set(self):
        words = [b"SET", self.key(), self.value()]
        for _ in range(self.r.choice([0, 0, 1, 1, 2, 3])):
            r = self.r.random()
            if r < 0.5:
                words.append(self.r.choice([b"NX", b"XX", b"GET", b"KEEPTTL", b"nx", b"Get"]))
            elif r < 0.9:
                words += self.expiry_option()
            else:
                words.append(self.r.choice(self.WORDS))
        return words

    def keys(self, limit):
        return [self.key() for _ in range(self.r.randrange(1, limit))]

    def pairs(self):
        return [w for _ in range(self.r.randrange(1, 5)) for w in (self.key(), self.value())]

    def command(self, may_spoil=True):
        r, k = self.r, self.key
        makers = [
            (12, self.set),
            *((module.WEIGHT, lambda module=module: module.command(self)) for module in self.modules),
            (10, lambda: [b"GET", k()]),
            (2, lambda: [b"SETNX", k(), self.value()]),
            (2, lambda: [b"SETEX", k(), self.seconds(), self.value()]),
            (2, lambda: [b"PSETEX", k(), self.ms(), self.value()]),
            (3, lambda: [b"GETSET", k(), self.value()]),
            (3, lambda: [b"GETDEL", k()]),
            (3, lambda: [b"GETEX", k()]
             + r.choice([[], [b"PERSIST"], self.expiry_option(), [b"persist", b"ex", b"1000"]])),
            (4, lambda: [b"MGET"] + self.keys(6)),
            (3, lambda: [b"MSET"] + self.pairs()),
            (2, lambda: [b"MSETNX"] + self.pairs()),
            (4, lambda: [r.choice([b"DEL", b"UNLINK"])] + self.keys(4)),
            (3, lambda: [r.choice([b"EXISTS", b"TOUCH"])] + self.keys(5)),
            (5, lambda: [r.choice([b"INCR", b"DECR"]), k()]),
            (6, lambda: [r.choice([b"INCRBY", b"DECRBY"]), k(), self.integer()]),
            (4, lambda: [b"APPEND", k(), self.value()]),
            (3, lambda: [b"STRLEN", k()]),
            (4, lambda: [r.choice([b"GETRANGE", b"SUBSTR"]), k(), self.integer(), self.integer()]),
            (2, lambda: [b"SETRANGE", k(),
                         r.choice([b"0", b"5", b"100", b"-1", b"x", b"536870913", b"9223372036854775807"]),
                         self.value()]),
            (4, lambda: [b"EXPIRE", k(), self.seconds()] + self.conditions()),
            (4, lambda: [b"PEXPIRE", k(), self.ms()] + self.conditions()),
            (2, lambda: [b"EXPIREAT", k(), self.at(1)] + self.conditions()),
            (2, lambda: [b"PEXPIREAT", k(), self.at(1000)] + self.conditions()),
            (6, lambda: [r.choice([b"TTL", b"PTTL", b"EXPIRETIME", b"PEXPIRETIME"]), k()]),
            (3, lambda: [b"PERSIST", k()]),
            (3, lambda: [b"TYPE", k()]),
            (2, lambda: [r.choice([b"RENAME", b"RENAMENX"]), k(), k()]),
            (2, lambda: [b"COPY", k(), k()] + r.choice([[], [b"REPLACE"], [b"DB", b"0"], [b"foo"], [b"db"]])),
            (1, lambda: [b"KEYS", r.choice([b"*", b"{t}[1-3]", b"{t}?", b"nothing", b"*[", b"{t}\\1*", b"[^{]*"])]),
            (0.3, lambda: [b"RANDOMKEY"]),
            (1, lambda: [b"PING"] + r.choice([[], [self.value()], [b"a", b"b"]])),
            (1, lambda: [b"ECHO", self.value()]),
            (0.5, lambda: [b"AUTH", b"x"]),
            (0.5, lambda: [b"CLIENT", r.choice([b"ID", b"GETNAME", b"INFO", b"LIST"])]),
            (0.5, lambda: [b"CLIENT", b"SETNAME", r.choice([b"x", b"", b"a b", b"a\nb"])]),
            (0.3, lambda: [b"CONFIG", b"GET",
                           r.choice([b"maxmemory", b"MAXMEMORY-policy", b"nothing", b"databases", b"save?"])]),
            (0.3, lambda: [b"INFO"] + r.choice([[], [b"server"], [b"replication"]])),
            (0.3, lambda: [b"COMMAND", b"COUNT"]),
            (0.3, lambda: [b"TIME"]),
            (0.2, lambda: [b"FLUSHALL"] + r.choice([[], [b"SYNC"], [b"async"], [b"x"]])),
            (0.5, lambda: [r.choice([b"nonsense", b"", b"GETT", b"get|x", b"\x00\xff", b"a\r\nb"])] + self.keys(4)),
        ]
        words = generators.draw(r, makers)
        spoil = r.random()
        # A long value must not become a key, which only Redis would store.
        if not may_spoil or any(isinstance(word, bytes) and len(word) > 65_535 for word in words):
            return words
        if spoil < 0.04 and len(words) > 1:
            words.pop(r.randrange(1, len(words)))
        elif spoil < 0.07:
            words.insert(r.randrange(1, len(words) + 1), r.choice(self.WORDS + self.INTEGERS))
        return words


# Whether a removed or inserted word may have given the command a time to live that ends during the test.
def may_expire_soon(words):
    for i, word in enumerate(words):
        if word.lower() in (b"ex", b"px", b"exat", b"pxat") and i + 1 < len(words):
            try:
                n = int(words[i + 1])
            except ValueError:
                continue
            if word.lower() == b"ex" and 0 < n < 900 or word.lower() == b"px" and 0 < n < 900_000:
                return True
    if words[0].lower() in (b"expire", b"setex", b"pexpire", b"psetex") and len(words) > 2:
        try:
            n = int(words[2])
        except ValueError:
            return False
        return 0 < n < (900 if words[0].lower() in (b"expire", b"setex") else 900_000)
    return False
