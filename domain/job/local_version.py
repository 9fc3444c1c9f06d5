"""The version of the local parser, and which results it outdates. No new job takes over outdated pages."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from domain.job.coverage import is_word_or_slides
from domain.job.documents import ENCODED_TEXT
from domain.job.fallback import has_mock_pages
from domain.job.rows import JobRow
from domain.job.submission import extension

FIRST_LOCAL_VERSION: Final = 1
"""That of the results which were stored before versions were."""
LOCAL_VERSION: Final = 18
"""Raise it in every release that corrects the local parser or the page classifier, so that a retry can renew a result.

Enter it in `LAST_CHANGED`, and in ``docs/upgrade.md``, only for the kinds of file in which the fault was common.
"""


class FileGroup(Enum):
    """The kinds of file that a job's columns tell apart."""

    PDF_OR_IMAGE = auto()
    DOCX_OR_SLIDES = auto()
    PPT = auto()
    """The presentations of PowerPoint 97-2003, which `DOCX_OR_SLIDES` does not include."""
    OTHER_OFFICE = auto()
    """DOC, ODT, RTF, and the documents and workbooks that are one XML file."""
    WEB_OR_MAIL = auto()
    """With EPUB, whose chapters are web pages."""
    OTHER = auto()


LAST_CHANGED: Final[Mapping[FileGroup, int]] = {
    FileGroup.PDF_OR_IMAGE: 14,
    FileGroup.DOCX_OR_SLIDES: 14,
    FileGroup.PPT: 18,
    FileGroup.OTHER_OFFICE: 17,
    FileGroup.WEB_OR_MAIL: 17,
    # No later, because another guess of a legacy encoding could replace a table that is right with one that is not.
    FileGroup.OTHER: 12,
}
"""The last version that changed how each kind of file is commonly read or classified.

A change for rare cases is left out, because it would renew every result. ``CHANGELOG.md`` says what those lack.
"""

_EXTENSIONS: Final[Mapping[FileGroup, str]] = {
    FileGroup.PDF_OR_IMAGE: "bmp gif heic heif jpeg jpg pdf png tif tiff webp",
    FileGroup.DOCX_OR_SLIDES: "docm docx dotm dotx odp potm potx ppsx pptm pptx",
    FileGroup.PPT: "pot pps ppt",
    FileGroup.OTHER_OFFICE: "doc dot fodp fods fodt odt ott rtf xml",
    FileGroup.WEB_OR_MAIL: "eml epub htm html mbox mht mhtml msg xhtml",
    FileGroup.OTHER: "csv markdown md ods tsv txt xls xlsb xlsm xlsx",
}
_GROUP_BY_EXTENSION: Final = {name: group for group, names in _EXTENSIONS.items() for name in names.split()}
_KNOWN_BY_NAME: Final = frozenset({FileGroup.PPT, FileGroup.OTHER_OFFICE, FileGroup.WEB_OR_MAIL})
"""A count does not set all of their files apart. For example, a mail can count as text, and a DOC file as DOCX."""


def local_version_of(job: JobRow) -> int | None:
    """The oldest version that gave a job local pages; None if the local parser made none of its stored pages."""
    has_local_pages = job.local_pages or has_mock_pages(job)
    return job.local_version if has_local_pages else None


def has_outdated_pages(job: JobRow) -> bool:
    """True if a job has stored local pages, and a later version changed how its kind of file is read."""
    return _has_pages_before(job, LAST_CHANGED[_file_group(job)])


def has_earlier_version(job: JobRow) -> bool:
    """True if an earlier version made some of a job's stored pages. A retry can renew them, outdated or not."""
    return _has_pages_before(job, LOCAL_VERSION)


def last_change_for(filename: str) -> int:
    """The version from which on a local result is current, as far as only its file's name tells."""
    named = _GROUP_BY_EXTENSION.get(extension(filename))
    if named is None:
        return max(LAST_CHANGED.values())
    # A file may be misnamed, but seldom enough that not every PDF is checked when only mail has changed.
    return max(LAST_CHANGED[group] for group in FileGroup if group is named or group not in _KNOWN_BY_NAME)


def _has_pages_before(job: JobRow, version: int) -> bool:
    stored_version = local_version_of(job)
    return stored_version is not None and stored_version < version


def _file_group(job: JobRow) -> FileGroup:
    is_counted_exactly = job.pages is not None and not job.pages_guessed
    if is_counted_exactly:
        return FileGroup.PDF_OR_IMAGE
    named = _GROUP_BY_EXTENSION.get(extension(job.document.filename))
    if named in _KNOWN_BY_NAME:
        return named
    if is_word_or_slides(job):
        return FileGroup.DOCX_OR_SLIDES if named is FileGroup.DOCX_OR_SLIDES else FileGroup.OTHER_OFFICE
    is_web_or_mail = job.page_count is not None and job.page_count.get("kind") in {"html", ENCODED_TEXT}
    return FileGroup.WEB_OR_MAIL if is_web_or_mail else FileGroup.OTHER
