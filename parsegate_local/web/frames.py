"""Reads the frames and shadow trees that a page holds itself, and names the frames that are in missing files."""

import html
import re
from collections.abc import Sequence
from typing import Final

from bs4.element import Tag

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.soup import INNER_PAGE_TAG, parse_html
from parsegate_local.writing.clean_text import clean

_MAX_WRAPPER_CHARACTERS: Final = 300
"""A page with no more text is only there for its frames. In others, a frame from the web is mostly a video or an ad."""
_MAX_INLINE_DEPTH: Final = 4
_MAX_NAMES: Final = 5
_MAX_NAME_CHARACTERS: Final = 80
_NO_FILE: Final = re.compile(r"$|#|about:|javascript:", re.I)
_WEB_ADDRESS: Final = re.compile(r"https?:|cid:|/", re.I)
_SAVED_FROM_WEB: Final = re.compile(r"[_-](?:files|Dateien|fichiers|archivos|arquivos|bestanden)/")
"""The end of the folder into which a browser copies the frames of a page that it saves."""
_QUERY_OR_LOGIN: Final = re.compile(r"\?.*|(?<=//)[^/]*@", re.S)
"""Either may hold a secret."""
# <x:WorksheetSource HRef="report_files/sheet002.htm"/>
_SHEET_SOURCE: Final = re.compile(r"""<x:WorksheetSource\s+HRef=("[^"<>]*"|'[^'<>]*')""", re.I)


def expand_inner_pages(page: Tag, depth: int = 1) -> None:
    """Show the templates that are shadow trees, and give each frame the page that its attribute `srcdoc` holds."""
    for template in page.find_all("template"):
        if template.has_attr("shadowrootmode") or template.has_attr("shadowmode"):  # the second is from MHTML
            template.name = INNER_PAGE_TAG
    for frame in page.find_all("iframe"):
        if not frame.has_attr("srcdoc"):
            continue
        if depth > _MAX_INLINE_DEPTH:
            note_caveat(Caveat.UNREAD_PART, "The text of some frames is missing, because they are nested too deeply.")
            return
        inner = Tag(name=INNER_PAGE_TAG)
        inner.extend(parse_html(f"<div>{frame['srcdoc']}").contents)
        expand_inner_pages(inner, depth + 1)
        frame.append(inner)
        del frame["src"]


def find_listed_sheets(markup: str) -> list[str]:
    """Return the links to the sheets that a workbook's page lists for Excel, mostly within a comment."""
    return [html.unescape(quoted[1:-1]) for quoted in _SHEET_SOURCE.findall(markup)]


def note_missing_frames(
    page: Tag, text: str, files: LinkedFiles, *, listed_sheets: Sequence[str] = (), is_frame: bool = False
) -> None:
    """Note a caveat that names the missing files of a workbook's sheets, or else of the visible frames."""
    tags = [tag for tag in page.descendants if isinstance(tag, Tag) and tag.name in {"link", "frame", "iframe"}]
    # Excel's frame shows only the first sheet, but the page has such a link to each.
    sheets = [str(tag.get("href", "")) for tag in tags if tag.get("id") == "shLink"]
    sheets += listed_sheets  # Other programs write only the list.
    is_wrapper = not is_frame and len(text) <= _MAX_WRAPPER_CHARACTERS
    frames = [str(tag.get("src", "")).strip() for tag in tags if _is_content_frame(tag, is_wrapper=is_wrapper)]
    links = dict.fromkeys(sheets or frames)
    missing = [link for link in links if not _NO_FILE.match(link) and files.text_of(link) is None]
    if not missing:
        return
    names = [clean(_QUERY_OR_LOGIN.sub("", link))[:_MAX_NAME_CHARACTERS] for link in missing[:_MAX_NAMES]]
    if len(missing) > _MAX_NAMES:
        names.append(f"and {len(missing) - _MAX_NAMES} more")
    subject, better_format = ("workbook's sheets", "XLSX") if sheets else ("page's frames", "MHTML or PDF")
    note_caveat(
        Caveat.UNREAD_PART,
        f"The text of the {subject} is missing, because it is in other files: {', '.join(names)}. "
        f"Parse those files, or save the original as {better_format}.",
    )


def _is_content_frame(tag: Tag, *, is_wrapper: bool) -> bool:
    if tag.name != "iframe":
        return tag.name == "frame"
    link = str(tag.get("src", "")).strip()
    is_from_web = _WEB_ADDRESS.match(link) or _SAVED_FROM_WEB.search(link)
    return is_wrapper or not is_from_web
