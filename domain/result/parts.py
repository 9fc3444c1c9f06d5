"""The list of parts in which a job keeps its pages until it completes.

Each part has the files of a small result. A page is that of the last part that has it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.job.page_sets import PageSet
from domain.job.states import Provenance

MAX_PARTS: Final = 16
"""A reader of a partial result opens every part."""


@dataclass(frozen=True)
class StoredPart:
    """One part.

    Args:
        path, sha256: of its Markdown.
        archive_bytes: None if it has no archive.
        pages: its pages by provenance.
        size: the bytes of all its files.
    """

    path: str
    sha256: str
    archive_bytes: int | None
    pages: Mapping[Provenance, PageSet]
    size: int

    @property
    def numbers(self) -> PageSet:
        """All its pages."""
        return union(self.pages)

    def encode(self) -> dict[str, Any]:
        """Its entry in a job's `parts`."""
        pages = {provenance.value: str(numbers) for provenance, numbers in self.pages.items()}
        return {**vars(self), "pages": pages}


def decode_parts(entries: Sequence[Mapping[str, Any]] | None) -> list[StoredPart]:
    """A job's `parts`, oldest first. A result in one set of files has none."""
    parts = []
    for entry in entries or ():
        pages = {Provenance(name): PageSet.parse(numbers) for name, numbers in entry["pages"].items()}
        parts.append(StoredPart(**{**entry, "pages": pages}))
    return parts


def by_provenance(pages: Sequence[ParsedPage], default: Provenance) -> dict[Provenance, PageSet]:
    """Page numbers by provenance. `default` is that of pages without their own."""
    numbers: dict[Provenance, list[int]] = {}
    for page in pages:
        numbers.setdefault(page.provenance or default, []).append(page.page_number)
    return {provenance: PageSet.of(found) for provenance, found in numbers.items()}


def overlay(layers: Sequence[Mapping[Provenance, PageSet]]) -> dict[Provenance, PageSet]:
    """The pages of several parts by provenance, each page with that of the last part that has it."""
    pages: dict[Provenance, PageSet] = {}
    for layer in layers:
        replaced = union(layer)
        pages = {provenance: numbers - replaced for provenance, numbers in pages.items()}
        for provenance, numbers in layer.items():
            pages[provenance] = pages.get(provenance, PageSet()) | numbers
    return {provenance: numbers for provenance, numbers in pages.items() if numbers}


def union(pages: Mapping[Provenance, PageSet]) -> PageSet:
    """The pages of every provenance."""
    return PageSet.joining(span for numbers in pages.values() for span in numbers.spans)


def pages_to_add(
    new: Sequence[ParsedPage], stored: PageSet, failed: PageSet, needed: PageSet
) -> tuple[ParsedPage, ...]:
    """The new pages that a result takes, in order. Only a `needed` one replaces another, and never by a failure."""
    taken: dict[int, ParsedPage] = {}
    for page in new:
        number = page.page_number
        if number in taken and (taken[number].success or not page.success):
            continue
        if number not in stored or (number in needed and (page.success or number in failed)):
            taken[number] = page
    return tuple(taken[number] for number in sorted(taken))


def combined_sha256(hashes: Sequence[str]) -> str:
    """A hash that changes whenever the Markdown of a result in parts does."""
    return sha256("".join(hashes).encode()).hexdigest()


def parts_to_keep(sizes: Sequence[int], new_size: int) -> int:
    """How many of the oldest parts stay as they are. The others are joined with the new one.

    At `MAX_PARTS`, the newest parts are joined, back to one that is larger than they are together. A page is therefore
    written again only a few times, however many parts follow it.
    """
    if len(sizes) < MAX_PARTS:
        return len(sizes)
    kept = len(sizes) - 1
    joined_size = sizes[kept] + new_size
    while kept > 0 and (sizes[kept - 1] <= joined_size or kept > MAX_PARTS // 2):
        kept -= 1
        joined_size += sizes[kept]
    return kept
