"""Runs the scripts of scripts.txt, and seeded random input for the libraries' parsers, on a node and on
redis-server 7.0. The replies must be the same bytes, except for the errors of CHANGED.

--seed and --commands choose the random input.
"""
import json
import pathlib
import random

import pytest

from harness import Connection

# Shows all results of a call, with the types and the digits that a reply would lose.
SHOW = """
local function show(value)
  if type(value) == 'number' then return value ~= value and 'nan' or ('%.17g'):format(value) end
  if type(value) == 'userdata' then return 'null' end
  if type(value) ~= 'table' then return type(value) .. ' ' .. tostring(value) end
  local parts = {}
  for key, element in pairs(value) do parts[#parts + 1] = show(key) .. '=' .. show(element) end
  table.sort(parts)
  return '{' .. table.concat(parts, ', ') .. '}'
end
local a, b, c = unpack(ARGV)
"""
PATTERN_PARTS = ("a b . %a %d %S %p %z [ab] [^a] [a-c] [%d-] []] [ ] ^ $ * + - ? "
                 "( ) (.) (a*) () %1 %2 %b() %f[%w] %").split()
# Without i9: Redis garbles signed integers of more than 8 bytes, even small positive ones.
FORMAT_PARTS = "b B h H l L T i I i3 I5 I9 f d x s c c2 c0 > < ! !2 !3 ?".split()
JSON_PARTS = r'{ } [ ] : , " \ \u \ud83d \ude00 \u00e9 0 1 - + . e 0x inf true nul'.split() + [" ", "\0", ""]
# Valkey has other replies in place of these errors. sim/store/scripts/commands/current.txt has them.
CHANGED = (b"redis lib", b"Redis command from", b"Unknown Redis command", b"redis.log() requires", b"debug level",
           b"redis.set_repl() requires", b"Unexpected engine", b"with BLOCK option")


def showing(expressions):
    return SHOW + "return show({" + expressions + "})"


def listed_scripts():
    for line in pathlib.Path(__file__).with_suffix(".txt").read_text().splitlines():
        if line and not line.startswith("--"):
            yield showing(line[1:]) if line.startswith("=") else line.replace("<LF>", "\n"), 2, "{k}1", "{k}2", "x", 7


def random_value(rng, depth=0):
    kind = rng.randrange(6 if depth < 3 else 4)
    if kind == 0:
        return rng.choice([-1, 1]) * 2 ** rng.choice([0, 5, 7, 8, 15, 16, 31, 32, 53, 64]) + rng.randint(-1, 1)
    if kind == 1:
        return rng.choice([True, False, None, 0.5, rng.random() * 10 ** rng.randint(-9, 20)])
    if kind < 4:
        return "".join(rng.choices('ab/"\\\n\0\x7f\xe9\u20ac\U0001f600', k=rng.choice([0, 1, 3, 20, 200])))
    values = [random_value(rng, depth + 1) for _ in range(rng.choice([0, 1, 2, 3, 16 if depth == 2 else 4]))]
    return values if kind == 4 else {f"k{rng.randrange(999)}": value for value in values}


def random_scripts(rng):
    def joined(parts, most):
        return "".join(rng.choices(parts, k=rng.randint(0, most)))

    subject, pattern = joined("aaabbc1 ()]-\0", 10), joined(PATTERN_PARTS, 5)
    yield showing("{a:find(b, c)}, {a:match(b)}"), 0, subject, pattern, rng.randint(-12, 12)
    yield showing("a:gsub(b, c)"), 0, subject, pattern, joined(["x", "%0", "%1", "%2", "%"], 2)
    yield SHOW + "local t = {} for x, y in a:gmatch(b) do t[#t + 1] = {x, y} end return show(t)", 0, subject, pattern
    text = json.dumps(random_value(rng))
    yield showing("cjson.encode(cjson.decode(a)), cmsgpack.pack(cjson.decode(a))"), 0, text
    yield showing("cmsgpack.unpack(cmsgpack.pack(cjson.decode(a)))"), 0, text
    at = rng.randrange(len(text))
    yield showing("cjson.decode(a)"), 0, text[:at] + joined(JSON_PARTS, 3) + text[at + rng.randint(0, 2):]
    yield showing("cmsgpack.unpack_one(a)"), 0, bytes([rng.randint(0x80, 0xdc)]) + rng.randbytes(rng.randint(0, 12))
    layout = joined(FORMAT_PARTS, 5)
    yield showing("struct.pack(a, b, c, b, c)"), 0, layout, rng.randint(-999, 999), rng.uniform(-2**40, 2**40)
    yield showing("{pcall(struct.size, a)}, struct.unpack(a, b)"), 0, layout, bytes(rng.choices(b"\0\1\2\xfe", k=20))
    name = rng.choice("tobit tohex bnot bswap band bor bxor lshift rshift arshift rol ror".split())
    yield showing("bit[a](b, c)"), 0, name, rng.randint(-2**35, 2**35) / 2, rng.randint(-40, 40)


@pytest.fixture(scope="module")
def node(start_node):
    return start_node()


def connected(servers, version):
    """Empties the servers, and returns a connection to each that speaks this version of RESP."""
    connections = [Connection(server.port) for server in servers]
    for connection in connections:
        connection.ask_all([("HELLO", version), ("FLUSHALL",)])
    return connections


def require_same_replies(redis, mneme, batches):
    differences = []
    for scripts in batches:
        commands = [("EVAL", *script) for script in scripts]
        for command, expected, got in zip(commands, redis.ask_all(commands), mneme.ask_all(commands)):
            if got != expected and not any(text in expected for text in CHANGED):
                differences.append(f"{command[1].removeprefix(SHOW)} {command[3:]}\n  Redis {expected}\n  Mneme {got}")
    assert not differences, f"{len(differences)} replies differ:\n" + "\n".join(differences[:40])


@pytest.mark.parametrize("version", [2, 3], ids="RESP{}".format)
def test_listed_scripts_get_the_replies_of_redis(redis_7_0, node, version):
    require_same_replies(*connected([redis_7_0, node], version), [listed_scripts()])


def test_random_input_for_the_libraries_gets_the_replies_of_redis(redis_7_0, node, option):
    rng = random.Random(option("seed", 1))
    batches = ([script for _ in range(10) for script in random_scripts(rng)]
               for _ in range(option("commands", 500) // 10))
    require_same_replies(*connected([redis_7_0, node], 3), batches)
