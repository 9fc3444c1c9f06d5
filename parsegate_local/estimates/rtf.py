"""Page estimates for RTF. Text extractors would drop the page breaks, font sizes and declared page count."""

import re
from dataclasses import dataclass, field
from typing import Final

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import Layout

_TOKEN: Final = re.compile(rb"\\([a-z]{1,32})(-?[0-9]{1,10})? ?|\\('..|.)|([{}])|([^\\{}]+)", re.S)
_INVISIBLE: Final = frozenset(
    {
        *(b"fonttbl", b"colortbl", b"stylesheet", b"info", b"pict", b"object", b"fldinst", b"nonshppict"),
        *(b"header", b"headerl", b"headerr", b"headerf", b"footer", b"footerl", b"footerr", b"footerf"),
    }
)


def estimate_rtf(raw: bytes, *, scale: float = 1.0) -> PageCount:
    """Estimate an RTF file."""
    reader, position = _Reader(), 0
    while token := _TOKEN.match(raw, position):
        word, argument, symbol, brace, text = token.groups()
        position = token.end()
        if word == b"bin":
            position += max(0, int(argument or 0))
        elif word:
            reader.control(word, int(argument or 1))
        elif brace:
            reader.group(opens=brace == b"{")
        elif symbol == b"*":
            reader.is_hidden = True
        elif symbol in {b"\n", b"\r"}:
            reader.control(b"par", 1)
        elif not reader.is_hidden:
            reader.layout.text("?" if symbol else text.decode("latin-1").strip("\r\n"))
    return reader.layout.estimate("office", scale=scale)


@dataclass
class _Reader:
    layout: Layout = field(default_factory=lambda: Layout(font=12.0))
    is_hidden: bool = False
    _group_stack: list[tuple[bool, float]] = field(default_factory=list)
    _picture_end: int = 0

    def group(self, *, opens: bool) -> None:
        if opens:
            self._group_stack.append((self.is_hidden, self.layout.font))
        elif self._group_stack:
            self.is_hidden, self.layout.font = self._group_stack.pop()
            if len(self._group_stack) < self._picture_end:
                self._picture_end = 0

    def control(self, word: bytes, value: int) -> None:
        if word == b"nofpages":
            self.layout.declared_pages = value
        elif word == b"pict" and not self._picture_end:
            self.layout.unsized_pictures += 1
        elif word == b"nonshppict":  # repeats a picture for older programs
            self._picture_end = len(self._group_stack)
        self.is_hidden |= word in _INVISIBLE
        if not self.is_hidden:
            self._visible_control(word, value)

    def _visible_control(self, word: bytes, value: int) -> None:
        layout = self.layout
        match word:
            case b"par":
                layout.end_paragraph()
            case b"line":
                layout.end_line()
            case b"cell":
                layout.end_paragraph()
                layout.same_row = True
            case b"row":
                layout.same_row = False
            case b"page":
                layout.page_break()
            case b"sect" | b"pagebb" if value:
                layout.start_page()
            case b"fs" if 2 <= value <= 3276:
                layout.font = value / 2
            case b"u" if not 0 <= value < 0x2E80:  # a wide character; its fallback follows and counts as the other half
                layout.text("?")
