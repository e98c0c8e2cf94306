"""Writes list-append histories for checker.py: 16 clients, 1 to 4 steps per transaction, half of them reads, and 10
keys at a time, each of which is replaced after 32 appends."""
import json
import os
import random
from collections.abc import Iterator

CLIENTS, MAX_STEPS, KEYS, APPENDS_PER_KEY = 16, 4, 10, 32
Step = tuple[str, int, int | list[int] | None]
Event = tuple[str, int, list[Step]]  # type, client, steps


def events(count: int, isolated: bool) -> Iterator[Event]:
    """A transaction takes effect at its return. If not `isolated`, one in a thousand reads as of its call."""
    dice = random.Random(1)
    keys, planned = list(range(KEYS)), [0] * KEYS
    lists: dict[int, list[int]] = {}
    running: dict[int, tuple[list[Step], dict[int, list[int]]]] = {}

    def draw_step() -> Step:
        place = dice.randrange(KEYS)
        if planned[place] == APPENDS_PER_KEY:
            keys[place], planned[place] = max(keys) + 1, 0
        if dice.random() < 0.5:
            return "r", keys[place], None
        planned[place] += 1
        return "append", keys[place], planned[place]

    while count or running:
        client = dice.randrange(CLIENTS)
        if client in running:
            steps, stale = running.pop(client)
            done: list[Step] = []
            for name, key, element in steps:
                if isinstance(element, int):
                    lists[key] = [*lists.get(key, []), element]
                    stale.pop(key, None)
                done.append((name, key, element or stale.get(key, lists.get(key, []))))
            yield "ok", client, done
        elif count:
            count -= 1
            steps = [draw_step() for _ in range(dice.randint(1, MAX_STEPS))]
            is_stale = not isolated and count % 1000 == 0
            running[client] = steps, {key: lists.get(key, []) for _, key, _ in steps if is_stale}
            yield "invoke", client, steps


def as_edn(history: Iterator[Event]) -> Iterator[str]:
    for index, (kind, client, steps) in enumerate(history):
        value = " ".join(f"[:{name} {key} {data or 'nil'}]" for name, key, data in steps).replace(",", "")
        yield f"{{:index {index}, :time {index * 50_000}, :type :{kind}, :process {client}, :f :txn, :value [{value}]}}"


def as_json_lines(history: Iterator[Event]) -> Iterator[str]:
    calls = {}
    for index, (kind, client, steps) in enumerate(history):
        if kind == "invoke":
            calls[client] = {"client": client, "op": "txn", "value": steps, "call": index}
        else:
            yield json.dumps({**calls[client], "return": index, "result": steps})


def write_histories(folder: str, count: int) -> dict[str, tuple[str, int]]:
    """Returns the path of each file and the exit code that `mneme check` must give, by a name for people."""
    files = {}
    for name, lines, isolated in (("EDN", as_edn, True), ("EDN with cycles", as_edn, False),
                                  ("JSON lines", as_json_lines, True)):
        path = os.path.join(folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.writelines(line + "\n" for line in lines(events(count, isolated)))
        files[name] = path, 0 if isolated else 1
    return files
