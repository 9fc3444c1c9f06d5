"""Divides a mailbox into its messages, in one pass.

A line that starts with "From " comes before each message. Programs write the rest of that line in many forms, and many
do not escape a sentence that starts with "From".
"""

from __future__ import annotations

import re
from collections.abc import Iterator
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
_BOUNDARY: Final = re.compile(rb'boundary\s*+=\s*+(?:"([^"\n]++)"|([^\s";]++))', re.I)
_LAST_DELIMITER: Final = re.compile(rb"^--(.{1,200})--[ \t\r]*+\n\s*+(?=From )", re.M)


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
    multipart_ends = _multipart_ends(raw)
    separator: _Line | None = None
    start = 0
    for line in _from_lines(raw):
        if line.start == 0:
            separator = line
            start = line.end
        elif line.start in multipart_ends or _starts_message(line, separator):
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


def _multipart_ends(raw: bytes) -> set[int]:
    """Return where a line with "From " follows the last part of a message. It cannot be that message's text."""
    boundaries = {quoted or bare for quoted, bare in _BOUNDARY.findall(raw)}
    return {delimiter.end() for delimiter in _LAST_DELIMITER.finditer(raw) if delimiter[1] in boundaries}


def _starts_message(line: _Line, last_separator: _Line | None) -> bool:
    """Whether a line of a mailbox is a separator. One of an unknown form is if a message's headers follow it."""
    if last_separator is None:
        return False
    if line.is_usual_separator:
        return True
    if not line.first_header or line.text.endswith(_SENTENCE_ENDS):
        return False
    if last_separator.is_usual_separator:  # so the next one has a time too
        return line.has_transport_header and _TIME.search(line.text) is not None
    return line.has_transport_header or line.first_header == last_separator.first_header
