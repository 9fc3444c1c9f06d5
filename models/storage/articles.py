"""Tells an article about signing in, on a site with a login box, from a sign-in page that comes with long terms."""

import re
from html import unescape
from typing import Final

PASSWORD_FIELD: Final = re.compile(rb"<input\s[^<>]*type\s*=\s*[\"']?password", re.I)
_SURROUNDINGS: Final = re.compile(
    rb"<(script|style|template|header|nav|aside|footer|dialog)[\s>].*?(?:</\1\s*>|\Z)|<!--.*?(?:-->|\Z)", re.I | re.S
)
"""Code, and the parts that a site repeats on each of its pages."""
_MAIN_CONTENT: Final = re.compile(rb"<(main|article)[\s>].*?(?:</\1\s*>|\Z)|<h1[\s>].*", re.I | re.S)
_TITLE: Final = re.compile(rb"<(title|h1)\b[^<>]*>(.*?)(?:</\1\s*>|\Z)", re.I | re.S)
_SIGN_IN_TITLE: Final = re.compile(
    r"(?:^|: | \W )(?:please )?(?:(?:log|sign)[- ]?[io]n|anmeld(?:en|ung)|connexion)(?:$| to\b| required\b| \W)", re.I
)
"""Such as "Sign in to Acme", "Login | Acme" or "Acme - Login", but not "Login methods compared"."""
_MAX_TITLE_BYTES: Final = 1000
_TAG: Final = re.compile(rb"<[^<>]*>")
_MIN_PROSE_RUN_BYTES: Final = 40
"""Shorter runs of text are mostly menus, labels and buttons."""
_MIN_ARTICLE_BYTES: Final = 1000
"""About 170 words of prose: more than the instructions around a sign-in form."""


def is_article(html: bytes, *, address_names_topic: bool) -> bool:
    """Whether a page with a password field is a long text, and the field only its site's login box.

    Unless the address names a topic, the field must be outside the page's main content.
    """
    page = _SURROUNDINGS.sub(b"", html)
    if any(_is_sign_in_title(title) for _, title in _TITLE.findall(page)):
        return False
    if address_names_topic:
        return _is_long_text(page)
    content = _MAIN_CONTENT.search(page)
    if content is None or PASSWORD_FIELD.search(content[0]):
        return False
    return _is_long_text(content[0])


def _is_sign_in_title(html: bytes) -> bool:
    """Only the first run of text counts. An icon may come before it, and a subtitle after it."""
    for run in _TAG.split(html):
        words = unescape(run[:_MAX_TITLE_BYTES].decode(errors="replace")).split()
        if words:
            return _SIGN_IN_TITLE.search(" ".join(words)) is not None
    return False


def _is_long_text(html: bytes) -> bool:
    lengths = (len(b" ".join(run.split())) for run in _TAG.split(html))
    return sum(length for length in lengths if length >= _MIN_PROSE_RUN_BYTES) >= _MIN_ARTICLE_BYTES
