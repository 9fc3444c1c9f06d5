"""Divides a mailbox into its messages, in one pass.

A line that starts with "From " comes before each message. Programs write the rest of that line in many forms, and many
do not escape a sentence that starts with "From".
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from email.parser import BytesHeaderParser
from functools import cache, partial
from typing import Final, NamedTuple

_SENDER_AND_TIME: Final = (
    rb"\S++(?: at \S++)? ++"  # the sender, whose "@" a list's archive spells out
    rb"(?=.*(?:\d{4}|:\d\d:\d\d))"  # a year or seconds, which a timetable lacks
    rb"\w{3} \w{3} ++\d{1,2} ++(?:\d{4} )?\d{1,2}:\d\d.*"  # a date and a time of day
)
_ADDRESS_AND_DAY: Final = rb"(?:-|[^\s@]++@\S++) ++(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? .*"
"""No sentence starts like this, so the rest of the date may have any form."""
_NO_SENDER: Final = rb"-? *+\r?"
_FIRST_HEADER: Final = rb">From |[!-9;-~]++:"
_USUAL_SEPARATOR: Final = re.compile(
    rb"From (?:%s|%s|%s)\n(?=%s)" % (_SENDER_AND_TIME, _ADDRESS_AND_DAY, _NO_SENDER, _FIRST_HEADER)
)
_FROM_LINE: Final = re.compile(rb"^From .*+\n?(?=(?P<headers>(?:[!-9;-~]++:.*+\n(?:[ \t].*+\n)*+)*+))", re.M)
_TIME: Final = re.compile(rb"\d:\d\d")
_TRANSPORT_HEADER: Final = re.compile(rb"^(?:message-id|received|return-path|mime-version|content-type):", re.I | re.M)
"""A memo or a quoted message has none of these."""
_SENTENCE_ENDS: Final = (b".", b",", b":", b"!", b"?")
_SENDER: Final = re.compile(rb'From (?:"|\S*@|(?:-|MAILER-DAEMON)(?!\S))')
_LAST_DELIMITER: Final = re.compile(rb"^--(.{1,200})--[ \t\r]*+\n\s*+(?=From )", re.M)
_HEADER_BLOCK: Final = re.compile(rb"(?:(?:%s|[ \t]).*+\n)*+" % _FIRST_HEADER)


class _Line(NamedTuple):
    """A line that starts with "From ". `first_header` is the name of the header after it, or empty."""

    start: int
    end: int
    text: bytes
    is_usual_separator: bool
    first_header: bytes
    has_transport_header: bool


def split_messages(raw: bytes) -> Iterator[bytes]:
    """Yield each message without its separator. A file that is no mailbox has one."""
    closed_boundaries = {delimiter.end(): delimiter[1] for delimiter in _LAST_DELIMITER.finditer(raw)}
    boundary_at = cache(partial(_own_boundary, raw))
    separator: _Line | None = None
    start = 0
    for line in _from_lines(raw):
        if line.start == 0:
            separator = line
            start = line.end
            continue
        # Such a line cannot be the message's text. The boundary of an inner or a quoted message proves nothing.
        follows_last_part = line.start in closed_boundaries and closed_boundaries[line.start] == boundary_at(start)
        if follows_last_part or _starts_message(line, separator):
            yield raw[start : line.start]
            separator = line
            may_be_text = not line.is_usual_separator and not line.first_header
            start = line.start - 1 if may_be_text else line.end  # after a line end, it is read as a body
    yield raw[start:]


def has_message(text: str) -> bool:
    """Whether a text has the headers of a message."""
    return _TRANSPORT_HEADER.search(text.encode(errors="replace")) is not None


def _from_lines(raw: bytes) -> Iterator[_Line]:
    for line in _FROM_LINE.finditer(raw):
        yield _Line(
            line.start(),
            line.end(),
            text=line[0].rstrip(),
            is_usual_separator=_USUAL_SEPARATOR.match(raw, line.start()) is not None,
            first_header=line["headers"].partition(b":")[0].lower(),
            has_transport_header=_TRANSPORT_HEADER.search(line["headers"]) is not None,
        )


def _own_boundary(raw: bytes, start: int) -> bytes | None:
    """Return the boundary between the parts of the message that begins at `start`, if it has parts."""
    headers = _HEADER_BLOCK.match(raw, start)
    boundary = headers and BytesHeaderParser().parsebytes(headers[0]).get_boundary()
    return boundary.encode(errors="replace") if boundary else None


def _starts_message(line: _Line, last_separator: _Line | None) -> bool:
    """Whether a line of a mailbox is a separator.

    One of an unknown form is if it names a sender or resembles the last one, and a message's headers follow it.
    """
    if last_separator is None:
        return False
    if line.is_usual_separator:
        return True
    if not line.first_header or line.text.endswith(_SENTENCE_ENDS):
        return False
    if not _SENDER.match(line.text) and _shape(line.text) != _shape(last_separator.text):
        return False
    if last_separator.is_usual_separator:  # so the next one has a time too
        return line.has_transport_header and _TIME.search(line.text) is not None
    return line.has_transport_header or line.first_header == last_separator.first_header


def _shape(text: bytes) -> bytes:
    """Reduce a line to its kinds of word. One program writes every separator of a mailbox in the same shape."""
    return re.sub(rb"\d+", b"0", re.sub(rb"[A-Za-z][\w.-]*", b"a", text))
