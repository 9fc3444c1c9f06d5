"""EPUB: the chapters of the spine, each beginning on a new page. Source: W3C EPUB 3.3."""

import posixpath
from dataclasses import replace
from typing import Final
from urllib.parse import unquote

from llamaparse.simulator.formats.markup import html_pages
from llamaparse.simulator.formats.pages import Content
from parsegate_local.office.package import Package, descendants

CONTAINER: Final = "META-INF/container.xml"


def read_epub(package: Package) -> Content:
    """Paginate a book. Raises `LookupError` if a part is missing."""
    path = descendants(package.read(CONTAINER), "rootfile")[0].get("full-path", "")
    manifest = package.read(path)
    files = {item.get("id"): unquote(item.get("href", "")) for item in descendants(manifest, "item")}
    chapters = dict.fromkeys(
        posixpath.normpath(posixpath.join(posixpath.dirname(path), files[entry.get("idref")]))
        for entry in descendants(manifest, "itemref")
    )
    pages = (page for name in chapters for page in html_pages(package.parts[name].decode(errors="replace")))
    return Content("document", [replace(page, number=number) for number, page in enumerate(pages, 1)])
