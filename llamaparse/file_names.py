"""The name under which a document is uploaded. The provider takes a file's type from its extension."""

from collections.abc import Callable

from domain.job.document_extensions import has_document_extension
from domain.job.submission import MAX_NAME


def upload_name(filename: str, detect_extension: Callable[[], str | None]) -> str:
    """A document's name, with the extension of its content if it has none that the provider could go by."""
    return filename if has_document_extension(filename) else with_extension(filename, detect_extension())


def with_extension(filename: str, extension: str | None) -> str:
    """A name with an extension appended, within the limit for names. None leaves the name as it is."""
    if extension is None:
        return filename
    return f"{filename[: MAX_NAME - len(extension) - 1]}.{extension}"
