"""Divides a mailbox into its messages, in one pass and with one message in memory.

A line that starts with "From " comes before each message. Programs write the rest of that line in many forms, and many
do not escape a sentence that starts with "From".
"""

import re
from collections.abc import Iterable, Iterator
from email.parser import BytesHeaderParser
from functools import cached_property
from itertools import chain, pairwise
from typing import Final, NamedTuple

_SENDER_AND_TIME: Final = (
    rb"\S++(?: at \S++)? ++"  # the sender, whose "@" a list's archive spells out
    rb"(?=.*(?:\d{4}|:\d\d:\d\d))"  # a year or seconds, which a timetable lacks
    rb"\w{3} \w{3} ++\d{1,2} ++(?:\d{4} )?\d{1,2}:\d\d.*"  # a date and a time of day
)
"""Matches "ann@example.org Mon Mar  2 08:00:00 2026"."""
_ADDRESS_AND_DAY: Final = rb"(?:-|[^\s@]++@\S++) ++(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? .*"
"""Matches "ann@example.org Mon, 2 March". No sentence starts like this, so the rest of the date may have any form."""
_NO_SENDER: Final = rb"-? *+\r?"
"""Matches the dash of "From -", or nothing."""
_ANY_SENDER_AND_TIME: Final = rb".* \w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}\r?(?=\nFrom: )"
"""Matches "Ann Lee <ann@example.org>  Mon Mar  2 08:00:00 2026", if the sender's header follows.

A list's archive repeats that header in this line, and may disguise its address, as in "@nn @end|ng |rom ex@mp|e@org".
"""
_FIRST_HEADER: Final = rb">From |[!-9;-~]++:"
"""Matches the start of "Subject: Fees" or of ">From ann@example.org"."""
_USUAL_SEPARATOR: Final = re.compile(
    rb"From (?:%s|%s|%s|%s)\n(?=%s)"
    % (_SENDER_AND_TIME, _ADDRESS_AND_DAY, _NO_SENDER, _ANY_SENDER_AND_TIME, _FIRST_HEADER)
)
"""Matches "From ann@example.org Mon Mar  2 08:00:00 2026", if a header follows."""
_ESCAPED_SEPARATORS: Final = rb"(?:>From .*+\n)+(?=[!-9;-~]++:)"
"""Matches ">From - Mon Mar  2 08:00:00 2026", if a header follows.

A message that was copied from another mailbox may still have that one's separator before its headers.
"""
_FROM: Final = re.compile(rb"^From ", re.M)
"""Matches the start of "From Monday on, the fee rises"."""
_FROM_LINE: Final = re.compile(
    rb"(?P<text>From .*+)\n?(?:%s)?(?=(?P<headers>(?:[!-9;-~]++:.*+\n(?:[ \t].*+\n)*+)*+))" % _ESCAPED_SEPARATORS
)
"""Matches all of "From Ann Lee", and captures any headers below it."""
_TIME: Final = re.compile(rb"\d:\d\d")
"""Matches "8:00" in "From Ann Lee 2 March 8:00"."""
_TRANSPORT_HEADER: Final = re.compile(rb"^(?:message-id|received|return-path|mime-version|content-type):", re.I | re.M)
"""Matches the start of "Message-ID: <1@example.org>". A memo or a quoted message has none of these."""
_SENTENCE_ENDS: Final = (b".", b",", b":", b"!", b"?")
_SENDER: Final = re.compile(rb'From (?:"|\S*@|(?:-|MAILER-DAEMON)(?!\S))')
"""Matches the start of "From ann@example.org", 'From "Ann Lee"', "From -" or "From MAILER-DAEMON"."""
_HEADER_BLOCK: Final = re.compile(rb"(?:(?:%s|[ \t]).*+\n)*+" % _FIRST_HEADER)
"""Matches any number of lines such as "Subject: Fees", and the indented lines that continue them."""
_WORD: Final = re.compile(rb"[A-Za-z][\w.-]*")
"""Matches "From", "ann" and "example.org" in "From ann@example.org"."""
_NUMBER: Final = re.compile(rb"\d+")
"""Matches "2026" in "From Ann 2026"."""
_THUNDERBIRD_STATUS: Final = re.compile(rb"^X-Mozilla-Status: *([0-9a-f]{4})\s*$", re.I | re.M)
"""Matches "X-Mozilla-Status: 0009", which has a message's flags."""
_EXPUNGED: Final = 0x0008
_TAIL_BYTES: Final = 4096
"""Enough of a message's end for the delimiter after its last part, and for the blank lines after that."""


