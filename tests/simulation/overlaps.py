"""Histories in which several jobs want overlapping pages of one document.

The jobs differ in their page selection, `split` and `routing`, and users cancel and retry them often. Some are
submitted the next day, when a result that the budget truncated could be completed.
"""

from dataclasses import replace
from random import Random
from typing import Any, Final

from tests.simulation.documents import is_counted, length_of, random_selection, with_length
from tests.simulation.profile import Profile

DAY_S: Final = 86_400.0
MAX_PAGES: Final = {"fast": 18, "cost_effective": 6}
"""The longest counted document that fits the smallest daily budget."""


def has_overlaps(seed: int) -> bool:
    """True for three histories in ten."""
    return seed % 10 in {6, 7, 8}


def overlapping_profile(random: Random, profile: Profile) -> Profile:
    """Change a profile so that duplicates meet, and are cancelled and retried."""
    return replace(
        profile,
        documents=random.randint(2, 4),
        reuses=True,
        cancels=random.choice([0.0, 0.002, 0.005]),
        retries=random.choice([0.005, 0.02]),
    )


def overlapping_submissions(random: Random, text: str, count: int) -> tuple[str, list[dict[str, Any]]]:
    """A document of several pages, and the fields of `count` submissions of it."""
    tier = random.choice(list(MAX_PAGES))
    counted = random.random() < 0.65
    pages = random.randint(2, MAX_PAGES[tier] * (1 if counted else 2))
    text = with_length(text, pages, counted=counted)
    return text, [_submission(random, text, tier) for _ in range(count)]


def submission_delay_s(random: Random) -> float:
    """When a submission may arrive at the earliest. The last choice is after the provider's cache has ended."""
    return random.choices([0.0, 500.0, DAY_S, 3 * DAY_S], weights=[12, 4, 3, 1])[0]


def _submission(random: Random, text: str, tier: str) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "tenant": "t1" if random.random() < 0.1 else "t0",
        "tier": "fast" if random.random() < 0.1 else tier,
        "split": random.random() < 0.4,
    }
    if is_counted(text) and random.random() < 0.4:
        fields["routing"] = "auto"
    if random.random() < 0.5:
        fields["options"] = {"page_ranges": random_selection(random, length_of(text))}
    return fields
