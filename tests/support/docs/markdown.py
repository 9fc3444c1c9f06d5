"""Reads tokens and code blocks from the project's Markdown files."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.token import Token

from tests.support.system.servers import ROOT

FILES: Final = sorted(
    path.relative_to(ROOT)
    for path in [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").rglob("*.md")]
)
DRAWN: Final = re.compile("[─━]")


def tokens_of(file: Path) -> Iterator[Token]:
    """Yield a file's block and inline tokens."""
    for token in MarkdownIt("commonmark").enable("table").parse((ROOT / file).read_text()):
        yield token
        yield from token.children or ()


def blocks_of(file: Path) -> Iterator[tuple[int, str, str]]:
    """The line, the kind (``python``, ``json``, ``bash``) and the text of each block of code."""
    for token in tokens_of(file):
        if token.type in {"fence", "code_block"} and not DRAWN.search(token.content):
            kind = token.info.partition(" ")[0] or ("json" if token.content.startswith("{") else "bash")
            if kind != "text":
                yield (token.map or [0])[0] + 1, kind, token.content