class _Line(NamedTuple):
    """A line that starts with "From ". `first_header` is the name of the header after it, or empty."""

    source: bytes
    text: bytes
    is_usual_separator: bool
    first_header: bytes
    has_transport_header: bool


class _Message:
    """A message that is being collected. Beyond `max_bytes`, only its end is kept."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self.source = bytearray()

    def add(self, text: bytes) -> None:
        self.source += text
        del self.source[self._max_bytes : -_TAIL_BYTES]

    def ends_with_last_part(self) -> bool:
        """Whether no more text can follow. The boundary of an inner or a quoted message proves nothing."""
        tail = self.source[-_TAIL_BYTES:].rstrip()
        if not tail.endswith(b"--") or not self._boundary:
            return False
        return tail.endswith(b"\n--%s--" % self._boundary.encode(errors="replace"))

    @cached_property
    def _boundary(self) -> str | None:
        return BytesHeaderParser().parsebytes(header_block(self.source)).get_boundary()


def split_messages(blocks: Iterable[bytes], max_bytes: int) -> Iterator[bytearray]:
    """Yield each message without its separator. A file that is no mailbox has one.

    A message of more than `max_bytes` is shortened, but stays longer than that.
    """
    message = _Message(max_bytes)
    separator: _Line | None = None
    for piece in _divide_at_from_lines(blocks):
        if isinstance(piece, bytes):
            message.add(piece)
        elif separator is None and not message.source:  # the file's first line
            separator = piece
        elif _starts_message(piece, separator) or message.ends_with_last_part():
            yield message.source
            message = _Message(max_bytes)
            separator = piece
            may_be_text = not piece.is_usual_separator and not piece.first_header
            if may_be_text:
                message.add(b"\n" + piece.source)  # after a line end, it is read as a body
        else:
            message.add(piece.source)
    yield message.source


def header_block(source: bytearray) -> bytes:
    """Return the headers with which a message starts."""
    headers = _HEADER_BLOCK.match(source)
    return headers[0] if headers else b""


def is_deleted(source: bytearray) -> bool:
    """Whether Thunderbird deleted or moved a message. It stays in the file until the folder is compacted."""
    status = _THUNDERBIRD_STATUS.search(header_block(source))
    return status is not None and bool(int(status[1], 16) & _EXPUNGED)


def has_message(text: str) -> bool:
    """Whether a text has the headers of a message."""
    return _TRANSPORT_HEADER.search(text.encode(errors="replace")) is not None


def _divide_at_from_lines(blocks: Iterable[bytes]) -> Iterator[bytes | _Line]:
    """Yield the lines that start with "From ", and the text between them."""
    position = 0
    for block, next_block in pairwise(chain(blocks, [b""])):
        window = block + next_block  # the headers after a line may be in the next block
        for start in _FROM.finditer(block, position):
            line = _describe_line(window, start.start())
            yield block[position : start.start()]
            yield line
            position = start.start() + len(line.source)
        yield block[position:]
        position = max(position - len(block), 0)


def _describe_line(raw: bytes, start: int) -> _Line:
    line = _FROM_LINE.match(raw, start)
    assert line is not None, "all but its first word is optional"
    return _Line(
        source=line[0],
        text=line["text"].rstrip(),
        is_usual_separator=_USUAL_SEPARATOR.match(raw, start) is not None,
        first_header=line["headers"].partition(b":")[0].lower(),
        has_transport_header=_TRANSPORT_HEADER.search(line["headers"]) is not None,
    )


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
    return _NUMBER.sub(b"0", _WORD.sub(b"a", text))
