"""What a sweep has reached."""
from collections import defaultdict
from typing import NamedTuple

from counts import Line

RARE = 100  # a branch is rare if fewer than one in so many seeds take it


class Share(NamedTuple):
    reached: int
    reachable: int

    def percent(self):
        return 100 * self.reached / self.reachable if self.reachable else 100.0


class Reach:
    """`lines`: whether each line has run. `branches`: how many seeds at least have taken each branch."""

    def __init__(self, lines, branches, seeds):
        self.lines, self.branches, self.seeds = lines, branches, seeds

    def share(self, counts, under=""):
        reached = [bool(count) for place, count in counts.items() if place.file.startswith(under)]
        return Share(sum(reached), len(reached))

    def folders(self):
        return sorted({"/".join(line.file.split("/")[:2]) + "/" for line in self.lines})

    def never(self, counts):
        return sorted(place for place, count in counts.items() if not count)

    def rare(self):
        return sorted(branch for branch, count in self.branches.items() if 0 < count * RARE < self.seeds)

    def remarks(self):
        """Returns for each line with a gap "unreached", "partly" or "rare", and a sentence."""
        said = defaultdict(list)
        for branch in self.never(self.branches):
            said[Line(*branch[:2])].append(("partly", f"`{branch.condition}` never {branch.outcome}"))
        for branch in self.rare():
            said[Line(*branch[:2])].append(("rare", f"`{branch.condition}` rarely {branch.outcome}"))
        for line in self.never(self.lines):
            said[line] = [("unreached", "never runs")]
        return {line: (parts[0][0], "; ".join(text for _, text in parts)) for line, parts in sorted(said.items())}
