"""Rewrites the chapters of an e-book for anydoc, which ignores raised and lowered text and most ways to hide text."""

from __future__ import annotations

import posixpath
from urllib.parse import unquote

from parsegate_local.office.package import Package, descendants
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.web.lists import number_lists
from parsegate_local.web.soup import parse_html
from parsegate_local.web.visibility import apply_styles


def mark_chapters(package: Package) -> None:
    """Mark the raised, lowered and struck-out text of each chapter, label its lists, and remove its hidden text."""
    for manifest in [name for name in package.parts if name.lower().endswith(".opf")]:
        root = package.read_optional(manifest)
        for item in [] if root is None else descendants(root, "item"):
            name = _resolve(manifest, item.get("href", ""))
            if "html" in item.get("media-type", "") and name in package.parts:
                _mark_chapter(package, name)


def _mark_chapter(package: Package, name: str) -> None:
    raw = package.parts[name]
    soup = parse_html(decode_text(raw, declared_encoding(raw)).replace("<![CDATA[", "").replace("]]>", ""))
    linked = (_resolve(name, str(link.get("href", ""))) for link in soup.find_all("link", rel="stylesheet"))
    is_styled = apply_styles(soup, [package.parts.get(sheet, b"").decode(errors="replace") for sheet in linked])
    is_renumbered = number_lists(soup)
    if is_styled or is_renumbered:
        for script in soup.find_all("script"):  # its text would not be escaped
            script.clear()
        package.parts[name] = soup.encode()


def _resolve(source: str, link: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(source), unquote(link))).lstrip("/")
