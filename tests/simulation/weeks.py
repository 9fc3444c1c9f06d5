"""Histories in which one tenant sends a document again and again over weeks, without faults and one job at a time.

The requests differ in their page selection, `split`, `routing` and `disable_cache`. Some meet local mode, and documents
are deleted in between. In some histories pages fail, and in some the reuse period is limited at first.
"""

from dataclasses import replace
from datetime import timedelta
from random import Random
from typing import Any, Final

from domain.settings import Mode
from tests.simulation.documents import length_of, random_selection, with_length
from tests.simulation.profile import Profile

TICK: Final = timedelta(hours=7)
"""Everything happens at a multiple of this, so never within an hour of the end of a cache or reuse period."""
IN_LOCAL_MODE: Final = 0.1
"""The share of the submissions around which the operator switches to the local parser."""
REUSE_LIMIT: Final = timedelta(days=4)


def lasts_weeks(seed: int) -> bool:
    """True for two histories in ten."""
    return seed % 10 in {2, 5}


def weeks_profile(random: Random, profile: Profile) -> Profile:
    """Change a profile so that every job runs at once, and the provider has its 48-hour cache."""
    reuse_limit = random.choice([None, REUSE_LIMIT])
    return replace(
        profile,
        is_calm=True,
        has_timed_cache=True,
        documents=random.randint(5, 9),
        mode=Mode.REAL,
        daily_credits=None,
        reuses=True,
        reuse_limit=reuse_limit,
        limit_ends_after=random.choice([None, 30.5 * TICK]) if reuse_limit else None,
        page_fails=random.choice([0.0, 0.0, 0.2]),
        struck_at="",
        broker_away_s=0.0,
        from_cache=0.0,
        neighbours_jobs=0,
    )


def repeated_submissions(random: Random, text: str, count: int) -> tuple[str, list[tuple[timedelta, dict[str, Any]]]]:
    """A document of several pages, and the time and the fields of `count` submissions of it."""
    text = with_length(text, random.randint(2, 6), counted=random.random() < 0.8)
    selections = [{}, {}, *({"page_ranges": random_selection(random, length_of(text))} for _ in range(2))]
    submissions = []
    at = timedelta()
    for _ in range(count):
        options = dict(random.choice(selections))
        fields: dict[str, Any] = {"tenant": "t0", "tier": "cost_effective", "options": options}
        fields["split"] = random.random() < 0.2
        if random.random() < 0.35:
            fields["routing"] = "auto"
        if random.random() < 0.1:
            options["disable_cache"] = True
        submissions.append((at, fields))
        at += TICK * random.choice([1, 1, 3, 4, 4, 7, 10, 20])
    return text, submissions


def deletion_delay(random: Random) -> timedelta | None:
    """How long after its submission a document is deleted, or None if it is kept. No job runs at that time."""
    return TICK * (random.choice([0, 2, 8, 16]) + 0.25) if random.random() < 0.3 else None
