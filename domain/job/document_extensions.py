"""The extensions from which the provider takes a file's type."""

from pathlib import PurePosixPath
from typing import Final

from domain.errors import DocumentRefused, ParsegateError

_DOCUMENTED: Final = (
    "abw bmp cgm csv cwk dbf dif doc docm docx dot dotm epub et eth fods gif heic heif htm html hwp jpeg jpg key lwp "
    "mcw mw numbers ods pages pbd pdf png pot potm potx ppt pptm pptx prn qpw rtf sda sdd sdp sdw sgl slk sti stw svg "
    "sxg sxi sxw sylk tiff tsv txt uof uop uos1 uos2 uot vdx vor vsd vsdm vsdx wb1 wb2 wb3 webp wk1 wk2 wk3 wk4 wks "
    "wpd wps wq1 wq2 xlr xls xlsb xlsm xlsx xlw xml zabw"
)
"""The provider's supported types, except ``123`` and ``602``: those are more often the end of a number."""
_UNDOCUMENTED: Final = "eml fodt json markdown md msg odp odt tab tif xhtml"
"""Not in the provider's list, but they say at least as much as the content would."""
_ZIPPED_OFFICE: Final = frozenset(
    ["docm", "docx", "dotm", "ods", "potm", "potx", "pptm", "pptx", "xlsb", "xlsm", "xlsx"]
)
_OTHER_OFFICE: Final = frozenset(["doc", "dot", "dotx", "odp", "odt", "pot", "ppt", "xls"])
_NEVER_ZIPPED: Final = (
    "bmp csv eml gif heic heif htm html jpeg jpg markdown md msg pdf png rtf svg tab tif tiff tsv txt webp xhtml xml"
)
_ARCHIVES: Final = frozenset(["7z", "bz2", "cab", "gz", "rar", "tar", "tbz2", "tgz", "txz", "xz", "zip", "zipx", "zst"])
UNPACK_ARCHIVE: Final = "No parser reads an archive. Unpack it, and submit the files in it."
_EXTENSIONS: Final = frozenset(f"{_DOCUMENTED} {_UNDOCUMENTED}".split())


def has_document_extension(filename: str) -> bool:
    """False for names such as ``contract``, ``Report v1.2`` and ``download.bin``."""
    return _extension(filename) in _EXTENSIONS


def has_office_extension(filename: str) -> bool:
    """True for the names of Word, Excel, PowerPoint and OpenDocument files."""
    return _extension(filename) in _ZIPPED_OFFICE | _OTHER_OFFICE


def has_archive_extension(filename: str) -> bool:
    """True for names such as ``invoices.zip`` and ``scans.tar.gz``."""
    return _extension(filename) in _ARCHIVES


def is_never_zipped(filename: str) -> bool:
    """True for the names of documents that are never a ZIP archive, such as PDF, pictures and text."""
    return _extension(filename) in _NEVER_ZIPPED.split()


def explain_refusal(error: ParsegateError, filename: str) -> ParsegateError:
    """Explain the provider's "unsupported" for an archive, and for an Office type that it does support."""
    if error.reason != "UNSUPPORTED_FILE_TYPE":
        return error
    if has_archive_extension(filename):
        return DocumentRefused(UNPACK_ARCHIVE, reason=error.reason)
    if _extension(filename) not in _ZIPPED_OFFICE:
        return error
    return DocumentRefused(
        f"The provider reads .{_extension(filename)} files, but cannot open this one. It is probably damaged, "
        "incomplete or encrypted. Get a new copy, or save it again without a password.",
        reason=error.reason,
    )


def _extension(filename: str) -> str:
    return PurePosixPath(filename).suffix[1:].lower()
