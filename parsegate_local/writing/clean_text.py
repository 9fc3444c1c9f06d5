"""Normalize extracted text and render tables as plain text, without adding content."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

_REPLACEMENTS: Final = str.maketrans(
    {
        "\ufb00": "ff",
        "\ufb01": "fi",
        "\ufb02": "fl",
        "\ufb03": "ffi",
        "\ufb04": "ffl",
        "\ufb05": "st",
        "\ufb06": "st",
        "\u00a0": " ",
        "\u00ad": None,  # soft hyphen
        "\u200b": None,
        "\u2060": None,
        "\ufeff": None,
        "\uf0b7": "\u2022",  # the bullet of the Symbol font
        **dict.fromkeys("\r\v\f\x85\u2028\u2029", "\n"),
    }
)
_UNPRINTABLE: Final = re.compile(
    r"\x1b\[[0-9;]{0,32}[mK]"  # a terminal's colour codes
    r"|[\x00-\x08\x0b\x0c\x0e-\x1f\x7f\x80-\x9f\ud800-\udfff\ufff9-\ufffb\ufffe\uffff]"
)
BLOCK_CHARACTERS: Final = 1024 * 1024
"""A long text is processed in blocks, because a list of all its lines or matches takes many times its memory."""


def clean(text: str) -> str:
    """Remove control characters, colour codes and soft hyphens, expand ligatures and normalize line ends."""
    if text.isascii() and text.isprintable():
        return text
    blocks = text_blocks(text.replace("\r\n", "\n"), before="\n")
    return "".join(_UNPRINTABLE.sub("", block.translate(_REPLACEMENTS)) for block in blocks)


def text_blocks(text: str, *, before: str) -> Iterator[str]:
    """Yield a text in blocks of at least `BLOCK_CHARACTERS`, each of which ends before the given character."""
    start = 0
    while (end := text.find(before, start + BLOCK_CHARACTERS)) >= 0:
        yield text[start:end]
        start = end
    yield text[start:]


def plain_table(rows: Sequence[list[str]]) -> str:
    """Render rows as tab-separated lines."""
    return "\n".join("\t".join(" ".join(cell.split()) for cell in row) for row in rows)
