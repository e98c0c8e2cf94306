"""Commands that write keys of all types, at the limits of each encoding of Redis."""
import random

# The ends of each form of integers and strings, and of the sizes behind the items of a listpack.
INTEGERS = [sign * 2**bits + step for bits in (2, 7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (0, -1)]
SHORT_WORDS = INTEGERS + [0, 12, 13, "", "007", "-0", b"\0\xff\r\n", "x" * 63, "x" * 64]
LONG_WORDS = [random.Random(size).randbytes(size) for size in (125, 126, 254, 4095, 4096, 16377, 16379, 16384)]
# Later releases refuse the listpack that Redis 7 makes of this word (docs/store/IMPORT.md).
DISPUTED_WORD = random.Random(0).randbytes(16378)
YEAR_MS = 365 * 86400 * 1000


def collections(name, words):
    scores = ["-inf", "inf", 0.1, -3, 1e300, 2**53, 5e-324]
    return [["RPUSH", f"list:{name}", *words], ["SADD", f"set:{name}", *words],
            ["HSET", f"hash:{name}", *(each for pair in zip(words, reversed(words)) for each in pair)],
            ["ZADD", f"zset:{name}", *(each for i, word in enumerate(words) for each in (scores[i % 7], word))]]


def stream(key, words):
    """Has deleted and trimmed entries that are still pending, and a group and a consumer without any."""
    ids = [f"{1 + i * i}-{i % 3}" for i in range(len(words))]
    return [["XADD", key, id, "f", word, *([word, "v"] if i % 5 == 4 else [])]
            for i, (id, word) in enumerate(zip(ids, words))] + [
        ["XGROUP", "CREATE", key, "g", 0], ["XGROUP", "CREATE", key, 7, "$"], ["XGROUP", "CREATECONSUMER", key, 7, ""],
        ["XREADGROUP", "GROUP", "g", "bob", "COUNT", 4, "STREAMS", key, ">"],
        ["XREADGROUP", "GROUP", "g", "al", "COUNT", len(ids) - 5, "STREAMS", key, ">"], ["XACK", key, "g", ids[1]],
        ["XCLAIM", key, "g", "cy", 0, ids[2], ids[-3], "IDLE", YEAR_MS, "RETRYCOUNT", 9],
        ["XDEL", key, ids[-2], ids[-1]], ["XTRIM", key, "MINID", ids[1]]]


def fill(redis):
    commands = [["SET", f"string:{i}", word] for i, word in enumerate(SHORT_WORDS + LONG_WORDS)]
    for name, words in (("short", SHORT_WORDS), ("long", LONG_WORDS), ("many", range(600))):
        commands += collections(name, words) + stream(f"stream:{name}", words)
    commands += [["SADD", f"integers:{bits}", 1, -2**bits] for bits in (15, 31, 63)]
    commands += [["PFADD", b"\xff\n", 1, 2], ["SET", "", "v", "PX", YEAR_MS], ["PEXPIRE", "hash:many", 2 * YEAR_MS],
                 ["XGROUP", "CREATE", "stream:empty", "g", 0, "MKSTREAM"], ["XADD", "stream:ends", "0-1", "f", "v"],
                 ["XADD", "stream:ends", f"{2**64 - 1}-{2**64 - 1}", "f", "v"],
                 ["XADD", "stream:disputed", "1-1", "f", DISPUTED_WORD]]
    redis.pipeline(commands)
