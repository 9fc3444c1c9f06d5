"""Prepares a page's own TeX to stand on one line between dollar signs."""

import re
from typing import Final

from parsegate_local.writing.clean_text import clean

_DELIMITERS: Final = (("$$", "$$"), ("$", "$"), (r"\(", r"\)"), (r"\[", r"\]"))
_TOKEN: Final = re.compile(r"\\[a-zA-Z]+|\\.|%[^\n]*\n?|[^\\%$]+|\$", re.S)
"""A command, an escaped sign, a comment, other text, or a dollar sign."""
_COMMAND: Final = re.compile(r"\\[a-zA-Z]+")
_NONCHARACTER: Final = re.compile("[\ufdd0-\ufdef]")
"""The Markdown writer would take these for its own marks."""
_HTML_TAG_START: Final = re.compile(r"<(?=[a-zA-Z/!?][^<>]*+>)")
"""A space after it means nothing to TeX, and keeps a Markdown renderer from seeing a tag."""


def without_delimiters(tex: str) -> str:
    """Remove the dollar signs or brackets around a formula. Those of several formulas stay."""
    tex = tex.strip()
    for opening, closing in _DELIMITERS:
        if tex.startswith(opening) and tex.endswith(closing):
            inner = tex[len(opening) : -len(closing)]
            if closing not in _TOKEN.findall(inner):
                return inner
    return tex


def has_open_comment(tex: str) -> bool:
    """Whether a formula has a comment that no line end closes."""
    return any(token.startswith("%") and not token.endswith("\n") for token in _TOKEN.findall(tex))


def on_one_line(tex: str) -> str:
    """Return the same formula without line ends, and without signs that would end it early in Markdown."""
    tex = without_delimiters(_NONCHARACTER.sub("", clean(tex)))
    tokens = _replace_dollars(_without_comments(_TOKEN.findall(tex)))
    while tokens and tokens[-1].strip() in {"", "\\"}:  # a last backslash would escape the closing dollar sign
        tokens.pop()
    return _HTML_TAG_START.sub("< ", " ".join("".join(tokens).split()))


def _without_comments(tokens: list[str]) -> list[str]:
    """Remove each comment that ends a line, because on one line it would take in the rest of the formula."""
    kept: list[str] = []
    for token in tokens:
        is_comment = token.startswith("%") and token.endswith("\n")
        if not is_comment:
            kept.append(token)
        elif kept and _COMMAND.fullmatch(kept[-1]):
            kept.append(" ")
    return kept


def _replace_dollars(tokens: list[str]) -> list[str]:
    r"""Write an inner formula, as in ``\text{if $x$}``, with brackets. Escape any other dollar sign."""
    replaced: list[str] = []
    open_braces = 0
    opening: int | None = None
    for token in tokens:
        if token != "$":
            replaced.append(token)
            if not token.startswith("\\"):
                open_braces += token.count("{") - token.count("}")
        elif opening is None:
            opening = len(replaced) if open_braces else None
            replaced.append(r"\$")
        else:
            replaced[opening] = r"\("
            replaced.append(r"\)")
            opening = None
    return replaced
