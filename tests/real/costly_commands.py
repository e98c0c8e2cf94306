"""The costliest arguments that the limits allow, for each row of the command table, and the keys that they need.

    for recipe in recipes_of(row):                        # row: one of command_table(connection)
        build(connection, recipe.data)
        answer = exchange(connection, recipe.request("multi"))
        require(not recipe.unexplained(answer), "each error names a limit")

All keys have the hash tag {costly}, so they are in one slot. Beside other clients, use harmless_recipes(), and
remove_results() after each request.
"""

import binascii
import dataclasses
import functools
import random
import re
import threading

from harness import Closed, as_bytes, bulk, request, require

KIB, MIB = 1 << 10, 1 << 20
# From core/base/limits.h.
MAX_VALUE, MAX_NAME, MAX_ARGUMENTS, MAX_COMMAND, MAX_QUEUED, MAX_BATCH = 8 * MIB, 65535, 65536, 12 * MIB, 16384, 1024
MAX_SCRIPT_ARGUMENTS = 7900  # Lua's stack
TAG = "{costly}"
MODES = ("alone", "pipelined", "multi", "script")

# A recipe is a command, or several with ";" between them if a repetition needs the others. In its words:
#
#   @name       a key that build() makes; see DATA. @new does not exist
#   $name       one of the long words of long_word()
#   %           the number of the command in its pipeline, transaction or script
#   [a b]       as often as the limits allow; # counts from 0, and N is the number of repetitions
#   {12 a b}    the same, 12 times
#   ! text      ends the recipe: an error that contains the text is a right reply
RECIPES = """
APPEND @almost x
APPEND @new% $value
DECR @string ! not an integer
DECRBY @string 1 ! not an integer
GET @string
GETDEL @string
GETEX @string EX 100000%
GETRANGE @string 1 -1
GETSET @string $value
INCR @string ! not an integer
INCRBY @string 1 ! not an integer
INCRBYFLOAT @string 1 ! not a valid float
LCS @short @reversed IDX WITHMATCHLEN
LCS @string @string
MGET [@string]
MGET {80 @strings#}
MGET [@keys#]
MSET [@new%.# $word]
MSETNX [@new%.# $word]
PSETEX @new% 100000000 $value
SET @string $value GET
SETEX @new% 100000 $value
SETNX @new% $value
SETRANGE @string 1 %
SETRANGE @new% 8388607 x
STRLEN @string
SUBSTR @string 1 -1
CAS @string $half $half
MNEME.GETTYPED @string
MNEME.SETNUM @string 1
MNEME.RESTORE PUT 1 @new% 0 0 $value ! attempt

BITCOUNT @string 1 -1 BIT
BITFIELD @string [INCRBY i64 # 1]
BITFIELD @new% SET u8 67108856 1
BITFIELD_RO @string [GET i64 #]
BITOP XOR @new% [@string]
BITOP OR @new% {80 @strings#}
BITPOS @zeros 1
GETBIT @string 67108863
SETBIT @string % 1; SETBIT @string % 0
SETBIT @new% 67108863 1
PFADD @new% [%.#]
PFCOUNT [@counter]
PFMERGE @new% [@counter]

HDEL @hash [#]
HEXISTS @hash 1
HGET @wide_hash 0
HGETALL @hash
HINCRBY @hash 1 1
HINCRBY @packed_hash 1 1
HINCRBYFLOAT @wide_hash 0 1 ! not a float
HKEYS @hash
HLEN @hash
HMGET @wide_hash [0]
HMGET @hash [#]
HMSET @hash [# %]
HRANDFIELD @hash -1000000000 WITHVALUES
HRANDFIELD @wide_hash -1000000 WITHVALUES
HRANDFIELD @hash 500000
HSCAN @hash 0 COUNT 1000000000 MATCH $pattern
HSCAN @wide_hash 0 MATCH $pattern
HSET @new% [# $word]
HSET @wide_hash 0 $value
HSETNX @new% 0 $value
HSTRLEN @wide_hash 0
HVALS @hash

BLMOVE @wide_list @wide_list LEFT RIGHT 0.001
BLMPOP 0.001 1 @list LEFT COUNT 1000000000
BLPOP {2000 @new#} @wide_list 0.001
BRPOP {2000 @new#} @wide_list 0.001
BRPOPLPUSH @wide_list @wide_list 0.001
LINDEX @wide_list 0
LINSERT @list BEFORE absent x
LLEN @list
LMOVE @wide_list @wide_list LEFT RIGHT
LMPOP N [@list] LEFT COUNT 1000000000
LPOP @list 1000000000
LPOS @list absent
LPOS @list x COUNT 0
LPUSH @new% [#]
LPUSHX @wide_list [#]
LRANGE @list 0 -1
LREM @list 0 x
LREM @list 0 absent
LSET @wide_list 0 $value
LTRIM @list 0 0
RPOP @list 1000000000
RPOPLPUSH @wide_list @wide_list
RPUSH @new% [#]
RPUSHX @wide_list [#]

SADD @new% [#]
SCARD @set
SDIFF @set [@wide_set]
SDIFF {12 @sets#}
SDIFFSTORE @new% @set @wide_set
SDIFFSTORE @new% {12 @sets#}
SINTER [@set]
SINTER {12 @sets#}
SINTERCARD N [@set]
SINTERSTORE @new% @set @set
SINTERSTORE @new% {12 @sets#}
SISMEMBER @set 1
SMEMBERS @set
SMISMEMBER @set [#]
SMOVE @set @new% %
SPOP @set 500000
SRANDMEMBER @set -1000000000
SRANDMEMBER @wide_set -1000000
SRANDMEMBER @set 500000
SREM @set [#]
SSCAN @set 0 COUNT 1000000000 MATCH $pattern
SSCAN @wide_set 0 MATCH $pattern
SUNION [@set]
SUNION {8 @set}
SUNION [@packed_set]
SUNION {12 @sets#}
SUNIONSTORE @new% @set
SUNIONSTORE @new% {12 @sets#}

BZMPOP 0.001 1 @zset MIN COUNT 1000000000
BZPOPMAX {2000 @new#} @zset 0.001
BZPOPMIN {2000 @new#} @zset 0.001
ZADD @zset [% #]
ZADD @new% [# #]
ZCARD @zset
ZCOUNT @zset -inf +inf
ZDIFF N [@zset] WITHSCORES
ZDIFF 12 {12 @sets#}
ZDIFFSTORE @new% 2 @zset @wide_zset
ZINCRBY @wide_zset 1 $name
ZINTER N [@zset] WITHSCORES
ZINTERCARD N [@zset]
ZINTERSTORE @new% 2 @zset @zset
ZINTERSTORE @new% 12 {12 @sets#}
ZLEXCOUNT @zset - +
ZMPOP N [@zset] MAX COUNT 1000000000
ZMSCORE @zset [#]
ZPOPMAX @zset 1000000000
ZPOPMIN @zset 1000000000
ZRANDMEMBER @zset -1000000000 WITHSCORES
ZRANDMEMBER @wide_zset -1000000
ZRANGE @zset 0 -1 WITHSCORES
ZRANGEBYLEX @zset - +
ZRANGEBYSCORE @zset -inf +inf WITHSCORES
ZRANGESTORE @new% @zset 0 -1
ZRANK @zset 1
ZREM @zset [#]
ZREMRANGEBYLEX @zset - +
ZREMRANGEBYRANK @zset 1 -1
ZREMRANGEBYSCORE @zset -inf +inf
ZREVRANGE @zset 0 -1 WITHSCORES
ZREVRANGEBYLEX @zset + -
ZREVRANGEBYSCORE @zset +inf -inf WITHSCORES
ZREVRANK @zset 1
ZSCAN @zset 0 COUNT 1000000000 MATCH $pattern
ZSCORE @zset 1
ZUNION N [@zset] WITHSCORES
ZUNION 8 {8 @zset} WITHSCORES
ZUNION 12 {12 @sets#}
ZUNIONSTORE @new% 1 @zset
ZUNIONSTORE @new% 12 {12 @sets#}

XACK @stream group [1-#]
XADD @new% * [# $word]
XADD @stream MAXLEN 1 * f v
XAUTOCLAIM @stream group c% 0 0 COUNT 100000000
XCLAIM @stream group c% 0 [1-#] FORCE
XCLAIM @wide_stream group c% 0 [1-0] FORCE
XDEL @stream [1-#]
XGROUP CREATE @wide_stream g% 0
XGROUP CREATECONSUMER @stream group c%
XGROUP DELCONSUMER @stream group consumer
XGROUP DESTROY @stream group
XGROUP SETID @stream group 0
XINFO CONSUMERS @stream group
XINFO GROUPS @stream
XINFO STREAM @stream FULL COUNT 0
XINFO STREAM @wide_stream
XLEN @stream
XPENDING @stream group - + 1000000000
XPENDING @stream group IDLE 1000000000 - + 1
XRANGE @stream - +
XREAD STREAMS {30000 @wide_stream} {30000 0}
XREAD STREAMS @stream 0
XREADGROUP GROUP group consumer STREAMS @stream 0
XREADGROUP GROUP g% c STREAMS @stream >; XGROUP CREATE @stream g%0 0 ! NOGROUP
XREVRANGE @stream + -
XSETID @stream 2-%
XTRIM @stream MAXLEN 0

COPY @string @new%
COPY @zset @new%
COPY @hash @new REPLACE
DEL {80 @strings#}
DEL {12 @sets#}
DEL [@keys#]
DUMP @string
DUMP @zset
DUMP @stream
EXISTS {12 @sets#}
EXISTS [@keys#]
EXPIRE @string 100000%
EXPIREAT @string 400000000%
EXPIRETIME @zset
KEYS $pattern
KEYS *
MOVE @zset 1
OBJECT ENCODING @zset
OBJECT FREQ @zset ! LFU
OBJECT IDLETIME @zset
OBJECT REFCOUNT @zset
PERSIST @string; EXPIRE @string 100000
PEXPIRE @string 100000000%
PEXPIREAT @string 400000000000%
PEXPIRETIME @zset
PTTL @zset
RANDOMKEY
RENAME @zset @new; RENAME @new @zset
RENAME @string @new; RENAME @new @string
RENAMENX @zset @new; RENAMENX @new @zset
RESTORE @new% 0 $payload
RESTORE-ASKING @new% 0 $payload
SCAN 0 COUNT 1000000000 MATCH $pattern
SORT @list ALPHA STORE @new%
SORT @set BY @keys* GET @keys*
SORT @packed_set BY nosort [GET @strings*] STORE @new%
SORT_RO @set
SORT_RO @packed_set BY @strings* ALPHA GET @strings*
TOUCH {12 @sets#}
TTL @zset
TYPE @zset
UNLINK {12 @sets#}
WATCH [@keys#] ! inside MULTI
MEMORY USAGE @zset SAMPLES 0
RANGE @ @ PREFIX
DBSIZE
FLUSHALL
FLUSHDB
SWAPDB 0 1
CLUSTER COUNTKEYSINSLOT $slot
CLUSTER GETKEYSINSLOT $slot 1000000000

EVAL $endless 1 @new
EVAL $sparse 1 @new
EVAL $greedy 1 @new
EVAL $long_reply 1 @new
EVAL $long_source 1 @new
EVAL $reads_all 1 @keys
EVAL_RO $reads_all 1 @strings
EVAL_RO $reads_all 1 @sets
EVALSHA $digest N [@keys#] ! NOSCRIPT
EVALSHA_RO $digest N [@keys#] ! NOSCRIPT
SCRIPT EXISTS [$digest]
SCRIPT LOAD $long_source

PUBLISH channel $value
SPUBLISH @new $value
SUBSCRIBE [%.#]
SSUBSCRIBE [@new%.#]
SUNSUBSCRIBE [@new%.#]
PSUBSCRIBE [*%.#*]
PUBSUB CHANNELS $pattern
PUBSUB NUMSUB [#]

COMMAND
COMMAND DOCS
COMMAND DOCS [client]
COMMAND GETKEYS MSET [# #]
COMMAND INFO [xgroup]
COMMAND LIST FILTERBY PATTERN $long_pattern
CONFIG GET [*]
CONFIG GET $long_pattern
INFO [everything]
LATENCY HISTOGRAM [get]
ACL CAT read
ACL SETUSER u% {1000 ~#*}
"""

