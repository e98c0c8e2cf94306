"""Finds all places in core where a mechanical mutant can be made. There are four operators:

    negate      if (a) or while (a)   becomes   if (!(a))
    drop        a statement that is only a call, f(x); or TRY(f(x));, is removed
    off-by-one  < and <=, or > and >=, are exchanged; + 1, - 1, .next() and .prev() are removed
    swap        two adjacent simple statements, of which one suspends, change places

The source is not parsed. The patterns rely on clang-format, which puts spaces around a comparison and none around
the brackets of a template; the compiler rejects what is left. Assertions, log lines, probes, calls of observers and
the invariants are not mutated, because they do not belong to the store's behaviour.
"""
import hashlib
import re
from collections import Counter
from dataclasses import dataclass

# An oracle, and the parts of the library that the store does not use.
NOT_THE_STORE = ("core/raft/invariants.cc", "core/message/", "core/fiber/coroutine.cc")
NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|(?<!\w)'(?:\\.|[^'\\\n])+'"""
                      r"|^\#(?:\\\n|[^\n])*", re.S | re.M)
OBSERVATION = re.compile(r"(?:\b(?:CHECK|check_failed|static_assert|env::log(?:_event)?|raft_changed)"
                         r"|\b[\w.>-]*(?:observer_?(?:->|\.)\w+|reached(?=\([^;]*Probe::)))\(")
ASKS_FOR_OBSERVER = re.compile(r"observer|\.wants\(|^\(\w*probes_?\)$")
# Calls that suspend, by name: the waits of core/fiber, the I/O of core/env, and their direct wrappers.
SUSPENDS = re.compile(r"\b(?:wait\w*|sleep_\w+|park|yield|join|with_deadline|with_scope|sync|sync_dir|write_and_sync"
                      r"|rename|make_dir|connect|read_exactly|read_file|replace_file|save\w*|remove_all|remove_others"
                      r"|prepare_next|free_segments|create_segment)\(|->(?:read|write|truncate|accept)\("
                      r"|\b(?:disk|file|stream)_?\.(?:read|write|truncate|open|remove|list)\(|\blog_\.append\(")
JUMP = re.compile(r"(?:return|break|continue|throw|else|case|default|using)\b")
ONE_OFF = {" < ": " <= ", " <= ": " < ", " > ": " >= ", " >= ": " > ", " + 1": "", " - 1": "", ".next()": "",
           ".prev()": ""}


@dataclass
class Mutation:
    file: str
    source: str  # the whole file
    operator: str
    begin: int  # source[begin:end] becomes `new`
    end: int
    new: str
    statement: int  # off-by-one: where the enclosing statement begins
    id: str = ""

    @property
    def line(self):
        return self.source.count("\n", 0, self.begin) + 1

    def lines_with(self, middle):
        before = self.source[self.source.rfind("\n", 0, self.begin) + 1:self.begin]
        after = self.source[self.end:self.source.find("\n", self.end)]
        return " ".join(re.sub(r" // .*", "", before + middle + after).split())

    def before(self):
        return self.lines_with(self.source[self.begin:self.end])

    def after(self):
        return self.lines_with(self.new)

    def text(self, call=""):
        """Returns the mutated file. `call`: an expression to evaluate when the mutated statement is reached."""
        head, new = self.source[:self.begin], self.new
        if call and self.operator == "negate":
            new = f"{call}, {new}"
        elif call and self.operator == "drop":
            new = f"{call};"
        elif call:
            marked = f"{head[self.statement:]}{new}"
            head, new = head[:self.statement], f"{call}; {marked}"
        return head + new + self.source[self.end:]


def closing(code, at):
    """Returns the position after the bracket that closes the one at `at`."""
    depth = 0
    for bracket in re.compile(r"[][(){}]").finditer(code, at):
        depth += 1 if bracket[0] in "([{" else -1
        if depth == 0:
            return bracket.end()
    return len(code)


