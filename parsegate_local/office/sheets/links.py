"""Warns if a workbook links to addresses that its result lacks. A cell holds only the label of its link."""

import re
from collections.abc import Iterable
from typing import Final
from xml.parsers.expat import ExpatError

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.addresses import lacks_address
from parsegate_local.office.package import Package

_LINK_FUNCTION: Final = re.compile(r"\bHYPERLINK\(\s*", re.I)
_WITHIN_WORKBOOK: Final = re.compile(r'(?:[\w.]+\(\s*)?"#')
"""Such as ``"#Sheet2!A1"``, or ``CONCAT("#", A1)``."""
_QUOTED_ADDRESS: Final = re.compile(r'"([^"]+)"\s*[,)]')
_ADDRESS_IN_CELL: Final = re.compile(
    r'(?:"(?:https?://|mailto:|tel:)"\s*&\s*)?'
    r"(?:(?:\w+|'[^']+')!)?"  # a sheet
    r"(?:\$?[A-Z]+\$?[0-9]+|\w+\[\[#This Row\],\[[^]]+\]\])\s*[,)]"  # a cell, or a column of a table
)
_WRITTEN_ADDRESS: Final = re.compile(r"\w+://|mailto:", re.I)


class SheetLinks:
    """Collects the links that lead out of one workbook."""

    def __init__(self) -> None:
        self._addresses: set[str] = set()
        self._has_unknown_address = False

    def add_sheet(self, package: Package, sheet: str) -> None:
        """Add the links that were inserted into a sheet's cells and text boxes."""
        drawings = (name for name in package.related(sheet, "drawing") if b"txBody" in package.parts[name])
        for part in (sheet, *drawings):
            try:
                self._addresses.update(package.link_addresses(part))
            except ExpatError:
                self._has_unknown_address = True

    def add_formula(self, formula: str, shown: str) -> None:
        """Add the links that a formula makes. `shown` is its stored result."""
        for function in _LINK_FUNCTION.finditer(formula):
            start = function.end()
            if _WITHIN_WORKBOOK.match(formula, start) or _ADDRESS_IN_CELL.match(formula, start):
                continue
            if address := _QUOTED_ADDRESS.match(formula, start):
                self._addresses.add(address[1])
            elif not _WRITTEN_ADDRESS.match(shown):
                self._has_unknown_address = True

    def note_missing(self, pages: Iterable[ParsedPage]) -> None:
        """Note a caveat unless the pages have every address."""
        if self._has_unknown_address or lacks_address(self._addresses, pages):
            note_caveat(Caveat.UNREAD_ADDRESS, "The addresses of some links were left out. Their labels were kept.")