# These reach keys or state of other clients, or are refused with several shards.
NOT_HARMLESS = ("FLUSHALL", "FLUSHDB", "SWAPDB", "ACL", "SCRIPT", "MOVE", "KEYS", "SCAN", "RANGE", "DBSIZE",
                "RANDOMKEY")
ABOUT_ALL_KEYS = {"KEYS": ["keys", "long_key"], "SCAN": ["keys", "long_key"], "RANGE": ["keys", "strings"],
                  "CLUSTER": ["keys"], **dict.fromkeys(("DBSIZE", "RANDOMKEY", "FLUSHALL", "FLUSHDB", "SWAPDB"),
                                                       ["keys", "zset"])}
NAMES_A_LIMIT = re.compile(rb"exceed|limit|budget|OOM|too (large|long|big|many|much|often)|at most|out of range")
WRONG_PLACE = re.compile(rb"not allowed|inside MULTI|previous errors|from script")

REPEATS_FOR_EVER = """
local commands, at = {}, 1
while at <= #ARGV do
  local count = tonumber(ARGV[at])
  local words, numbered = {unpack(ARGV, at + 1, at + count)}, {}
  for i, word in ipairs(words) do
    if #word < 100 and word:find('%', 1, true) then numbered[i] = word end
  end
  commands[#commands + 1], at = {words, numbered}, at + count + 1
end
for n = 1, math.huge do
  for _, command in ipairs(commands) do
    for i, word in pairs(command[2]) do command[1][i] = word:gsub('%%', n) end
    redis.pcall(unpack(command[1]))
  end
end"""


