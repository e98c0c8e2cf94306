#!/usr/bin/env python3
"""Finds thresholds in core that no simulation can lower.

usage: thresholds.py

A run has a few kilobytes of data and lasts seconds, so it may never enter the code behind a large constant. Each large
constant must therefore be only the real value of a field of Tuning, or thresholds.toml must say why it stays. The same
holds for a large size or number that has no name.
tests/unit/store/pairs_test.cc checks that seeds lower all of Tuning.
"""
import fnmatch
import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

CORE = Path(__file__).resolve().parents[2] / "core"
LARGE_NUMBER = 32
LONG_SECONDS = 10
TUNING = "store/tuning.h"
CONSTANT = re.compile(r"constexpr (size_t|ptrdiff_t|u?int(?:16|32|64)_t|int|unsigned|Duration) (k\w+)\s*[={]([^;]*);")


def is_large(kind: str, value: str) -> bool:
    """Hexadecimal numbers are seeds, masks and marks. A value that derives from other constants is judged there."""
    value = re.sub(r"(?<=\d)'(?=\d)", "", value)
    if kind == "Duration":
        seconds = [int(n) / (1000 if unit == "ms" else 1) for n, unit in re.findall(r"\b(\d+)(m?s)\b", value)]
        return bool(re.search(r"\d(min|h)\b|chrono::", value)) or any(n >= LONG_SECONDS for n in seconds)
    numbers = re.findall(r"\b(\d+)(?:u|ull)?\b", value, re.IGNORECASE)
    return bool(re.search(r"k[KM]iB|<<|limits::", value)) or any(int(n) >= LARGE_NUMBER for n in numbers)


def thresholds(sources: dict[str, str]) -> Iterator[str]:
    """Yields FILE:NAME for each large constant, and FILE:unnamed for a file with a size that has no name."""
    code = {path: re.sub(r"//.*|static_assert\([^;]*;", "", text) for path, text in sources.items()}
    tuned = set(re.findall(r"= limits::(k\w+);", code.pop(TUNING)))
    only_tuned = tuned - {name for text in code.values() for name in re.findall(r"limits::(k\w+)", text)}
    for path, text in code.items():
        for kind, name, value in CONSTANT.findall(text):
            if is_large(kind, value) and not (path == "store/limits.h" and name in only_tuned):
                yield f"{path}:{name}"
        if re.search(r"(\d \*|[<>=,]) limits::k[KM]iB|[<>=] (\d+'\d{3}|\d+(ull)? << [23]0)", CONSTANT.sub("", text)):
            yield f"{path}:unnamed"


def check_finder() -> None:
    found = thresholds({
        TUNING: "size_t a = limits::kTuned; size_t b = limits::kBypassed;",
        "store/limits.h": "constexpr size_t kTuned = kMiB; constexpr size_t kBypassed = 1'000;",
        "a.cc": "constexpr int kFew = 4; constexpr uint64_t kSeed = 0x64; constexpr Duration kSoon = 500ms;"
                "constexpr Duration kLate = 1min; f(limits::kBypassed); if (size > 2 * limits::kKiB) g();"})
    assert list(found) == ["store/limits.h:kBypassed", "a.cc:kLate", "a.cc:unnamed"]


def main() -> int:
    check_finder()
    files = sorted(path for path in CORE.rglob("*") if path.suffix in (".h", ".cc"))
    found = list(thresholds({str(path.relative_to(CORE)): path.read_text() for path in files}))
    groups = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())["fixed"]
    patterns = [f"{path}:{name}" for group in groups for path, names in group.items() if path != "why"
                for name in names.split()]
    wrong = [f"core/{one} is never small: move it to core/{TUNING}, or say in thresholds.toml why it stays"
             for one in found if not any(fnmatch.fnmatch(one, pattern) for pattern in patterns)]
    wrong += [f"{pattern} is no threshold any more: remove it from thresholds.toml"
              for pattern in patterns if not fnmatch.filter(found, pattern)]
    print("\n".join(wrong) or f"{len(found)} large constants stay as they are, each with a reason")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