def code_of(source):
    """Returns the source with the same length: comments as spaces, literals as $, and observations as @."""
    code = NOT_CODE.sub(lambda found: re.sub(r".", " " if found[0][0] in "/#" else "$", found[0]), source)
    while found := OBSERVATION.search(code):
        end = closing(code, found.end() - 1)
        code = code[:found.start()] + "@" * (end - found.start()) + code[end:]
    for found in reversed(list(re.finditer(r"\bif \(", code))):
        end = closing(code, found.end() - 1)
        only_observes = re.compile(r"\s*(?:@+;|\{(?:\s*@+;)+\s*\})(?!\s*else\b(?!\s*@))").match(code, end)
        if only_observes or ASKS_FOR_OBSERVER.search(code[found.end() - 1:end]):
            stop = only_observes.end() - 1 if only_observes and only_observes[0].endswith(";") else end
            code = code[:found.start()] + "@" * (stop - found.start()) + code[stop:]
    return code


def statements(code):
    """Returns (begin, end) of each indented statement. One with a block ends at the block's opening brace."""
    found = []
    for start in re.finditer(r"(?:[;{}]|\bcase [\w:$]+:|\bdefault:)\s+(?=[\w@(*+-])(?<!\n)(?!case\b|default\b)", code):
        at = start.end()
        while at < len(code) and code[at] not in ";)}" and not re.compile(r"\{ *\n").match(code, at):
            at = closing(code, at) if code[at] in "([{" else at + 1
        if code[at:at + 1] in (";", "{"):
            found.append((start.end(), at + 1))
    headers = [(loop.end(), closing(code, loop.end() - 1)) for loop in re.finditer(r"\bfor \(", code)]
    return [(begin, end) for begin, end in found if not any(a <= begin < b for a, b in headers)]


def outline(code):
    """Returns `code` with the same length, and underscores for all that is between brackets."""
    at = 0
    while found := re.compile(r"[(\[{]").search(code, at):
        at = closing(code, found.start())
        code = code[:found.end()] + "_" * (at - 1 - found.end()) + code[max(at - 1, found.end()):]
    return code


def suspends(statement):
    return SUSPENDS.search(statement) and "spawn" not in outline(statement)


def changes(file, source):
    """Yields (operator, begin, end, new text, beginning of the statement)."""
    # The observer of a kv::Table writes checkpoints, so it belongs to the behaviour.
    code = code_of(source.replace("observer", "listener") if file.startswith("core/kv/") else source)
    spans = statements(code)
    for found in re.finditer(r"\b(?:if|while) \(", code):
        end = closing(code, found.end() - 1) - 1
        begin = found.end() + re.match(r"(?:.*;\s*)?", outline(code[found.end():end]), re.S).end()
        if " = " not in outline(code[begin:end]):
            yield "negate", begin, end, f"!({source[begin:end]})", begin
    for begin, end in spans:
        call = re.fullmatch(r"(?:else\s+|(?:if|for|while) \(_*\)\s+)*([\w:.>()\[\]-]+\);)", outline(code[begin:end]))
        if call:
            yield "drop", begin + call.start(1), end, "{}", begin
    for found in re.finditer(r" [<>]=? | [+-] 1(?![\w'.])|\.(?:next|prev)\(\)", code):
        around = max((begin for begin, end in spans if begin <= found.start() < end), default=found.start())
        yield "off-by-one", found.start(), found.end(), ONE_OFF[found[0]], around
    simple = {begin: end for begin, end in spans
              if code[end - 1] == ";" and code[begin] != "@" and not JUMP.match(code, begin)}
    for begin, middle in simple.items():
        second = re.compile(r"(?:\s|@+;)*").match(code, middle).end()
        if (end := simple.get(second)) and (suspends(code[begin:middle]) or suspends(code[second:end])):
            yield "swap", begin, end, source[second:end] + source[middle:second] + source[begin:middle], begin


def mutations_of(file, source):
    """An id depends on the file, the operator and the text of the line, but not on the line's number."""
    found, seen = [], Counter()
    for change in changes(file, source):
        mutation = Mutation(file, source, *change)
        key = f"{file}\n{mutation.operator}\n{mutation.before()}"
        seen[key] += 1
        mutation.id = hashlib.sha256(f"{key}\n{seen[key]}".encode()).hexdigest()[:10]
        found.append(mutation)
    return found


def drawn(root, seed):
    """Returns all mutations of core in a random order. A change of the code keeps the order of the other mutations."""
    files = [str(path.relative_to(root)) for path in root.glob("core/**/*.cc")]
    found = [one for file in files if not file.startswith(NOT_THE_STORE)
             for one in mutations_of(file, (root / file).read_text())]
    return sorted(found, key=lambda one: hashlib.sha256(f"{seed} {one.id}".encode()).digest())
