"""Makes requests of the recipes in costly_recipes.py, builds the keys that they need, and sends them.

    for recipe in all_recipes():
        build(connection, recipe.data)
        answer = exchange(connection, recipe.request("multi"))
        remove_results(connection)

All keys have the hash tag {costly}, so they are in one slot.
"""

import dataclasses
import functools
import random
import re
import threading

from harness import Closed, as_bytes, bulk, request, require
from support.costly_recipes import RECIPES

KIB, MIB = 1 << 10, 1 << 20
# From core/store/limits.h.
MAX_VALUE, MAX_ARGUMENTS, MAX_COMMAND, MAX_QUEUED, MAX_BATCH = 8 * MIB, 65536, 12 * MIB, 16384, 1024
MAX_SCRIPT_ARGUMENTS = 7900  # Lua's stack
TAG = "{costly}"
MODES = ("alone", "pipelined", "multi", "script")

NAMES_A_LIMIT = re.compile(rb"exceed|limit|budget|OOM|too (large|long|big|many|much|often)|at most|out of range")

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


@functools.cache
def long_word(name):
    return as_bytes({
        "value": lambda: random.Random(1).randbytes(MAX_VALUE),
        "word": lambda: "w" * 150,
        "long_pattern": lambda: "*[" + "z" * (MAX_VALUE - 4) + "]b",
        "root": lambda: "$",
        "descendants": lambda: "$..*",
        "array": lambda: "[" + ",".join(['[1,"a",true,{"b":[]}]'] * (MAX_VALUE // 23)) + "]",
        # If all powers of two are in the hash part of a table, Lua counts its elements one by one.
        "sparse": lambda: "local t = {} for i = 1, 2^17 + 1 do t[-i] = 1 end for i = 1, 1e5 do t[i] = 1 end "
                          "for i = 0, 31 do t[2^i] = 1 end while true do local n = #t end",
        "greedy": lambda: "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 1e6) .. i end",
        "long_reply": lambda: "local s, t = string.rep('x', 1e6), {} for i = 1, 30 do t[i] = s end return t",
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
FULL_COLLECTION = 230 * MIB // 4  # the budget of a unit admits copying it
ADDS_LONG_MEMBERS = "for n = 1, ARGV[2] do redis.call('SADD', KEYS[1], string.rep(ARGV[1], 1000) .. n) end"

# All other data: the commands that make it, from its key and a share of the full size. `keys`, `strings` and `sets`
# are many keys, whose names end with a number; `strings` and `sets` are each larger than 512 MiB.
DATA = {
    "string": lambda k, _: [["SET", k, long_word("value")]],
    "document": lambda k, _: [["JSON.SET", k, "$", long_word("array")]],
    "packed_hash": lambda k, _: [["HSET", k, *numbered(range(128), lambda n: (n, 1))]],
    "packed_set": lambda k, _: [["SADD", k, *range(128)]],
    "keys": lambda k, share: [["MSET", *numbered(range(at, at + 1024), lambda n: (f"{k}{n}", n))]
                              for at in range(0, int(MAX_ARGUMENTS * share), 1024)],
    "strings": lambda k, share: numbered(range(80), lambda n: [["SETRANGE", f"{k}{n}", int((MAX_VALUE - 2) * share), n],
                                                               ["BITOP", "NOT", f"{k}{n}", f"{k}{n}"]]),  # not sparse
    "sets": lambda k, share: [["EVAL", ADDS_LONG_MEMBERS, 1, f"{k}{n}", f"{n:x}{part}", int(4400 * share)]
                              for n in range(12) for part in range(5)],
}


def build(connection, names, share=1.0):
    """Makes the named data. With a `share` of 1, collections grow to a quarter of the memory, and then shrink a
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
            is_full = int(connection.ask("MEMORY", "USAGE", key(name))[1:]) >= FULL_COLLECTION
            require(is_full or not reply.startswith(b"-"), f"@{name} is refused with {at} elements: {reply[:200]!r}")
            if is_full:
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

    @property
    def data(self):
        """The names for build()."""
        named = [name for name in re.findall(r"@([a-z_]+)", self.text) if name != "new"]
        return tuple(sorted(set(named)))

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
    return [Recipe(line) for line in RECIPES.splitlines() if line]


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
