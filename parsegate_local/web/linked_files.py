"""Finds the files that a page links to, within its own archive or book. Nothing is ever downloaded."""

from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import unquote, urldefrag, urljoin


@dataclass(frozen=True)
class LinkedFiles:
    """The files around a page or a style sheet.

    Args:
        address: that of the page or sheet itself.
        read: returns the text at an address as `resolve` writes it, or None if there is no such file.
    """

    address: str = ""
    read: Callable[[str], str | None] = lambda _: None

    def follow(self, link: str) -> LinkedFiles:
        """Return the same files, as seen from the target of a link."""
        return LinkedFiles(resolve(self.address, link), self.read)

    def text_of(self, link: str) -> str | None:
        """Return the text of a link's target, or None if it is missing."""
        return self.read(resolve(self.address, link))


def resolve(base: str, link: str) -> str:
    """Return the address of a link's target, without escapes or a fragment."""
    try:
        return unquote(urldefrag(urljoin(base, link.strip().replace("\\", "/"))).url)
    except ValueError:  # a malformed host
        return link
