"""Runs every command that has a key on cached values of two sizes, and finds those that cost much more than in a peer.

The peer is Valkey, or Kvrocks for JSON. The values have 5,000 and 50,000 elements, or 200 KB and 2 MB. A case gets a
row if it takes over three times the peer's CPU time, or if its time grows over twice as fast with the size; `--only`
also shows the others. A key's letter gives its type (`v` is a string, `p` a HyperLogLog, `x` a stream, `j` a document),
and words in braces vary. The times are those of both sizes. Kvrocks takes milliseconds for each command, and so gets
only four in a turn.

BENCHMARKS has a fixed choice of cases, which were among the slowest in a full run.
"""
import argparse
import functools
import itertools
import json
import shutil
import statistics
from collections.abc import Iterator

import documents
from common import Figure, Problem, Report, Workspace, run
from cpu_load import CONNECTIONS, Command, Server, compare_cpu, encoded
from values import CHANCE, below, digits, filling, start_pair

SIZES = (5_000, 50_000)  # elements; a string has 40 bytes for each
MAX_RATIO = 3
MAX_GROWTH = 2
TURNS = 5  # more would use up the smaller values
MAX_KVROCKS_COMMANDS = 4  # in a turn; it parses the whole document for each

# By the key that they use, which is made anew for each case that writes. Commands after "&" restore the value, and are
# measured too. {r}: random, below the size; {i}: counts the calls; {n}: the size; {m}: the size less 200 a call.
CASES = {
    "v": """APPEND v 01234567890123456789; GET v; GETEX v EX 9{i}000; GETRANGE v {r}0 {r}9; SUBSTR v {r}0 {r}9;
        MGET v v2; STRLEN v; SETRANGE v {r} {i}; SET v {value}; SETEX v 9000 {value}; PSETEX v 9000000 {value};
        SETNX v 1; MSETNX v 1; MSET v {value}; GETSET v {value}; GETDEL v & SET v {value}; BITCOUNT v;
        BITCOUNT v {r}0 {r}9; BITPOS zeros 1; GETBIT v {r}; SETBIT v {r}0 1; BITFIELD v INCRBY u16 #{r} 1;
        BITFIELD_RO v GET u16 #{r}; BITOP XOR d v v2; EXPIRE v 9{i}000; PEXPIRE v 9{i}000000 & PERSIST v;
        RENAME v d & RENAME d v; COPY v d REPLACE; DUMP v; RESTORE v 0 {dump} REPLACE; INCR c; DECR c; INCRBY c 2;
        DECRBY c 2; INCRBYFLOAT f 1.5; LCS short short LEN; DELIFEQ v 1; MSETEX 1 v {value} EX 9000""",
    "p": "PFADD p n{i}; PFCOUNT p; PFCOUNT p p2; PFMERGE d p p2",
    "h": """HGET h m{r}; HMGET h m{r} m1; HEXISTS h m{r}; HSTRLEN h m{r}; HLEN h; HSET h m{r} {i}; HMSET h m{r} {i};
        HSETNX h n{i} 1; HDEL h m{i}; HINCRBY h m{r} 1; HINCRBYFLOAT h m{r} 1.5; HGETALL h; HKEYS h; HVALS h;
        HRANDFIELD h 5; HSCAN h 0 COUNT 100; EXISTS h; TOUCH h; TYPE h; TTL h; PTTL h; EXPIRETIME h; PEXPIRETIME h;
        EXPIREAT h 9{i}000000000; PEXPIREAT h 9{r}000000000000; RENAMENX h d & RENAMENX d h; OBJECT ENCODING h;
        MEMORY USAGE h; WATCH h & UNWATCH; COPY h d & DEL d; COPY h d & UNLINK d; DUMP h; RESTORE h 0 {dump} REPLACE;
        MOVE h 1 & SELECT 1 & MOVE h 0 & SELECT 0; HGETDEL h FIELDS 1 m{i}""",
    "t": """HEXPIRE t 9{i}000 FIELDS 1 m{r}; HPEXPIRE t 9{i}000000 FIELDS 1 m{r}; HPERSIST t FIELDS 1 m{i};
        HEXPIREAT t 9{i}00000000 FIELDS 1 m{r}; HPEXPIREAT t 9{i}00000000000 FIELDS 1 m{r}; HTTL t FIELDS 1 m{r};
        HPTTL t FIELDS 1 m{r}; HEXPIRETIME t FIELDS 1 m{r}; HPEXPIRETIME t FIELDS 1 m{r}; HLEN t; HGETALL t;
        HGETEX t EX 9{i}000 FIELDS 1 m{r}; HSETEX t EX 9000 FIELDS 1 n{i} 1""",
    "g": """GEOADD g 1.{r} 2 n{i}; GEODIST g m{r} m1; GEOHASH g m{r}; GEOPOS g m{r}; GEORADIUS g 0 0 9 km;
        GEORADIUS_RO g 0 0 9 km; GEORADIUSBYMEMBER g m{r} 9 km; GEORADIUSBYMEMBER_RO g m{r} 9 km;
        GEOSEARCH g FROMMEMBER m{r} BYBOX 9 9 km ASC; GEOSEARCHSTORE d g FROMMEMBER m{r} BYRADIUS 9 km""",
    "l": """LPUSH l e; RPUSH l e; LPUSHX l e; RPUSHX l e; LPOP l; RPOP l; BLPOP l 1; BRPOP l 1; LMPOP 1 l LEFT COUNT 2;
        BLMPOP 1 1 l RIGHT; LMOVE l l2 LEFT RIGHT; BLMOVE l l2 LEFT RIGHT 1; RPOPLPUSH l l; BRPOPLPUSH l l 1; LLEN l;
        LINDEX l {r}; LSET l {r} e; LRANGE l 0 99; LRANGE l 0 -1; LPOS l m{r}; LREM l 1 m{r}; LINSERT l AFTER m{r} e;
        LTRIM l 1 -1; LTRIM l 0 {m}; SORT l ALPHA STORE d; SORT_RO l ALPHA LIMIT 0 10; COPY l d REPLACE; DUMP l""",
    "s": """SADD s n{i}; SREM s m{i}; SISMEMBER s m{r}; SMISMEMBER s m{r} m1; SCARD s; SPOP s; SRANDMEMBER s;
        SMOVE s s2 m{i}; SMEMBERS s; SSCAN s 0 COUNT 100; SUNION s s2; SINTER s s2; SDIFF s s2; SINTERCARD 2 s s2;
        SUNIONSTORE d s s2; SINTERSTORE d s s2; SDIFFSTORE d s s2""",
    "z": """ZADD z {r} n{i}; ZINCRBY z {i} m{r}; ZREM z m{i}; ZSCORE z m{r}; ZMSCORE z m{r} m1; ZRANK z m{r};
        ZREVRANK z m{r}; ZCARD z; ZCOUNT z {r} +inf; ZLEXCOUNT lex [m{r} +; ZRANGE z 0 99 WITHSCORES; ZRANGE z 0 -1;
        ZREVRANGE z 0 99; ZRANGEBYSCORE z {r} +inf LIMIT 0 10; ZREVRANGEBYSCORE z {r} 0 LIMIT 0 10;
        ZRANGEBYLEX lex [m{r} + LIMIT 0 10; ZREVRANGEBYLEX lex [m{r} - LIMIT 0 10; ZRANDMEMBER z; ZSCAN z 0 COUNT 100;
        ZPOPMIN z; ZPOPMAX z; BZPOPMIN z 1; BZPOPMAX z 1; ZMPOP 1 z MIN; BZMPOP 1 1 z MAX; ZREMRANGEBYRANK z {m} -1;
        ZREMRANGEBYSCORE z 0 {i}; ZREMRANGEBYLEX lex [m{i} [m{i}; ZRANGESTORE d z 0 -1; ZUNION 2 z z2; ZINTER 2 z z2;
        ZDIFF 2 z z2; ZINTERCARD 2 z z2; ZUNIONSTORE d 2 z z2; ZINTERSTORE d 2 z z2; ZDIFFSTORE d 2 z z2""",
    "x": """XADD x * f v; XADD x MAXLEN {n} * f v; XADD x MAXLEN ~ {n} * f v; XLEN x; XRANGE x {r} + COUNT 10;
        XREVRANGE x {r} - COUNT 10; XREAD COUNT 10 STREAMS x {r}; XDEL x {i}; XTRIM x MAXLEN {m}; XSETID x 9999999-{i};
        XREADGROUP GROUP g c COUNT 1 STREAMS x >; XACK x g {i}; XPENDING x g; XPENDING x g {r} + 10;
        XCLAIM x g c2 0 {i}; XAUTOCLAIM x g c2 0 {i} COUNT 10; XINFO STREAM x; XINFO GROUPS x; XINFO CONSUMERS x g;
        XGROUP CREATE x g2 0 & XGROUP DESTROY x g2""",
    "j": """JSON.GET j $.o.m{r}; JSON.GET j $.a[{r}]; JSON.GET j; JSON.MGET j j2 $.o.m{r}; JSON.TYPE j $.o.m{r};
        JSON.RESP j $.o.m{r}; JSON.OBJLEN j $.o; JSON.OBJKEYS j $.o; JSON.ARRLEN j $.a; JSON.ARRINDEX j $.a {r};
        JSON.STRLEN j $.s; JSON.SET j $.o.m{r} {i}; JSON.SET j $.o.n{i} 1; JSON.MSET j $.o.m{r} 1 j2 $.o.m{r} 2;
        JSON.MERGE j $.o.m{r} {i}; JSON.DEL j $.o.m{i}; JSON.FORGET j $.a[{i}]; JSON.CLEAR j $.o.m{r};
        JSON.NUMINCRBY j $.a[{r}] 1; JSON.NUMMULTBY j $.a[{r}] 2; JSON.TOGGLE j $.b; JSON.STRAPPEND j $.s "{i}";
        JSON.ARRAPPEND j $.a {i}; JSON.ARRINSERT j $.a {r} 1; JSON.ARRPOP j $.a; JSON.ARRTRIM j $.a 0 {m}""",
}
# Valkey lacks these, they only run other commands, or their cost does not depend on a value.
WITHOUT_CASE = {"cas", "eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro", "restore-asking", "spublish",
                "ssubscribe", "sunsubscribe"}
