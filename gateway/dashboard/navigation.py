"""The navigation: five sections, each with the pages that a token may open."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from gateway.dashboard.return_paths import HOME


@dataclass(frozen=True)
class Tab:
    """A page of a section. The pages below its path belong to it."""

    title: str
    path: str
    admin_only: bool = False

    def contains(self, path: str) -> bool:
        return path == self.path or (self.path != HOME and path.startswith(f"{self.path}/"))


@dataclass(frozen=True)
class Section:
    """A group of pages. Its link leads to the first."""

    title: str
    tabs: Sequence[Tab]

    def contains(self, path: str) -> bool:
        return any(tab.contains(path) for tab in self.tabs)


SECTIONS: Final = (
    Section("Home", [Tab("Home", HOME)]),
    Section("Jobs", [Tab("Jobs", "/dashboard/jobs")]),
    Section(
        "Spending",
        [
            Tab("Usage", "/dashboard/overview"),
            Tab("Budgets", "/dashboard/budgets"),
            Tab("Discrepancies", "/dashboard/drifts"),
        ],
    ),
    Section(
        "Developers",
        [
            Tab("Tokens", "/dashboard/tokens", admin_only=True),
            Tab("Deliveries", "/dashboard/deliveries"),
            Tab("API reference", "/docs"),
        ],
    ),
    Section(
        "Service",
        [
            Tab("Status", "/dashboard/service"),
            Tab("Dead letters", "/dashboard/dead-letters", admin_only=True),
            Tab("Rejected webhooks", "/dashboard/webhooks", admin_only=True),
        ],
    ),
)


def visible_sections(*, is_admin: bool) -> list[Section]:
    return [
        Section(section.title, [tab for tab in section.tabs if is_admin or not tab.admin_only]) for section in SECTIONS
    ]
