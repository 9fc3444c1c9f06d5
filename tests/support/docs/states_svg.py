"""The state diagrams. The positions are fixed here; the arrows come from the transition tables."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from domain.job.states import ATTEMPT_TRANSITIONS, JOB_TRANSITIONS, AttemptState, JobState

BOX: Final = (112, 34)
_HEAD: Final = """<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" \
font-family="system-ui, sans-serif" font-size="15">
<title>{subject} states and transitions</title>
<style>
rect {{ fill: #fff; stroke: #1f5f8b; stroke-width: 1.5 }}
.end rect {{ fill: #e9f1f7 }}
path {{ fill: none; stroke: #1f5f8b; stroke-width: 1.5 }}
.to-an-end {{ stroke: #9aa9b5; stroke-width: 1 }}
text {{ text-anchor: middle; dominant-baseline: central; fill: #1b2733 }}
</style>
<defs><marker id="tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto">
<polygon points="0,0 8,4 0,8" fill="context-stroke"/></marker></defs>
<rect width="{width}" height="{height}" style="stroke: none"/>
"""


@dataclass(frozen=True)
class Diagram:
    """A transition table, with the centre of each state's box."""

    subject: str
    transitions: dict
    places: dict

    def svg(self) -> str:
        width, height = (
            max(place[axis] for place in self.places.values()) + margin for axis, margin in enumerate((90, 50))
        )
        head = _HEAD.format(subject=self.subject, width=width, height=height)
        return head + "".join([*self._arrows(), *self._boxes()]) + "</svg>\n"

    def _boxes(self) -> Iterator[str]:
        width, height = BOX
        for state, (x, y) in self.places.items():
            kind = "" if self.transitions[state] else ' class="end"'
            box = f'<rect x="{x - width / 2:g}" y="{y - height / 2:g}" width="{width}" height="{height}" rx="6"/>'
            yield f'<g{kind}>{box}<text x="{x}" y="{y}">{state}</text></g>\n'

    def _arrows(self) -> Iterator[str]:
        for before, following in self.transitions.items():
            for after in sorted(following):
                kind = "" if self.transitions[after] or after == "completed" else ' class="to-an-end"'
                yield f'<path{kind} d="{self._curve(before, after)}" marker-end="url(#tip)"/>\n'

    def _curve(self, before, after) -> str:
        """A curve to the left of the straight line, so that opposite transitions are two arrows."""
        (x1, y1), (x2, y2) = self.places[before], self.places[after]
        length = math.hypot(x2 - x1, y2 - y1)
        bow = 0.0 if length < 200 and before not in self.transitions[after] else 0.14 * length
        middle = (x1 + x2) / 2 + bow * (y2 - y1) / length, (y1 + y2) / 2 - bow * (x2 - x1) / length
        (ax, ay), (bx, by) = _edge((x1, y1), middle), _edge((x2, y2), middle)
        return f"M{ax:.0f},{ay:.0f} Q{middle[0]:.0f},{middle[1]:.0f} {bx:.0f},{by:.0f}"


JOBS: Final = Diagram(
    "Job",
    JOB_TRANSITIONS,
    {
        JobState.RECEIVED: (80, 170),
        JobState.RESERVED: (270, 170),
        JobState.SUBMITTING: (460, 170),
        JobState.PARSING: (650, 170),
        JobState.INGESTING: (840, 170),
        JobState.COMPLETED: (1030, 170),
        JobState.IN_DOUBT: (400, 50),
        JobState.DEFERRED: (270, 300),
        JobState.REJECTED: (80, 420),
        JobState.CANCELLED: (460, 420),
        JobState.FAILED: (840, 420),
    },
)
ATTEMPTS: Final = Diagram(
    "Attempt",
    ATTEMPT_TRANSITIONS,
    {
        AttemptState.OPEN: (80, 170),
        AttemptState.SUBMITTING: (330, 170),
        AttemptState.SENT: (650, 170),
        AttemptState.COMPLETED: (930, 170),
        AttemptState.FAILED: (800, 50),
        AttemptState.IN_DOUBT: (490, 270),
        AttemptState.NEVER_MADE: (270, 370),
        AttemptState.CANCELLED: (710, 370),
    },
)


def _edge(centre: tuple[int, int], towards: tuple[float, float]) -> tuple[float, float]:
    """Where the line from a box's middle leaves the box."""
    across, down = towards[0] - centre[0], towards[1] - centre[1]
    share = min((size / 2 + 2) / abs(way) if way else math.inf for size, way in zip(BOX, (across, down), strict=True))
    return centre[0] + across * share, centre[1] + down * share
