"""The version of the local parser, and which results it outdates. No new job takes over outdated pages."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from domain.job.coverage import is_word_or_slides
from domain.job.fallback import has_mock_pages
from domain.job.rows import JobRow
from domain.job.submission import extension

FIRST_LOCAL_VERSION: Final = 1
"""That of the results which were stored before versions were."""
LOCAL_VERSION: Final = 16
"""Raise it in every release that corrects the local parser or the page classifier, so that a retry can renew a result.

Enter it in `LAST_CHANGED`, and in ``docs/upgrade.md``, only for the kinds of file in which the fault was common.
"""


class FileGroup(Enum):
    """The kinds of file that a job's columns tell apart."""

    PDF_OR_IMAGE = auto()
    WORD_OR_SLIDES = auto()
    OLD_WORD = auto()
    OTHER = auto()


LAST_CHANGED: Final[Mapping[FileGroup, int]] = {
    FileGroup.PDF_OR_IMAGE: 14,
    FileGroup.WORD_OR_SLIDES: 14,
    FileGroup.OLD_WORD: 15,
    # No later, because another guess of a legacy encoding could replace a table that is right with one that is not.
    FileGroup.OTHER: 12,
}
"""The last version that changed how each kind of file is commonly read or classified.

A change for rare cases is left out, because it would renew every result. ``CHANGELOG.md`` says what those lack.
"""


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
    groups = (group for group in LAST_CHANGED if group is not FileGroup.OLD_WORD or _has_old_word_name(filename))
    return max(LAST_CHANGED[group] for group in groups)


def _has_old_word_name(filename: str) -> bool:
    return extension(filename) in {"doc", "dot"}


def _has_pages_before(job: JobRow, version: int) -> bool:
    stored_version = local_version_of(job)
    return stored_version is not None and stored_version < version


def _file_group(job: JobRow) -> FileGroup:
    is_counted_exactly = job.pages is not None and not job.pages_guessed
    if is_counted_exactly:
        return FileGroup.PDF_OR_IMAGE
    if is_word_or_slides(job):
        return FileGroup.OLD_WORD if _has_old_word_name(job.document.filename) else FileGroup.WORD_OR_SLIDES
    return FileGroup.OTHER