def crc(data, polynomial):
    """A reflected CRC without initial value, as in the payloads of DUMP."""
    table = [functools.reduce(lambda c, _: c >> 1 ^ (polynomial if c & 1 else 0), range(8), n) for n in range(256)]
    return functools.reduce(lambda c, byte: table[(c ^ byte) & 255] ^ c >> 8, data, 0)


def compressed_payload():
    """For RESTORE: a string of almost 8 MiB that LZF has compressed to a hundredth."""
    runs = (MAX_VALUE - 1) // 264
    packed = b"\0x" + b"\xe0\xff\0" * runs
    body = b"\0\xc3\x80%b\x80%b%b\x09\0" % (len(packed).to_bytes(4, "big"), (1 + 264 * runs).to_bytes(4, "big"), packed)
    return body + crc(body, 0x95AC9329AC4BC9B5).to_bytes(8, "little")


@functools.cache
def long_word(name):
    return as_bytes({
        "value": lambda: random.Random(1).randbytes(MAX_VALUE),
        "half": lambda: long_word("value")[:MAX_VALUE // 2],
        "name": lambda: "a" * MAX_NAME,
        "word": lambda: "w" * 150,
        "pattern": lambda: "*" + "a" * 30_000 + "b",
        "long_pattern": lambda: "*[" + "z" * (MAX_VALUE - 4) + "]b",
        "payload": compressed_payload,
        "digest": lambda: "0" * 40,
        "slot": lambda: binascii.crc_hqx(TAG[1:-1].encode(), 0) % 16384,
        "endless": lambda: "while true do end",
        # If all powers of two are in the hash part of a table, Lua counts its elements one by one.
        "sparse": lambda: "local t = {} for i = 1, 2^17 + 1 do t[-i] = 1 end for i = 1, 1e5 do t[i] = 1 end "
                          "for i = 0, 31 do t[2^i] = 1 end while true do local n = #t end",
        "greedy": lambda: "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end",
        "long_reply": lambda: "local s, t = string.rep('x', 1e6), {} for i = 1, 30 do t[i] = s end return t",
        "long_source": lambda: "local a " + "a = {} " * 500_000,
        "reads_all": lambda: "local n = 0 while redis.call('EXISTS', KEYS[1] .. n) == 1 do "
                             "redis.pcall('GETRANGE', KEYS[1] .. n, 0, 0) redis.pcall('SCARD', KEYS[1] .. n) "
                             "n = n + 1 end return n",
    }[name]())


def key(name):
    return TAG + name


def keys_of(name):
    """The keys that build() makes for the name, with a share of 1."""
    counts = {"keys": MAX_ARGUMENTS, "strings": 80, "sets": 12}
    return [key(f"{name}{n}") for n in range(counts[name])] if name in counts else [key(name)]


def numbered(count, words):
    """Returns the concatenation of words(n) for each n of the range."""
    return [word for n in count for word in words(n)]


# Collections of short elements: the commands that add, and that remove again, the elements with some numbers.
GROWING = {
    "hash": lambda k, ns: ([["HSET", k, *numbered(ns, lambda n: (n, 1))]], ["HDEL", k, *ns]),
    "list": lambda k, ns: ([["RPUSH", k, *"x" * len(ns)]], ["RPOP", k, len(ns)]),
    "set": lambda k, ns: ([["SADD", k, *ns]], ["SREM", k, *ns]),
    "zset": lambda k, ns: ([["ZADD", k, *numbered(ns, lambda n: (0, n))]], ["ZREM", k, *ns]),
    "stream": lambda k, ns: ([["XGROUP", "CREATE", k, "group", 0, "MKSTREAM"]] * (ns[0] == 0) + [
        ["EVAL", "for n = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], '1-' .. n, 'f', 'v') end "
         "redis.call('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', KEYS[1], '>')", 1, k, ns[0], ns[-1]]],
        ["XDEL", k, *(f"1-{n}" for n in ns)]),
}
ADDS_LONG_MEMBERS = "for n = 1, ARGV[2] do redis.call('SADD', KEYS[1], string.rep(ARGV[1], 1000) .. n) end"

# All other data: the commands that make it, from its key and a share of the full size. `keys`, `strings` and `sets`
# are many keys, whose names end with a number; `strings` and `sets` are each larger than 512 MiB.
DATA = {
    "string": lambda k, _: [["SET", k, long_word("value")]],
    "almost": lambda k, _: [["SET", k, long_word("value")[:-MIB]]],
    "zeros": lambda k, _: [["SETBIT", k, 8 * MAX_VALUE - 1, 0]],
    "short": lambda k, _: [["SET", k, long_word("value")[:4095]]],
    "reversed": lambda k, _: [["SET", k, long_word("value")[4094::-1]]],
    "counter": lambda k, _: [["PFADD", k, *range(50_000)]],
    "long_key": lambda k, _: [["SET", k + "a" * 60_000, 1]],
    "packed_hash": lambda k, _: [["HSET", k, *numbered(range(128), lambda n: (n, 1))]],
    "packed_set": lambda k, _: [["SADD", k, *range(128)]],
    "wide_hash": lambda k, _: [["HSET", k, 0, long_word("value"), long_word("name"), 1]],
    "wide_list": lambda k, _: [["RPUSH", k, long_word("value")]],
    "wide_set": lambda k, _: [["SADD", k, long_word("name")]],
    "wide_zset": lambda k, _: [["ZADD", k, 0, long_word("name")]],
    "wide_stream": lambda k, _: [["XADD", k, "1-0", "f", long_word("value")[:-100]],
                                 ["XGROUP", "CREATE", k, "group", 0]],
    "keys": lambda k, share: [["MSET", *numbered(range(at, at + 1024), lambda n: (f"{k}{n}", n))]
                              for at in range(0, int(MAX_ARGUMENTS * share), 1024)],
    "strings": lambda k, share: [["SETRANGE", f"{k}{n}", int((MAX_VALUE - 2) * share), n] for n in range(80)],
    "sets": lambda k, share: [["EVAL", ADDS_LONG_MEMBERS, 1, f"{k}{n}", f"{n:x}{part}", int(4400 * share)]
                              for n in range(12) for part in range(5)],
}


def build(connection, names, share=1.0):
    """Makes the named data. With a `share` of 1, collections grow until the node refuses more, and then shrink a
    little; otherwise they get that share of a million elements."""
    step = max(1, int(10_000 * share))
    for name in names:
        if name in DATA:
            for words in DATA[name](key(name), share):
                reply = connection.ask(*words)
                require(not reply.startswith(b"-"), f"{words[0]} for @{name} -> {reply[:200]!r}")
            continue
        connection.ask("DEL", key(name))
        for at in range(0, 100 * step if share < 1 else 1 << 40, step):
            reply = connection.ask_all(GROWING[name](key(name), range(at, at + step))[0])[-1]
            if reply.startswith(b"-"):
                require(b"OOM" in reply and at > 0, f"@{name} is refused with {at} elements: {reply[:200]!r}")
                for last in (at, at - step):
                    connection.ask(*GROWING[name](key(name), range(last, last + step))[1])
                break


def remove_results(connection):
    """Deletes the keys that recipes have created."""
    cursor = b"0"
    while True:
        connection.send(request("SCAN", cursor, "MATCH", key("new*"), "COUNT", 10_000))
        raw, parts = connection.reply()
        require(parts, f"SCAN -> {raw[:200]!r}")
        cursor, names = bulk(parts[0][0]), [bulk(name) for name, _ in parts[1][1]]
        connection.ask_all([["DEL", name] for name in names])
        if cursor == b"0":
            return


@dataclasses.dataclass(frozen=True)
class Recipe:
    text: str
    error: str | None = None  # an error that contains this text is a right reply

    @property
    def data(self):
        """The names for build()."""
        named = [name for name in re.findall(r"@([a-z_]+)", self.text) if name != "new"]
        return tuple(sorted({*named, *ABOUT_ALL_KEYS.get(self.text.split()[0], [])}))

    def commands(self, arguments=MAX_ARGUMENTS):
        """The words of its commands, each with at most so many; % is left in them."""
        return [_expand(command, arguments) for command in self.text.split(";")]

    def request(self, mode, most=MAX_QUEUED):
        """The bytes to send. A pipeline or transaction repeats the recipe as often as fits, but at most `most` times; a
        script does so for ever."""
        if mode == "script":
            words = [word for words in self.commands(MAX_SCRIPT_ARGUMENTS) for word in (len(words), *words)]
            return request("EVAL", REPEATS_FOR_EVER, 1, key("new"), *words)
        commands = self.commands()
        size = sum(len(request(*words)) for words in commands) + 4 * sum(len(words) for words in commands)
        count = {"alone": 1,
                 "pipelined": max(2, min(MAX_BATCH, 4 * MAX_COMMAND // size, most)),
                 "multi": max(1, min(MAX_QUEUED // len(commands), MAX_COMMAND // size, most))}[mode]
        sent = b"".join(request(*(word.replace(b"%", b"%d" % n) if len(word) < 100 else word for word in words))
                        for n in range(1, count + 1) for words in commands)
        return request("MULTI") + sent + request("EXEC") if mode == "multi" else sent

    def unexplained(self, answer):
        """The errors of an Answer that neither name a limit nor belong to the recipe."""
        return [error for error in answer.errors if not NAMES_A_LIMIT.search(error) and not WRONG_PLACE.search(error)
                and (self.error is None or self.error.encode() not in error or error.startswith(b"-UNCERTAIN"))]


def _expand(command, arguments):
    def word(text, number=0):
        if text.startswith("$"):
            return long_word(text[1:])
        return text.replace("@", TAG).replace("#", str(number)).encode()

    parts = re.findall(r"\[.*?\]|\{.*?\}|\S+", command)
    groups = sum(part[0] in "[{" for part in parts)
    words, repeated = [], 0
    for part in parts:
        if part[0] not in "[{":
            words.append(word(part))
            continue
        group = part[1:-1].split()
        wanted = int(group.pop(0)) if part[0] == "{" else arguments
        size = sum(len(word(text, arguments)) + 8 for text in group)
        repeated = min(wanted, (arguments - len(parts)) // groups // len(group), (MAX_COMMAND - KIB) // size)
        words += [word(text, number) for number in range(repeated) for text in group]
    return [b"%d" % repeated if text == b"N" else text for text in words]


@functools.cache
def all_recipes():
    lines = (line.partition(" ! ") for line in RECIPES.splitlines() if line)
    return [Recipe(text, error or None) for text, _, error in lines]


def harmless_recipes():
    """The recipes that change only keys with the tag, and need neither a single shard nor an administrator."""
    return [recipe for recipe in all_recipes() if recipe.text.split()[0] not in NOT_HARMLESS]


@dataclasses.dataclass(frozen=True)
class Row:
    name: str  # "GET", "XINFO STREAM"
    arity: int
    has_keys: bool


def command_table(connection):
    """The rows of the node's reply to COMMAND. A command that cannot go without a sub-command has no row of its own."""
    def rows(description):
        name, arity, _, first_key, *_, specifications, subcommands = description[1]
        row = Row(bulk(name[0]).decode().upper().replace("|", " "), int(arity[0][1:]),
                  first_key[0] != b":0\r\n" or bool(specifications[1]))
        below = [row for subcommand in subcommands[1] for row in rows(subcommand)]
        return below if below and row.arity != -1 else [row, *below]

    connection.send(request("COMMAND"))
    return sorted((row for description in connection.reply()[1] for row in rows(description)), key=lambda row: row.name)


def recipes_of(row):
    """A row without keys and without a recipe gets the longest and the most arguments, and may refuse them."""
    own = [recipe for recipe in all_recipes()
           if recipe.text == row.name or (recipe.text.startswith(row.name + " ") and row.name != "COMMAND")]
    require(own or not row.has_keys, f"{row.name} has keys, so it needs a line in RECIPES of costly_commands.py")
    missing = abs(row.arity) - len(row.name.split())
    longest = Recipe(" ".join([row.name, *["$value", *["1"] * missing][:missing]]), "")
    return own or [longest, *([Recipe(row.name + " [$word]", "")] if row.arity < 0 else [])]


@dataclasses.dataclass
class Answer:
    size: int = 0  # of all replies
    head: bytes = b""  # their first bytes
    last: bytes = b""  # and their last
    errors: list = dataclasses.field(default_factory=list)  # the different ones, also within arrays
    closed: bool = False  # the node closed the connection before the last reply


def exchange(connection, data):
    """Sends the requests while it reads their replies, which it does not parse or keep, and then RESET."""
    mark = b"the end of the costly replies"
    ending = b"+RESET\r\n$%d\r\n%b\r\n" % (len(mark), mark)

    def send():
        try:
            connection.send(data + request("RESET") + request("ECHO", mark))
        except (OSError, Closed):
            pass  # the reader notices

    sender = threading.Thread(target=send, daemon=True)
    sender.start()
    answer, tail = Answer(), b"\r\n"
    while not tail.endswith(ending):
        try:
            got = connection.socket.recv(MIB)
        except ConnectionResetError:
            got = b""
        if not got:
            answer.closed, ending = True, b""
            break
        answer.size += len(got)
        answer.head = (answer.head + got[:KIB])[:KIB]
        text = tail + got
        for error in re.findall(rb"\r\n(-[A-Z]{3,} [^\r]{0,300})(?=[^\r]*\r)", text):
            if error not in answer.errors and len(answer.errors) < 20:
                answer.errors.append(error)
        tail = text[-KIB:]
    sender.join()
    answer.size -= len(ending)
    answer.head = answer.head[:answer.size]
    answer.last = tail[:len(tail) - len(ending)]
    return answer
