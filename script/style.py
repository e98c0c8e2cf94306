"""Finds C++ that this project does not write, although clang-tidy accepts it. script/lint calls findings()."""
import re
from collections.abc import Iterator
from dataclasses import dataclass

TOKEN = re.compile(r"""
    //[^\n]* | /\*.*?\*/ | R"(\w*)\(.*?\)\1" | "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])+'
  | \d[\w'.]* | std::exchange\b | \w+ | <=> | <<= | >>= | [-+*/%&|^<>=!]= | \S""", re.S | re.X)
USES_VALUE = re.compile(r"return|throw|(?:[-+*/%&|^]|<<|>>)?=")


@dataclass
class Bracket:
    """An open bracket. Braces also have the state of their current statement."""
    opener: str
    is_condition: bool = False  # within the parentheses of `if` or `while`
    uses_value: bool = False  # the statement has had an assignment, `return` or `throw`
    conditional_at: int | None = None  # the offset of a `?` whose value nothing uses

    def end_statement(self) -> None:
        self.uses_value = False
        self.conditional_at = None


def findings_by_offset(source: str) -> Iterator[tuple[int, str]]:
    brackets = [Bracket("{")]
    previous = ""
    for match in TOKEN.finditer(source):
        token, inner = match[0], brackets[-1]
        if token.startswith(("//", "/*")):
            continue
        if previous == "}" and token.isidentifier():  # the braces were a block, not part of an expression
            inner.end_statement()
        if token.startswith("kMost"):
            yield match.start(), f"call {token} {token.replace('kMost', 'kMax', 1)}"
        elif token == "std::exchange" and inner.is_condition:
            yield match.start(), "std::exchange hides an assignment in a condition; give it a statement of its own"
        elif token in ("(", "["):
            brackets.append(Bracket(token, is_condition=inner.is_condition or previous in ("if", "while")))
        elif token == "{":
            brackets.append(Bracket(token))
        elif token in (")", "]", "}") and len(brackets) > 1:
            brackets.pop()
        elif USES_VALUE.fullmatch(token):
            inner.uses_value = True
        elif token == "?" and inner.opener == "{" and not inner.uses_value:
            inner.conditional_at = inner.conditional_at or match.start()
        elif token == ";":
            if inner.conditional_at is not None:
                yield inner.conditional_at, "a conditional expression is used as a statement; write if and else"
            inner.end_statement()
        previous = token


def findings(source: str) -> list[tuple[int, str]]:
    """Returns the line and the message of each finding."""
    return [(source.count("\n", 0, offset) + 1, message) for offset, message in findings_by_offset(source)]
