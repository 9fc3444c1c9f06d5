"""The states of a job as a picture: where each stands is chosen by hand, the arrows are what the code allows."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from domain.job.states import FINAL, JOB_TRANSITIONS, JobState

WIDTH, HEIGHT = 1120, 470
BOX: Final = (112, 34)
PLACES: Final = {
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
}
_HEAD: Final = f"""<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" \
font-family="system-ui, sans-serif" font-size="15">
<title>Job states and transitions</title>
<style>
rect {{ fill: #fff; stroke: #1f5f8b; stroke-width: 1.5 }}
.end rect {{ fill: #e9f1f7 }}
path {{ fill: none; stroke: #1f5f8b; stroke-width: 1.5 }}
.to-an-end {{ stroke: #9aa9b5; stroke-width: 1 }}
text {{ text-anchor: middle; dominant-baseline: central; fill: #1b2733 }}
</style>
<defs><marker id="tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto">
<polygon points="0,0 8,4 0,8" fill="context-stroke"/></marker></defs>
<rect width="{WIDTH}" height="{HEIGHT}" style="stroke: none"/>
"""


def drawn() -> str:
    """The picture as SVG."""
    return _HEAD + "".join([*_arrows(), *_boxes()]) + "</svg>\n"


def _boxes() -> Iterator[str]:
    wide, high = BOX
    for state, (x, y) in PLACES.items():
        kind = ' class="end"' if state in FINAL else ""
        box = f'<rect x="{x - wide / 2:g}" y="{y - high / 2:g}" width="{wide}" height="{high}" rx="6"/>'
        yield f'<g{kind}>{box}<text x="{x}" y="{y}">{state}</text></g>\n'


def _arrows() -> Iterator[str]:
    for one in JobState:
        for other in JobState:
            if other in JOB_TRANSITIONS[one]:
                kind = ' class="to-an-end"' if other in FINAL - {JobState.COMPLETED} else ""
                yield f'<path{kind} d="{_way(one, other)}" marker-end="url(#tip)"/>\n'


def _way(one: JobState, other: JobState) -> str:
    """A bow to the left of the straight way, so that two opposite steps are two arrows."""
    (x1, y1), (x2, y2) = PLACES[one], PLACES[other]
    length = math.hypot(x2 - x1, y2 - y1)
    bow = 0.0 if length < 200 and one not in JOB_TRANSITIONS[other] else 0.14 * length
    middle = (x1 + x2) / 2 + bow * (y2 - y1) / length, (y1 + y2) / 2 - bow * (x2 - x1) / length
    (ax, ay), (bx, by) = _edge((x1, y1), middle), _edge((x2, y2), middle)
    return f"M{ax:.0f},{ay:.0f} Q{middle[0]:.0f},{middle[1]:.0f} {bx:.0f},{by:.0f}"


def _edge(centre: tuple[int, int], towards: tuple[float, float]) -> tuple[float, float]:
    """Where the line from a box's middle leaves the box."""
    across, down = towards[0] - centre[0], towards[1] - centre[1]
    share = min((size / 2 + 2) / abs(way) if way else math.inf for size, way in zip(BOX, (across, down), strict=True))
    return centre[0] + across * share, centre[1] + down * share
