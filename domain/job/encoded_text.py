"""The rule that encoded text is parsed locally and is not uploaded.

Encoded text is mail, MHTML, PostScript or mostly Base64, under a name that the provider does not read. The provider
would get it as ``.txt``, and bill its raw source. MHTML under the name of a Word or Excel file is encoded text too.

Counting finds it, in `parsegate_local.file_types.encoded_text`, and gives it the kind `ENCODED_TEXT`. A count keeps
that kind only if the rule applies, so later steps go by the kind.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from domain.job.documents import ENCODED_TEXT, PageCount
from domain.job.local_only import own_mode
from domain.job.routing import provider_options
from domain.job.rows import JobRow
from domain.settings import Mode

WHY_NOT_UPLOADED: Final = "LlamaParse does not read e-mail, MHTML, PostScript or Base64"
ENCODED_TEXT_WARNING: Final = (
    "The file is parsed locally and is not uploaded, "
    "because LlamaParse does not read e-mail, MHTML, PostScript or Base64."
)
"""Keep the wording, because an output folder's record knows such a result only by this warning."""
NOT_UPLOADED: Final = f"It was not uploaded, because {WHY_NOT_UPLOADED}."
"""Ends a refusal. It names no way to upload the file, because its raw source can cost a whole budget."""
_MAX_OPTIONS_CHARS: Final = 200
"""The names of unknown options can have any length."""


def count_in_mode(count: PageCount, mode: Mode | None) -> PageCount:
    """The count to price a submission by. If the submitter chose the mode `real`, encoded text is ordinary text."""
    return as_ordinary_text(count) if mode is Mode.REAL else count


def as_ordinary_text(count: PageCount) -> PageCount:
    """A count to which the rule does not apply."""
    return replace(count, kind="text") if count.kind == ENCODED_TEXT else count


def is_encoded_text(job: JobRow) -> bool:
    """True if a job was priced by the rule."""
    return job.page_count is not None and job.page_count.get("kind") == ENCODED_TEXT


def job_mode(job: JobRow) -> Mode | None:
    """The mode that a job has by its file, its tag or its own choice. None if it follows the server's."""
    return Mode.MOCK if is_encoded_text(job) else own_mode(job)


def ignored_option_warnings(job: JobRow) -> list[str]:
    """The warnings about those parts of a request that have no effect on encoded text."""
    warnings = []
    options = dict(job.options)
    page_ranges = options.pop("page_ranges", None) or {}
    if any(page_ranges.values()):
        warnings.append("The page selection was ignored, because the file has no fixed pages. The result is all of it.")
    if ignored := provider_options(options, job.reader_format, kind=ENCODED_TEXT):
        names = ", ".join(ignored)[:_MAX_OPTIONS_CHARS]
        warnings.append(f"These options were ignored, because only LlamaParse can honour them: {names}.")
    return warnings
