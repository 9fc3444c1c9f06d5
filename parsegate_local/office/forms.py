"""The text of a form's check boxes and drop-down lists. DOC, RTF and ODT store only their state."""

from collections.abc import Sequence
from typing import Final

from parsegate_local.caveats import Caveat, note_caveat

CHECK_BOX: Final = 1
DROP_DOWN: Final = 2
"""The kinds of form field, as DOC and RTF number them."""
UNCHANGED: Final = 25
"""In DOC and RTF, the state of a field that has its default."""


def tick(is_ticked: bool) -> str:
    """Return the sign of a check box or a radio button."""
    return "☒" if is_ticked else "☐"


def chosen_entry[Entry](entries: Sequence[Entry], index: int) -> Entry | None:
    """Return the entry that a drop-down list shows, or None if it shows none."""
    return entries[index] if 0 <= index < len(entries) else None


def note_unread_form() -> None:
    """Note that the state of a form's field is missing from the result."""
    note_caveat(
        Caveat.UNREAD_CONTROL,
        "Some ticks, choices or entries of a form were left out, because they could not be read from the file. "
        "Save the original as DOCX or PDF.",
    )
