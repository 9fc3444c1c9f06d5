"""Rewrites the chapters of an e-book for anydoc, which ignores raised and lowered text and most ways to hide text."""

import posixpath
import re
from functools import partial
from typing import Final, TypeGuard
from urllib.parse import unquote

from bs4.element import PageElement, Tag

from parsegate_local.office.package import Package, descendants
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.web.frames import note_missing_frames
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.lists import number_lists
from parsegate_local.web.soup import parse_html
from parsegate_local.web.visibility import apply_styles

_APPLIED_STYLE: Final = re.compile(r"display\s*:\s*none|line-through", re.I)
"""anydoc would apply these again, whatever their medium, and also where another rule overrides them."""
_STAND_INS: Final = {"noscript": "div", "select": "div", "option": "p"}
"""anydoc skips `noscript`, and runs the options of a menu together."""


def mark_chapters(package: Package) -> None:
    """Mark the raised, lowered and struck-out text of each chapter, label its lists, and remove its hidden text."""
    sheets: set[str] = set()
    for manifest in [name for name in package.parts if name.lower().endswith(".opf")]:
        root = package.read_optional(manifest)
        for item in [] if root is None else descendants(root, "item"):
            name = _resolve(manifest, item.get("href", ""))
            if "html" in item.get("media-type", "") and name in package.parts:
                sheets |= _mark_chapter(package, name)
    for name in sheets.intersection(package.parts):
        package.parts[name] = _APPLIED_STYLE.sub("", package.parts[name].decode("latin-1")).encode("latin-1")


def _mark_chapter(package: Package, name: str) -> set[str]:
    """Rewrite a chapter, and return the names of its style sheets."""
    raw = package.parts[name]
    soup = parse_html(decode_text(raw, declared_encoding(raw)), is_xml=True)
    links = [link for link in soup.find_all("link") if "stylesheet" in str(link.get("rel")).lower()]
    sheets = {_resolve(name, str(link.get("href", ""))) for link in links}
    is_changed = apply_styles(soup, LinkedFiles(name, partial(_read_sheet, package)))
    is_changed |= number_lists(soup)
    for tag in soup.find_all(True):
        is_changed |= _remove_applied_styles(tag)
        if tag.name in {"ol", "ul"}:
            is_changed |= _keep_only_items(tag)
        elif tag.name in _STAND_INS:
            tag.name = _STAND_INS[tag.name]
            is_changed = True
    note_missing_frames(soup, soup.get_text(), LinkedFiles())  # anydoc reads no frame
    if is_changed:
        package.parts[name] = soup.encode()
    return sheets


def _remove_applied_styles(tag: Tag) -> bool:
    """Return whether the element had any."""
    is_sheet = tag.name == "style"
    css, removed = _APPLIED_STYLE.subn("", tag.get_text() if is_sheet else str(tag.get("style", "")))
    if removed and is_sheet:
        tag.string = css
    elif removed:
        tag["style"] = css
    return bool(removed)


def _keep_only_items(listing: Tag) -> bool:
    """Move a list's other content, which anydoc skips, into the item before it. Return whether there was any."""
    if all(_is_item(child) or not child.get_text().strip() for child in listing.contents):
        return False
    stack = listing.contents[::-1]
    listing.clear()
    holder = Tag(name="div")
    listing.insert_before(holder)
    while stack:
        child = stack.pop()
        if _is_item(child):
            listing.append(child)
            holder = child
        elif isinstance(child, Tag) and child.name not in {"ol", "ul"} and any(map(_is_item, child.contents)):
            stack += child.contents[::-1]
        else:
            holder.extend([" ", child])
    return True


def _is_item(element: PageElement) -> TypeGuard[Tag]:
    return isinstance(element, Tag) and element.name == "li"


def _read_sheet(package: Package, address: str) -> str | None:
    raw = package.parts.get(address.lstrip("/"))
    return None if raw is None else raw.decode("utf-8-sig", errors="replace")


def _resolve(source: str, link: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(source), unquote(link))).lstrip("/")