PUBLISHED = ("GET v", "GETEX v", "SET v", "BITOP", "COPY v", "PFMERGE", "MOVE h", "HPTTL", "COPY l", "SINTERCARD",
             "ZLEXCOUNT", "XINFO GROUPS")  # the beginnings of cases
FILL_STREAM = "for i = ARGV[1] + 1, ARGV[1] + 1000 do redis.call('xadd', KEYS[1], i .. '-0', 'field', i) end"


def data(key: str, size: int) -> Iterator[Command]:
    """The second key of a type has half of the first one's members."""
    yield ("FLUSHALL",)
    if key == "v":
        yield "MSET", "v", digits(40 * size), "v2", digits(40 * size), "zeros", bytes(40 * size), "short", digits()
    elif key == "t":
        yield from (("HSETEX", "t", "EX", 9000 + i, "FIELDS", 1, f"m{i}", i) for i in range(size))
    elif key == "g":
        yield from filling("GEOADD", "g", size, lambda i: [i % 250 / 50, i // 250 / 50, f"m{i}"])
    elif key == "j":
        text = json.dumps({"o": {f"m{i}": i for i in range(size)}, "a": list(range(size)), "s": "x" * size, "b": True})
        yield from (("JSON.SET", name, "$", text) for name in ("j", "j2"))
    elif key == "x":
        yield from (("EVAL", FILL_STREAM, 1, "x", first) for first in range(0, size, 1000))
        yield "XGROUP", "CREATE", "x", "g", 0
        yield "XREADGROUP", "GROUP", "g", "c", "COUNT", size // 2, "STREAMS", "x", ">"
    else:
        name, form = {"p": ("PFADD", "m{0}"), "h": ("HSET", "m{0} {0}"), "l": ("RPUSH", "m{0}"), "s": ("SADD", "m{0}"),
                      "z": ("ZADD", "{0} m{0}")}[key]
        yield from filling(name, key, size, lambda i: form.format(i).split())
        yield from filling(name, key + "2", size, lambda i: form.format(i + size // 2).split())
        yield from filling(name, "lex", size if key == "z" else 0, lambda i: [0, f"m{i}"])


@functools.cache
def stored_data(key: str, size: int) -> list[Command]:
    return [encoded(command) for command in data(key, size)]


def check_commands(server: Server, cases: list[str]) -> set[str]:
    """Raises Problem unless each command with a key has a case. Returns the commands that may write."""
    rows = json.loads(run(["redis-cli", "-p", str(server.sockets[0].getpeername()[1]), "--json", "COMMAND"])[0])
    named = {form.split()[0].lower() for case in cases for form in case.split("&")}
    keyed = {name for name, _, flags, first_key, *_ in rows if first_key or "movablekeys" in flags}
    if lacking := sorted(name for name in keyed - named - WITHOUT_CASE if not name.startswith("mneme.")):
        raise Problem(f"no case has {', '.join(lacking)}")
    return {name for name, _, flags, *_ in rows if "write" in flags}


def microseconds(servers: list[Server], key: str, case: str, size: int) -> tuple[float, float]:
    """Warms both servers up with ever more commands, until those of one turn take 4 ms. Connections share the syncs,
    unless order matters."""
    forms = [form.split() for form in case.split("&")]
    blobs = {"{value}": digits(40 * size), "{dump}": servers[0].call("DUMP", key) if "{dump}" in case else b""}
    numbers = itertools.count()

    def command(_: int) -> Command:
        i, form = divmod(next(numbers), len(forms))
        values = {"i": i, "r": 1 + below(size - 1), "n": size, "m": size - 200 * (i + 1)}
        return [blobs.get(word) or word.format(**values) for word in forms[form]]

    CHANCE.seed(case)
    connections = 1 if len(forms) > 1 or "XSETID" in case else CONNECTIONS
    for count in (4,) if "{m}" in case else (4, 32, 256):
        counts = count, MAX_KVROCKS_COMMANDS if key == "j" else count
        commands = [encoded(command(i)) for i in range(count)]
        before = servers[0].cpu_seconds()
        for server, own_count in zip(servers, counts, strict=True):
            server.send(commands[:own_count], connections)
        if servers[0].cpu_seconds() > before + 0.004:
            break
    times = compare_cpu(servers, command, counts, TURNS, connections=connections)
    return statistics.mean(times.ours), statistics.mean(times.theirs)


def measure(report: Report, flags: argparse.Namespace) -> None:
    for program in ("valkey-server", "kvrocks"):
        if not shutil.which(program):
            return report.skip("growth", f"{program} is not on PATH")
    cases = [(key, " ".join(case.split())) for key, text in CASES.items() for case in text.split(";")]
    times: dict[str, list[float]] = {case: [] for _, case in cases
                                     if flags.only in case and (case.startswith(PUBLISHED) or not flags.published)}
    with Workspace() as space, Workspace() as json_space:
        with_valkey, with_kvrocks = start_pair(space, is_cached=True), documents.start_pair(json_space)[0]
        writes = check_commands(with_valkey[0], [case for _, case in cases])
        for size in SIZES:
            loaded = ""
            for key, case in (pair for pair in cases if pair[1] in times):
                servers = with_kvrocks if key == "j" else with_valkey
                for server in servers if loaded != key else []:
                    server.load(stored_data(key, size))
                times[case] += microseconds(servers, key, case, size)
                loaded = "" if case.split()[0].lower() in writes else key
    within = 0
    for case, (small, peer_small, large, peer_large) in times.items():
        ratios = small / peer_small, large / peer_large
        is_within = max(ratios) <= MAX_RATIO and ratios[1] <= max(MAX_GROWTH * ratios[0], 1)
        within += is_within
        if flags.only or flags.published or not is_within:
            unit = "x Kvrocks" if case.startswith("JSON.") else "x Valkey"
            report.add(Figure("growth", case, unit, max(ratios), MAX_RATIO, at_most=True, details={
                "ours us": f"{small:.1f}, {large:.1f}", "theirs us": f"{peer_small:.1f}, {peer_large:.1f}"}))
    report.add(Figure("growth", "cases within both bounds", "cases", within, len(times)))
