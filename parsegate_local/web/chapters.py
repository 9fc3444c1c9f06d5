"""What the reading of a book's chapter adds to that of a web page."""

import re
from typing import Final

from bs4.element import Tag

from parsegate_local.web.lists import NUMBER, first_block

TEXT_LABEL: Final = "PARSEGATE-LABEL"
"""The attribute with what goes before an element's text in plain text."""

_WEB_ADDRESS: Final = re.compile(r"\s*(?:https?://|mailto:)", re.I)


def adapt_chapter(chapter: Tag) -> None:
    """Drop what means nothing outside the book, and keep the numbers of lists in plain text.

    That is the title, which no page shows, and the addresses of the book's own files. A picture leaves its label.
    Call it after `number_lists`.
    """
    for tag in chapter.find_all(True):
        if tag.name == "title" and tag.find_parent("svg") is None:
            tag.clear()
        elif tag.name == "img":
            tag.name = "span"
            tag.string = str(tag.get("alt", ""))
        elif tag.name in {"a", "video"} and not _WEB_ADDRESS.match(str(tag.get("href", ""))):
            tag.name = "span"
        elif tag.has_attr(NUMBER):
            first_block(tag)[TEXT_LABEL] = f"{tag[NUMBER]}. "
