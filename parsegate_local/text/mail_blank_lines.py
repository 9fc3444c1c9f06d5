"""Decides whether a line of only spaces ends a mail's headers, or continues one of them.

The standard says that it continues, and Exim's spam reports rely on that. But editors also leave spaces on the line
before the body, which would then be read as headers and lost.

In this mail, each "·" stands for a space on an otherwise empty line::

    Before                      After
    Subject: Fees               Subject: Fees
    X-Spam-Report: No spam.     X-Spam-Report: No spam.
    ··                          ··
     Score: -1.9                 Score: -1.9
    X-Spam-Flag: NO             X-Spam-Flag: NO
    ··
    Note: the fee rises.        Note: the fee rises.

The first such line stays, because a known header follows it. The second becomes empty, so the note starts the body.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Final

_BLANK_LINE: Final = re.compile(rb"^[ \t]++(?=\r?\n)", re.M)
"""The spaces of a line that has nothing else, such as "  "."""
_HEADER: Final = rb"(?!--)[!-9;-~]++:.*+\n"
"""Such as "Subject: Fees", but not the boundary "--part:1"."""
_HEADER_LINES: Final = re.compile(rb"(?:%s|[ \t].*+\n)*" % _HEADER)
"""Any number of lines such as "Subject: Fees" and " Score: -1.9"."""
_HEADERS_OR_BLANK_LINE: Final = re.compile(
    rb"^(?P<boundary>--.*+\n)?(?P<headers>%s%s)|%s" % (_HEADER, _HEADER_LINES.pattern, _BLANK_LINE.pattern), re.M
)
"""The lines from "Content-Type: text/plain" on, with a "--part1" before them, or else the spaces of a blank line."""
_KNOWN_HEADER: Final = re.compile(rb"^(?:(?:x|content)-[!-9;-~]++|subject|from|to|date)(?=:)", re.I | re.M)
"""The name in "X-Spam-Flag: NO"."""
_ONE_WORD_HEADERS: Final = rb"subject|from|to|date|cc|bcc|sender|received|references|precedence|importance|organization"
_START_OF_FORM: Final = re.compile(rb"^[ \t]++\r?\n(?!(?:%s):)[a-z]++:" % _ONE_WORD_HEADERS, re.I | re.M)
"""A blank line and the "Name:" below it. The name of nearly every other header has a hyphen."""


def clear_blank_lines(first_block: bytes, later_blocks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the blocks of a mail file. A line of only spaces becomes empty, unless it continues a header."""
    block = first_block
    for next_block in later_blocks:
        rest_of_headers = _HEADER_LINES.match(next_block)
        assert rest_of_headers is not None, "it may be empty"
        yield _clear_block(block + rest_of_headers[0])
        block = next_block[rest_of_headers.end() :]
    yield _clear_block(block)


def _clear_block(block: bytes) -> bytes:
    if not _BLANK_LINE.search(block):  # this search is faster
        return block
    return _HEADERS_OR_BLANK_LINE.sub(_clear_match, block)


def _clear_match(match: re.Match[bytes]) -> bytes:
    lines = match["headers"]
    if lines is None:
        return b""
    boundary = match["boundary"] or b""
    end = _last_known_header(lines, is_part=bool(boundary))
    return boundary + lines[:end] + _BLANK_LINE.sub(b"", lines[end:])


def _last_known_header(lines: bytes, *, is_part: bool) -> int:
    """Return where the last known header before the body starts. Each blank line above it continues a header."""
    position = 0
    names: set[bytes] = set()
    form = _START_OF_FORM.search(lines)
    for header in _KNOWN_HEADER.finditer(lines, 0, form.start() if form else len(lines)):
        name = header[0].lower()
        is_after_blank_line = _BLANK_LINE.search(lines, position, header.start()) is not None
        if is_after_blank_line and _is_in_body(name, names, is_part=is_part):
            break
        names.add(name)
        position = header.start()
    return position


def _is_in_body(name: bytes, earlier_names: set[bytes], *, is_part: bool) -> bool:
    """Whether a known name cannot be one more header, so that it belongs to a form or a forwarded mail."""
    if is_part and not name.startswith(b"content-"):
        return True
    may_repeat = name.startswith(b"x-")
    return name in earlier_names and not may_repeat
