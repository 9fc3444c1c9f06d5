"""Renders untrusted Markdown as HTML that runs no script and loads only the images that the caller lists.

Run it only in the sandboxed child: a few kilobytes of tables or link references can expand to gigabytes.
"""

import posixpath
import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote

import nh3
from markdown_it import MarkdownIt
from markdown_it.token import Token

from parsegate_local.previews.literal_text import parse_literally
from parsegate_local.previews.long_rows import keep_long_rows
from parsegate_local.previews.markup_repair import protect_text, repair_tags, restore_text

MAX_CHARACTERS: Final = 200_000
"""How much of one page is rendered, not counting inline images."""
MAX_INLINE_CHARACTERS: Final = 1_000_000
"""The total size of one page's inline images."""
WRAPPED_LINE_CHARACTERS: Final = 50

_HEADINGS: Final = ("h1", "h2", "h3", "h4", "h5", "h6")
_TAGS: Final = {
    *_HEADINGS,
    *("p", "div", "span", "br", "hr", "blockquote", "pre", "code", "a", "img", "figure", "figcaption"),
    *("b", "strong", "i", "em", "u", "s", "strike", "del", "ins", "mark", "small", "sub", "sup"),
    *("ul", "ol", "li", "dl", "dt", "dd", "table", "caption", "thead", "tbody", "tfoot", "tr", "th", "td"),
}
_CELL: Final = {"colspan", "rowspan", "align"}
_ATTRIBUTES: Final = {
    "*": set(),
    "a": {"href"},
    "img": {"src", "alt"},
    "ol": {"start"},
    "li": {"value"},
    "th": _CELL,
    "td": _CELL,
}
"""No `id`, `name`, `class`, `style`, `data-*` or `hx-*`: each would reach into the surrounding page."""
_ADDED: Final = {
    "img": {"loading": "lazy"},
    "a": {"target": "_blank"},
    **{tag: {"aria-level": str(level)} for level, tag in enumerate(_HEADINGS, 4)},
}
_LINK: Final = re.compile(r"https?://|mailto:", re.I)
_INLINE_IMAGE: Final = re.compile(r"data:image/(?:png|jpeg|gif|webp);base64,[A-Za-z0-9+/=]+")
_MARKDOWN: Final = MarkdownIt("commonmark").enable(["table", "strikethrough"]).use(keep_long_rows)


def render_markdown(markdown: str, images: Mapping[str, str], *, is_literal: bool = False) -> tuple[str, bool]:
    """Return the HTML, and whether the text was shortened.

    Args:
        images: maps file names to the URLs that serve them.
        is_literal: only its tables are markup; see `literal_text`.
    """
    text = markdown.encode(errors="replace").decode()
    inline: dict[str, str] = {}
    if is_literal:
        tokens = parse_literally(text[:MAX_CHARACTERS], images)
    else:
        text, inline = _extract_inline_images(text)
        tokens = _MARKDOWN.parse(protect_text(text[:MAX_CHARACTERS]))
    repair_tags(tokens, _TAGS)
    for token in tokens:
        _keep_short_lines(token.children or [])
        if token.type == "list_item_open" and token.info:  # a browser would count on, whatever the document says
            token.attrs["value"] = token.info
        if style := token.attrs.pop("style", None):  # a table column's alignment
            token.attrs["align"] = str(style).removeprefix("text-align:")

    def filter_attribute(tag: str, name: str, value: str) -> str | None:
        if name == "src":
            return inline.get(value) or images.get(value) or images.get(posixpath.basename(unquote(value)))
        return None if name == "href" and not _LINK.match(value) else value

    html = nh3.clean(
        restore_text(_MARKDOWN.renderer.render(tokens, _MARKDOWN.options, {})),
        tags=_TAGS,
        attributes=_ATTRIBUTES,
        attribute_filter=filter_attribute,
        set_tag_attribute_values=_ADDED,
        link_rel="noopener noreferrer nofollow",
    )
    return html, len(text) > MAX_CHARACTERS


def _keep_short_lines(inline: list[Token]) -> None:
    """Keep the break after a short line, as in an address or a receipt. Longer lines are wrapped prose, and reflow."""
    length = 0
    for token in inline:
        if token.type == "softbreak" and length < WRAPPED_LINE_CHARACTERS:
            token.type = "hardbreak"
        length = 0 if token.type in ("softbreak", "hardbreak") else length + len(token.content)


def _extract_inline_images(markdown: str) -> tuple[str, dict[str, str]]:
    """Replace `data:` images with short names. Return the text, and by name the images that fit the limit."""
    images: dict[str, str] = {}
    size = 0

    def extract(match: re.Match[str]) -> str:
        nonlocal size
        name = f"inline-image-{match.start()}"
        if size + len(match[0]) <= MAX_INLINE_CHARACTERS:
            images[name], size = match[0], size + len(match[0])
        return name

    return _INLINE_IMAGE.sub(extract, markdown), images
