"""The name under which a document is uploaded. The provider takes a file's type from its extension."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import PurePosixPath
from typing import Final

from domain.job.submission import MAX_NAME

_DOCUMENTED: Final = (
    "abw bmp cgm csv cwk dbf dif doc docm docx dot dotm epub et eth fods gif heic heif htm html hwp jpeg jpg key lwp "
    "mcw mw numbers ods pages pbd pdf png pot potm potx ppt pptm pptx prn qpw rtf sda sdd sdp sdw sgl slk sti stw svg "
    "sxg sxi sxw sylk tiff tsv txt uof uop uos1 uos2 uot vdx vor vsd vsdm vsdx wb1 wb2 wb3 webp wk1 wk2 wk3 wk4 wks "
    "wpd wps wq1 wq2 xlr xls xlsb xlsm xlsx xlw xml zabw"
)
"""The provider's supported types, except ``123`` and ``602``: those are more often the end of a number."""
_UNDOCUMENTED: Final = "eml fodt json markdown md msg odp odt tab tif xhtml"
"""Not in the provider's list, but they say at least as much as the content would."""
_EXTENSIONS: Final = frozenset(f"{_DOCUMENTED} {_UNDOCUMENTED}".split())


def has_document_extension(filename: str) -> bool:
    """False for names such as ``contract``, ``Report v1.2`` and ``download.bin``."""
    return PurePosixPath(filename).suffix[1:].lower() in _EXTENSIONS


def upload_name(filename: str, detect_extension: Callable[[], str | None]) -> str:
    """A document's name, with the extension of its content if it has none that the provider could go by."""
    return filename if has_document_extension(filename) else with_extension(filename, detect_extension())


def with_extension(filename: str, extension: str | None) -> str:
    """A name with an extension appended, within the limit for names. None leaves the name as it is."""
    if extension is None:
        return filename
    return f"{filename[: MAX_NAME - len(extension) - 1]}.{extension}"
