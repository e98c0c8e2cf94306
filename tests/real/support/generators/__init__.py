"""Random commands for differential.py. Each module of this folder covers one data type or topic, and defines:

    KEYS                        its keys, which commands of other modules meet now and then; all have the tag {t}
    WEIGHT                      how often its commands are drawn; those on strings and keys have about 100 together
    ALLOWED                     differences that its replies may have, in the form of ALLOWED in differential.py
    ALLOWED_IF_NEWER            optional; further ones, if the installed Redis is newer than 7.0
    ALLOWED_IF_EITHER_IS_NEWER  optional; further ones, because Mneme answers as a newer server does
    NEEDS_REDIS_7_0             optional; true if the commands leave a newer Redis in another state
    NEEDS_VALKEY                optional; true if they leave Redis 7.0 in another state
    command(g)                  draws the words of a command; g is the Generator of random_commands.py
    compare_contents(pair, g)   optional; called now and then, and at the end of each connection
    compare_fixed(pair)         optional; called once in RESP2 and once in RESP3
    is_comparable(words)        optional; false for a command that must not be sent, such as one that would wait
    differs_if_newer(words)     optional; true for a command that must not be sent to a Redis newer than 7.0

This file has what the modules share.
"""

import importlib
import pkgutil

from harness import Failed

COUNTS = [b"0", b"1", b"3", b"-1", b"-5", b"200", b"-200", b"x", b"", b"9223372036854775807", b"-9223372036854775808"]
# Short or invalid, so that no command waits for long.
TIMEOUTS = [b"0.002"] * 12 + [b"2e-3", b"-1", b"x", b"", b"nan"]


def load(names, redis_is_newer):
    """Yields the modules with these names; without names, all. `redis_is_newer` is None if no replies are compared."""
    for name in names or sorted(module.name for module in pkgutil.iter_modules(__path__)):
        module = importlib.import_module(f"{__name__}.{name}")
        if redis_is_newer and getattr(module, "NEEDS_REDIS_7_0", False):
            print(f"not compared, because the installed Redis is newer than 7.0: {name}")
        elif redis_is_newer is False and getattr(module, "NEEDS_VALKEY", False):
            print(f"not compared, because the server is Redis 7.0: {name}")
        else:
            yield module


def draw(r, makers):
    """Calls one function of a list of (weight, function)."""
    return r.choices([maker for _, maker in makers], [weight for weight, _ in makers])[0]()


def key_of(g, keys):
    """Mostly one of `keys`, sometimes a key of any type."""
    return g.r.choice(keys) if g.r.random() < 0.93 else g.key()


def keys_of(g, keys):
    return [key_of(g, keys) for _ in range(g.r.randrange(1, 4))]


def counted(g, keys):
    """The keys after their number, which is sometimes wrong."""
    return [b"%d" % len(keys) if g.r.random() < 0.9 else g.r.choice(COUNTS), *keys]


def index(g):
    return b"%d" % g.r.randrange(-8, 9) if g.r.random() < 0.8 else g.integer()


def maybe(g, *words):
    return list(words) if g.r.random() < 0.4 else []


def many(g):
    """A number of elements: mostly a few, sometimes so many that a collection becomes large."""
    return g.r.randrange(1, 6) if g.r.random() < 0.9 else g.r.choice([60, 128, 129, 600])


def strings_of(raw):
    """Returns the first lines of all aggregates in a reply, and its bulk strings."""
    shape, strings, at = [], [], 0
    while at < len(raw):
        end = raw.index(b"\r\n", at) + 2
        if raw[at:at + 1] == b"$" and (size := int(raw[at + 1:end])) >= 0:
            strings.append(raw[end:end + size])
            end += size + 2
        else:
            shape.append(raw[at:end])
        at = end
    return shape, strings


def pairs_of(strings):
    return sorted(zip(strings[::2], strings[1::2]))


def same_strings(words, ours, theirs):
    (our_shape, a), (their_shape, b) = strings_of(ours), strings_of(theirs)
    return our_shape == their_shape and sorted(a) == sorted(b)


def same_shape(words, ours, theirs):
    (our_shape, a), (their_shape, b) = strings_of(ours), strings_of(theirs)
    return our_shape == their_shape and len(a) == len(b)


def scanned(connection, name, key, options):
    """The elements of a whole iteration with HSCAN, SSCAN or ZSCAN, or the error."""
    found, cursor = set(), b"0"
    for _ in range(10_000):
        raw = connection.ask(name, key, cursor, *options)
        if raw[:1] == b"-":
            return raw
        cursor, *strings = strings_of(raw)[1]
        if name == b"ZSCAN":  # here Redis prints a score as it happens to be stored: 1e17 with or without an exponent
            strings[1::2] = map(float, strings[1::2])
        found.update(strings if name == b"SSCAN" else pairs_of(strings))
        if cursor == b"0":
            return found
    raise Failed(f"{name} does not end")


def compare_scans(pair, g, name, key):
    options = g.r.choice([[], [b"MATCH", b"?1*"], [b"MATCH", b"nothing"]]) + g.r.choice([[], [b"COUNT", b"3"]])
    if scanned(pair.ours, name, key, options) != scanned(pair.theirs, name, key, options):
        pair.differ(f"{name} {key} {options} returns other elements")
    for bad in ([b"x"], [b"0", b"COUNT", b"0"], [b"0", b"COUNT", b"x"], [b"0", b"MATCH"], [b"0", b"TYPE", b"hash"], []):
        pair.one(name, key, *bad)
