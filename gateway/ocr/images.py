"""Rewrites the links from a page's Markdown to the images of the result."""

import re
from collections.abc import Mapping
from typing import Final

_LINK: Final = re.compile(r"!\[([^\[\]]*+)\]\(<?([^\s()<>]*+)>?(?: \"[^\"\n]*+\")?\)")
_SOURCE: Final = re.compile(r"""(<img\s[^<>]{0,500}?src=["'])([^"'<>]*+)""", re.IGNORECASE)
_WEB_LINK: Final = re.compile(r"(?<!!)\[[^\[\]]*+\]\((https?://(?:[^\s()]|\([^\s()]*+\))+)\)|<(https?://[^\s<>]++)>")


def image_link(image_id: str) -> str:
    """The exact form that clients replace with the image."""
    return f"![{image_id}]({image_id})"


def image_name(target: str) -> str:
    return target.partition("?")[0].rpartition("/")[2]


def relink(markdown: str, ids: Mapping[str, str | None]) -> str:
    """Link to images by id. `ids` has each image's by its name, or None for one that is left out.

    A link's description stays as text, because it is often all that a search can find of a figure.
    """

    def replace_link(link: re.Match[str]) -> str:
        name = image_name(link[2])
        if name not in ids:
            return link[0]
        image_id = ids[name]
        description = "" if link[1] == name else link[1]
        return description if image_id is None else f"{image_link(image_id)} {description}".rstrip()

    def replace_source(tag: re.Match[str]) -> str:
        return tag[1] + (ids.get(image_name(tag[2])) or tag[2])

    return _SOURCE.sub(replace_source, _LINK.sub(replace_link, markdown)) if ids else markdown


def linked_image(markdown: str) -> str | None:
    """The name of the image, if the Markdown is nothing but a link to one."""
    link = _LINK.fullmatch(markdown.strip())
    return None if link is None else image_name(link[2])


def hyperlinks(markdown: str) -> list[str]:
    return list(dict.fromkeys(link[1] or link[2] for link in _WEB_LINK.finditer(markdown)))
