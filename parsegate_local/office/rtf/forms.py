"""Collects the state of a check box or a drop-down list from an RTF field."""

from dataclasses import dataclass, field
from typing import Final

from parsegate_local.office.forms import CHECK_BOX, DROP_DOWN, UNCHANGED, chosen_entry, note_unread_form, tick
from parsegate_local.office.rtf.fonts import escaped

FORM_WORDS: Final = frozenset({b"fftype", b"ffres", b"ffdefres", b"ffl"})


@dataclass(slots=True)
class FormField:
    """The numbers of a field's `FORM_WORDS`, and the entries of its list as RTF."""

    numbers: dict[bytes, int] = field(default_factory=dict)
    entries: list[bytes] = field(default_factory=list)

    def add_word(self, word: bytes, number: int | None) -> None:
        """Take one of `FORM_WORDS`."""
        if word == b"ffl":
            self.entries.append(b"")
        else:
            self.numbers[word] = 1 if number is None else number

    def shown(self, fallback_length: int) -> bytes:
        """Return the tick or the choice as RTF.

        Args:
            fallback_length: how many characters follow each Unicode character of an entry.
        """
        kind = self.numbers.get(b"fftype")
        state = self.numbers.get(b"ffres", UNCHANGED)
        if state == UNCHANGED:
            state = self.numbers.get(b"ffdefres", 0)
        if kind == CHECK_BOX:
            return escaped(tick(state == 1))
        if kind == DROP_DOWN:
            return rb"{\uc%d %b}" % (fallback_length, chosen_entry(self.entries, state) or b"")
        note_unread_form()  # LibreOffice can save a check box without its state
        return b""
