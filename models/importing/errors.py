"""The error of an import."""

from __future__ import annotations

from domain.errors import Misconfigured


class CannotImport(Misconfigured):
    """The source or the target does not allow the import. The message says what to do."""
