"""What a sweep has reached, with the exclusions applied."""
from collections import Counter, defaultdict
from typing import NamedTuple

from counts import Line

RARE = 100  # a branch is rare if fewer than one in so many seeds take it


class Share(NamedTuple):
    reached: int
    reachable: int
    excluded: int

    def percent(self):
        return 100 * self.reached / self.reachable if self.reachable else 100.0


class Reach:
    """`lines`: whether each line has run. `branches`: how many seeds at least have taken each branch.

    An exclusion applies only to what was not reached, so the figures without exclusions follow from the same counts.
    """

    def __init__(self, lines, branches, exclusions, seeds):
        self.lines, self.branches, self.exclusions, self.seeds = lines, branches, exclusions, seeds

    def is_excluded(self, place):
        return place[:2] in self.exclusions

    def share(self, counts, under=""):
        states = Counter("reached" if count else "excluded" if self.is_excluded(place) else "missed"
                         for place, count in counts.items() if place.file.startswith(under))
        return Share(states["reached"], states["reached"] + states["missed"], states["excluded"])

    def folders(self):
        return sorted({"/".join(line.file.split("/")[:2]) + "/" for line in self.lines})

    def never(self, counts):
        return sorted(place for place, count in counts.items() if not count and not self.is_excluded(place))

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

    def left_out(self):
        """Returns (exclusion, lines, branches) for each exclusion that has an effect."""
        lines, branches = (Counter(self.exclusions[place[:2]] for place, count in counts.items()
                                   if not count and self.is_excluded(place)) for counts in (self.lines, self.branches))
        return [(exclusion, lines[exclusion], branches[exclusion]) for exclusion in sorted(lines | branches)]
