"""Reads the text, links, headings and code blocks of the project's Markdown files."""

import re
from collections.abc import Iterator
from functools import cache
from itertools import chain, count, pairwise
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


def manual() -> str:
    """The text of all pages in docs/, for tests that should not depend on which page covers a topic."""
    return "\n".join((ROOT / file).read_text() for file in FILES if file.is_relative_to("docs"))


@cache
def tokens_of(file: Path) -> list[Token]:
    """A file's block and inline tokens."""
    blocks = MarkdownIt("commonmark").enable("table").parse((ROOT / file).read_text())
    return [token for block in blocks for token in (block, *(block.children or ()))]


def links_of(file: Path) -> list[str]:
    """The targets of a file's links and images."""
    return [str(token.attrs[name]) for token in tokens_of(file) for name in ("href", "src") if name in token.attrs]


def anchors_of(file: Path) -> set[str]:
    """The anchors that GitHub gives to a file's headings."""
    anchors: set[str] = set()
    for opening, heading in pairwise(tokens_of(file)):
        if opening.type == "heading_open":
            title = "".join(part.content for part in heading.children or ())
            anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
            candidates = chain([anchor], (f"{anchor}-{number}" for number in count(1)))
            anchors.add(next(candidate for candidate in candidates if candidate not in anchors))
    return anchors


def examples_with(kind: str, words: str) -> list[str]:
    """The manual's blocks of code of one kind that contain these words, whichever page they are on."""
    blocks = (block for file in FILES if file.is_relative_to("docs") for block in blocks_of(file))
    return [text for _, language, text in blocks if language == kind and words in text]


def blocks_of(file: Path) -> Iterator[tuple[int, str, str]]:
    """The line, the kind (``python``, ``json``, ``bash``) and the text of each block of code."""
    for token in tokens_of(file):
        if token.type in {"fence", "code_block"} and not DRAWN.search(token.content):
            kind = token.info.partition(" ")[0] or ("json" if token.content.startswith("{") else "bash")
            if kind != "text":
                yield (token.map or [0])[0] + 1, kind, token.content
