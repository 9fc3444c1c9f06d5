"""The kinds of file that are parsed locally in place of an upload: whole, for free, and apart from any paid pages.

`domain.job.encoded_text`, `domain.job.non_documents` and `domain.job.long_sheets` give the reasons. A count has such a
kind only if its rule applies to the request, so later steps go by the kind.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple, Protocol

from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT, PageCount
from domain.job.encoded_text import ENCODED_TEXT_WARNING, NOT_UPLOADED, as_ordinary_text
from domain.job.local_only import own_mode
from domain.job.long_sheets import LONG_SHEET_NOT_UPLOADED, LONG_SHEET_WARNING, RequestTerms, keeps_long_sheets
from domain.job.non_documents import NON_DOCUMENT_NOT_UPLOADED, NON_DOCUMENT_WARNING
from domain.job.routing import provider_options
from domain.job.rows import JobRow
from domain.settings import Mode

_MAX_OPTIONS_CHARS: Final = 200
"""The names of unknown options can have any length."""


class LocalKind(NamedTuple):
    """Why the files of a kind are not uploaded.

    Attributes:
        name: the kind of their `PageCount`, and the reason on each page of a result.
        warning: the first warning of a result.
        refusal_ending: follows a refusal of the local parser.
    """

    name: str
    warning: str
    refusal_ending: str


LOCAL_KINDS: Final[Mapping[str, LocalKind]] = {
    ENCODED_TEXT: LocalKind(ENCODED_TEXT, ENCODED_TEXT_WARNING, NOT_UPLOADED),
    NON_DOCUMENT: LocalKind(NON_DOCUMENT, NON_DOCUMENT_WARNING, NON_DOCUMENT_NOT_UPLOADED),
    LONG_SHEET: LocalKind(LONG_SHEET, LONG_SHEET_WARNING, LONG_SHEET_NOT_UPLOADED),
}


class FileFacts(Protocol):
    """What a file is, whatever the request. Finding a fact may take time, so it is read only if it matters."""

    @property
    def pages(self) -> PageCount: ...

    @property
    def is_non_document(self) -> bool: ...

    @property
    def has_private_key(self) -> bool: ...

    @property
    def has_long_sheet(self) -> bool: ...


def count_for_request(file: FileFacts, terms: RequestTerms) -> PageCount:
    """The count to price a request by. Its kind says whether the file is uploaded, and the first rule that fits wins.

    A count of a local kind is always an estimate, because a job stores no other count.
    """
    count = as_ordinary_text(file.pages) if terms.mode is Mode.REAL else file.pages
    # A long key is mostly Base64, but that is not why a person's key stays local.
    if count.kind == ENCODED_TEXT and not (terms.documents_only and file.has_private_key):
        return count
    if terms.documents_only and file.is_non_document:
        return PageCount(count.pages, guessed=True, kind=NON_DOCUMENT)
    # A result of local mode needs no other reason to be local.
    if terms.mode is not Mode.LOCAL and keeps_long_sheets(terms) and file.has_long_sheet:
        return PageCount(count.pages, guessed=True, kind=LONG_SHEET)
    return count


def local_kind_of(job: JobRow) -> LocalKind | None:
    """The kind that a job was priced as, if it is one of these."""
    return None if job.page_count is None else LOCAL_KINDS.get(job.page_count.get("kind", ""))


def has_local_kind(job: JobRow) -> bool:
    """True if a job is parsed locally because of what its file is."""
    return local_kind_of(job) is not None


def job_mode(job: JobRow) -> Mode | None:
    """The mode that a job has by its file, its tag or its own choice. None if it follows the server's."""
    return Mode.LOCAL if has_local_kind(job) else own_mode(job)


def ignored_option_warnings(job: JobRow, kind: LocalKind) -> list[str]:
    """The warnings about those parts of a request that have no effect on such a file."""
    warnings = []
    options = dict(job.options)
    page_ranges = options.pop("page_ranges", None) or {}
    if any(page_ranges.values()):
        warnings.append("The page selection was ignored, because the file has no fixed pages. The result is all of it.")
    if ignored := provider_options(options, job.reader_format, kind=kind.name):
        names = ", ".join(ignored)[:_MAX_OPTIONS_CHARS]
        warnings.append(f"These options were ignored, because only LlamaParse can honour them: {names}.")
    return warnings
