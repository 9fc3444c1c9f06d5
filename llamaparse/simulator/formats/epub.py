"""EPUB: the chapters of the spine, each beginning on a new page. Source: W3C EPUB 3.3."""

from __future__ import annotations

import posixpath
import zipfile
from dataclasses import replace
from urllib.parse import unquote

from llamaparse.simulator.formats.markup import html_pages
from llamaparse.simulator.formats.packages import parse_part, read_part
from llamaparse.simulator.formats.pages import Content, UnreadableDocument


def read_epub(archive: zipfile.ZipFile) -> Content:
    rootfile = parse_part(archive, "META-INF/container.xml").find(".//{*}rootfile")
    if rootfile is None:
        raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")
    path = rootfile.get("full-path", "")
    package = parse_part(archive, path)
    files = {item.get("id"): unquote(item.get("href", "")) for item in package.iterfind(".//{*}item")}
    chapters = dict.fromkeys(
        posixpath.normpath(posixpath.join(posixpath.dirname(path), files[entry.get("idref")]))
        for entry in package.iterfind(".//{*}itemref")
    )
    pages = (page for name in chapters for page in html_pages(read_part(archive, name).decode(errors="replace")))
    return Content("document", [replace(page, number=number) for number, page in enumerate(pages, 1)])
