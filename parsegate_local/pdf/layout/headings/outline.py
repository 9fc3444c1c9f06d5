"""Give a page the headings and the levels that follow from its whole document."""

from typing import Any

from parsegate_local.pdf.layout.blocks import Block, Table
from parsegate_local.pdf.layout.headings.levels import Levels
from parsegate_local.pdf.layout.headings.page import CutPage
from parsegate_local.pdf.layout.headings.styles import HeadingStyles
from parsegate_local.pdf.layout.headings.titles import find_title


class Outline:
    """What the pages of one document have shown about its headings."""

    def __init__(self) -> None:
        self._styles = HeadingStyles()
        self._levels = Levels()

    def learn(self, page: CutPage, parts: list[Block | Table]) -> None:
        """Count the headings that a page shows by itself, which are marked in `parts`."""
        self._styles.learn(page, parts)
        self._levels.learn(parts)

    def export(self) -> dict[str, Any]:
        """Return what was learned, in a form that survives JSON."""
        return {"styles": self._styles.export(), "levels": self._levels.export()}

    def merge(self, exported: dict[str, Any]) -> None:
        """Add what another outline has learned."""
        self._styles.merge(exported["styles"])
        self._levels.merge(exported["levels"])

    def complete(self, page: CutPage, parts: list[Block | Table]) -> list[Block | Table]:
        """Return a page's parts with all its headings, at their levels. If none was missed, they are `parts` itself."""
        missed = self._styles.missed_headings(page)
        title = find_title(page)
        if missed or title:
            parts = page.parts(missed, title)
        self._levels.set_levels(parts)
        return parts
