"""Reads pages that are too large to be parsed into a tree. Each pattern scans a page once."""

import re
from html import unescape
from typing import Final

from parsegate_local.web.markup import FORMULA_SCRIPT, note_unclosed_code
from parsegate_local.web.soup import BLOCK_TAGS
from parsegate_local.writing.clean_text import clean, text_blocks

_ATTRIBUTES: Final = r"""(?:[^<>=]++|=\s*+"[^"<]*+"|=\s*+'[^'<]*+'|=)*+"""
_INLINE_FILE: Final = re.compile(r"data:(?<=[\"'(=]data:)[\w/+.=;-]{0,200};base64,[\w+/=%\r\n]*+", re.A)
_SCRIPT_OR_COMMENT: Final = re.compile(
    rf"<!--(?:-?>|.*?(?:--!?>|\Z))|<script(?=[\s>]){_ATTRIBUTES}(?<!/)>.*?(?:</script\s*>|(?P<no_end>\Z))", re.I | re.S
)
_UNSEEN: Final = re.compile(
    r"<(style|template)(?=[\s>]).*?(?:</\1\s*>|\Z)|<r[tp](?=[\s>]).*?(?=</?r(?:uby|[btp])[\s>]|\Z)", re.I | re.S
)
_CELL: Final = re.compile(rf"<t[dh](?=[\s/>]){_ATTRIBUTES}>", re.I)
_BLOCK: Final = re.compile(rf"</?(?:{'|'.join(sorted(BLOCK_TAGS))})(?=[\s/>]){_ATTRIBUTES}>", re.I)
_TAG: Final = re.compile(rf"<[/!?]?[a-zA-Z]{_ATTRIBUTES}>|<!\[[^<>]*+>")


def without_inline_files(markup: str) -> str:
    """Remove the content of inline pictures and fonts, which make up most of a saved page."""
    return _INLINE_FILE.sub("data:,", markup)


def without_scripts(markup: str) -> str:
    """Remove scripts and comments, except the scripts that hold a formula."""
    return _SCRIPT_OR_COMMENT.sub(_only_formula, markup)


def strip_tags(markup: str) -> str:
    """Return the text of a page that has no scripts or comments: a line for each block, and a tab between cells."""
    blocks = text_blocks(_UNSEEN.sub("", markup), before="<")
    text = "".join(map(_strip_block, blocks))
    return "".join(map(_trim_lines, text_blocks(text, before="\n"))).lstrip("\n")


def _only_formula(script_or_comment: re.Match[str]) -> str:
    if script_or_comment["no_end"] is not None:
        note_unclosed_code("script")
    return script_or_comment[0] if FORMULA_SCRIPT.match(script_or_comment[0]) else ""


def _strip_block(markup: str) -> str:
    markup = " ".join(f"{markup}<".split())[:-1]  # the extra character keeps a space at the end
    return clean(unescape(_TAG.sub("", _BLOCK.sub("\n", _CELL.sub("\t", markup)))))


def _trim_lines(text: str) -> str:
    lines = (line.strip(" ").removeprefix("\t").rstrip() for line in text.split("\n"))
    return "".join(f"\n{line}" for line in lines if line)
