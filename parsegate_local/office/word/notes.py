"""Finds the numbers that Word prints for footnotes and endnotes. Other notes cite them, as in "See note 2"."""

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.markdown import write_number
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.writing.inline_marks import marked_runs

_REFERENCE: Final = re.compile(rb"noteReference[\s/>]")
_KINDS: Final = {"footnote": ("fn", "decimal"), "endnote": ("en", "lowerRoman")}
"""What anydoc puts before a note's id, and Word's default numerals."""
_MAX_MARK_CHARACTERS: Final = 10
"""Word accepts no longer mark."""


def label_notes(package: Package, main: str) -> dict[str, str]:
    """Return each note's number or mark by anydoc's id. A typed mark is removed from the text, as it would repeat."""
    if not _REFERENCE.search(package.parts[main]):
        return {}
    root = package.read(main)
    settings = next(map(package.read_optional, package.related(main, "settings")), None)
    labels: dict[str, str] = {}
    for kind, (prefix, _) in _KINDS.items():
        typed = _take_typed_marks(root, kind)
        if typed:
            package.write(main, root)
            _remove_from_notes(package, main, kind, typed)
        for note_id, label in (*_count(root, kind, child(settings, f"{kind}Pr"), typed), *typed.items()):
            labels[prefix + note_id] = label
    return labels


def _count(root: Element, kind: str, defaults: Element | None, typed: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the id and number of each note without a typed mark."""
    counted = 0
    for note_ids, section in _sections(root, kind):
        settings = {
            local_name(setting): attribute(setting, "val")
            for holder in (defaults, child(section, f"{kind}Pr"))
            for setting in (() if holder is None else holder)
        }
        start = settings.get("numStart", "")
        first = int(start) if re.fullmatch("[0-9]{1,9}", start) else 1
        if settings.get("numRestart") == "eachSect":
            counted = 0
        for note_id in note_ids:
            if note_id in typed:
                continue
            if counted and settings.get("numRestart") == "eachPage":
                note_caveat(
                    Caveat.UNKNOWN_NUMBER_FORMAT,
                    "The footnotes are numbered throughout, although Word starts again on each page.",
                )
            yield note_id, write_number(settings.get("numFmt", _KINDS[kind][1]), first + counted)
            counted += 1


def _sections(root: Element, kind: str) -> Iterator[tuple[list[str], Element | None]]:
    """Yield the ids of the notes in each section, and the section's properties."""
    note_ids: list[str] = []
    body = child(root, "body")
    for block in () if body is None else body:
        note_ids += (attribute(reference, "id") for reference in descendants(block, f"{kind}Reference"))
        for section in descendants(block, "sectPr")[:1]:
            yield note_ids, section
            note_ids = []
    yield note_ids, None


def _take_typed_marks(root: Element, kind: str) -> dict[str, str]:
    """Remove and return the marks that the author typed, such as a star, by the ids of their notes."""
    marks: dict[str, str] = {}
    waiting = None
    for element in descendants(root, f"{kind}Reference", "t", "p"):
        if local_name(element) == "t":
            if waiting is not None and 0 < len(mark := _text(element)) <= _MAX_MARK_CHARACTERS:
                marks[waiting] = mark
                element.text = ""
            waiting = None
        elif attribute(element, "customMarkFollows") in {"1", "true", "on"}:
            waiting = attribute(element, "id")
            marks[waiting] = "*"
        else:
            waiting = None
    return marks


def _remove_from_notes(package: Package, main: str, kind: str, marks: dict[str, str]) -> None:
    for name in package.related(main, f"{kind}s"):
        root = package.read(name)
        for note in descendants(root, kind):
            for first in descendants(note, "t")[:1]:
                if _text(first) == marks.get(attribute(note, "id")):
                    first.text = ""
        package.write(name, root)


def _text(element: Element) -> str:
    return "".join(text for _, text in marked_runs(element.text or "")).strip()
