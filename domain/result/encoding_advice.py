"""The advice that follows the local parser's guess of an encoding."""

from collections.abc import Iterable
from typing import Final

_USUAL_ENCODINGS: Final = "That field and --help list the usual encodings by region."
GUESS_ADVICE: Final = (
    "If letters or signs are wrong, save the file as UTF-8, or state its encoding with --encoding or under Encoding in "
    f"the dashboard's Upload. {_USUAL_ENCODINGS}"
)
_MANUAL_REFERENCE: Final = "The table under Encodings in docs/reference/file-types.md says which to choose."
"""Releases up to 0.17 ended the advice with this, but most readers do not have that file."""
_HARMFUL_ADVICE: Final = (
    "If letters or signs are wrong, state the encoding, as in --encoding windows-1252 or under Encoding in "
    "the dashboard's Upload, or save the file as UTF-8."
)
"""Release 0.15 stored this for every guess. Following it garbles text in any other encoding, without a warning."""


def with_current_advice(stored_warnings: Iterable[str] | None) -> list[str]:
    """Return a job's warnings as they are shown."""
    return [
        warning.replace(_HARMFUL_ADVICE, GUESS_ADVICE).replace(_MANUAL_REFERENCE, _USUAL_ENCODINGS)
        for warning in stored_warnings or ()
    ]
