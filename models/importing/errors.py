"""The error of an import."""

from domain.errors import Misconfigured


class CannotImport(Misconfigured):
    """The source or the target does not allow the import. The message says what to do."""
