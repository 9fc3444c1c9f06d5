"""Finds the footnotes and endnotes of a book's chapter. A book may hide them, because a reader shows them on a tap."""

from typing import Final, NamedTuple
from urllib.parse import unquote

from bs4.element import Tag

_NOTE_TYPES: Final = frozenset(
    {"note", "footnote", "footnotes", "endnote", "endnotes", "rearnote", "rearnotes"}
    | {"doc-footnote", "doc-endnote", "doc-endnotes"}
)
_REFERENCE_TYPES: Final = frozenset({"noteref", "doc-noteref"})


class Notes(NamedTuple):
    """The `id()` of each note's element, and of each element that has a note within it."""

    elements: frozenset[int] = frozenset()
    holders: frozenset[int] = frozenset()


def find_notes(chapter: Tag) -> Notes:
    """Return what is marked as a note, what a note's mark links to, and each `aside` that any link leads to."""
    tags = chapter.find_all(True)
    links = [tag for tag in tags if tag.name == "a" and "#" in str(tag.get("href", ""))]
    targets = {_target(link) for link in links}
    note_targets = {_target(link) for link in links if semantic_types(link) & _REFERENCE_TYPES}
    elements = set()
    holders = set()
    for tag in tags:
        is_target = tag.get("id") in (targets if tag.name == "aside" else note_targets)
        if not is_target and not semantic_types(tag) & _NOTE_TYPES:
            continue
        is_only_anchor = is_target and tag.name == "a"  # such as the number at the start of a note
        note = tag.parent if is_only_anchor and tag.parent is not None else tag
        elements.add(id(note))
        for outer in note.parents:
            if id(outer) in holders:
                break
            holders.add(id(outer))
    return Notes(frozenset(elements), frozenset(holders))


def _target(link: Tag) -> str:
    """Return the id that a link leads to. Editors write the file's name before it, even within one chapter."""
    return unquote(str(link["href"]).partition("#")[2])


def semantic_types(tag: Tag) -> set[str]:
    """Return an element's `role` and its `epub:type`, whatever prefix the chapter uses."""
    values = (str(value) for name, value in tag.attrs.items() if name == "role" or name.endswith(":type"))
    return {word for value in values for word in value.split()}
