"""Counts the pages of uploaded documents without storing them."""

import hashlib
import time
from collections.abc import AsyncIterable, AsyncIterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import IO, Annotated, BinaryIO, Final, TypeAliasType
from uuid import UUID

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field, StrictBool, ValidationError, create_model
from pydantic_core import ErrorDetails

from domain.errors import RequestRejected, StoreUnavailable
from domain.job.documents import LONG_SHEET, NON_DOCUMENT, PageCount
from domain.job.encoded_text import as_ordinary_text
from domain.job.local_kinds import LOCAL_KINDS, count_for_request
from domain.job.local_only import own_mode
from domain.job.long_sheets import RequestTerms, has_sheets
from domain.job.page_sets import EMPTY, PageSet
from domain.job.routing import ROUTED_KINDS
from domain.job.submission import Submission, safe_filename
from gateway.http.auth import bearer_of
from gateway.http.bulkhead import Bulkhead
from gateway.http.forms import Fields, file_missing, read_form
from gateway.http.middleware import recheck_token
from gateway.http.problems import Problem
from gateway.http.spool import Spool
from gateway.http.threads import run_in
from gateway.v1.documents.submission import FIELDS, FILE, form_fields, json_fields
from llamaparse.file_names import upload_name
from models.storage.store import Store
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.file_types.size_limit import size_refusal
from parsegate_local.pool import MAX_CHILDREN, ParserPool

MAX_FILES: Final = 100
MAX_CONCURRENT: Final = 64
MAX_PER_TOKEN: Final = 32
"""Concurrent forms. Each has one temporary file on disk, besides those that are kept."""
MAX_KEPT_FILES: Final = 256
MAX_KEPT_BYTES: Final = 500_000_000
"""The routable files of all forms that are kept until their form ends, because `routing` may come after them."""
MAX_DOCUMENTS: Final = 10_000
MAX_PAGES: Final = 1_000_000
MAX_COUNTS_PER_TENANT: Final = MAX_CHILDREN
"""Documents counted at once. More would only block pool threads while they wait for a parser process."""
WAIT_S: Final = 5.0
"""How long a document waits for a permit."""
COUNT_TIMEOUT_S: Final = 6.0
"""After this long a document's page count is estimated instead."""
FORM_TIMEOUT_S: Final = 9.0
"""Total waiting and counting time per form, so that a response takes less than ten seconds."""
SHEETS_TIMEOUT_S: Final = 20.0
"""The time that a form has besides, for reading its spreadsheets. After that, a long sheet keeps its full price."""
UNPRICEABLE: Final = frozenset({"not_priced", "file_empty", "lfs_pointer"})
"""Reasons that affect only one file of a form. The other files are still counted."""

_ORDINARY_KINDS: Final = {NON_DOCUMENT: "text", LONG_SHEET: "office"}
"""What a declared kind is priced as if its rule does not apply to the request."""
_INVALID_DOCUMENT: Final = (
    "Each item of documents must be an object with pages and, optionally, the other fields of a quoted file."
)

Pages = Annotated[int, Field(ge=1, le=MAX_PAGES, strict=True)]


class CountedDocument(BaseModel):
    """A document whose page count the caller provides."""

    model_config = ConfigDict(extra="forbid", defer_build=True)

    pages: Pages
    filename: str | None = None
    pages_guessed: StrictBool = False
    kind: str = "unknown"
    estimated_pages: Pages | None = Field(
        default=None, description="If the count is an estimate: `pages` without the headroom."
    )
    sheets: int = Field(
        default=0, ge=0, le=MAX_PAGES, strict=True, description="The number of sheets, for a spreadsheet."
    )
    local_pages: int | None = Field(
        default=None, ge=0, le=MAX_PAGES, strict=True, description="The pages that `routing=auto` parses locally."
    )
    reused_pages: int = Field(
        default=0, ge=0, le=MAX_PAGES, strict=True, description="The pages that an earlier quote found paid for."
    )


CountedPages: Final[type[BaseModel]] = create_model(
    "CountedPages",
    __doc__="The page count of one document, and the parse options to price.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    pages=(Pages, ...),
    **json_fields(),
)
CountedDocuments: Final[type[BaseModel]] = create_model(
    "CountedDocuments",
    __doc__="The page counts of several documents, and the parse options to price.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    documents=(Annotated[list[CountedDocument], Field(min_length=1, max_length=MAX_DOCUMENTS)], ...),
    **json_fields(),
)
CountedBody: Final = TypeAliasType("CountedBody", CountedPages | CountedDocuments)
"""Unnamed, generators would call it `QuoteRequest`, as typescript-fetch also calls the operation's arguments."""
FormFiles: Final[type[BaseModel]] = create_model(
    "FormFiles",
    __doc__="Files whose pages Parsegate counts, and the parse options to price. The files are not stored.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    # Not a list, because a generated Go client with a list of files does not compile.
    file=(FILE, Field(description=f"Repeat it for up to {MAX_FILES} files.")),
    **form_fields(),
)


@dataclass(frozen=True)
class Counted:
    """A document's name and page count.

    Args:
        copy: its content, if routing may apply to it and it was kept.
        local_pages: how many pages routing would parse locally, if that is known.
        routing_note: why it is not.
        easy: which pages those are, if the document was classified.
        sha256: of its content, if that was uploaded.
        upload_name: the name under which the provider would get it, if it was uploaded.
        reused_pages: how many pages its job would copy from other jobs.
        copied_pages: their true number, if the file was uploaded. `reused_pages` is a part of the estimate.
        reused_ranges: which pages `reused_pages` counts, if the file was uploaded and others must be paid for.
        size_refusal: says that the file is too large for the local parser, if it was uploaded and is.
        is_non_document, has_long_sheet: by its content, or by the kind that an earlier quote gave it.
        has_private_key, has_unknown_type: why it is a non-document, if it was uploaded.
    """

    filename: str
    pages: PageCount
    copy: IO[bytes] | None = None
    local_pages: int | None = None
    routing_note: str | None = None
    easy: PageSet = EMPTY
    sha256: str | None = None
    reused_pages: int = 0
    upload_name: str = ""
    copied_pages: int = 0
    reused_ranges: PageSet = EMPTY
    size_refusal: str | None = None
    is_non_document: bool = False
    has_private_key: bool = False
    has_unknown_type: bool = False
    has_long_sheet: bool = False

    @property
    def has_local_kind(self) -> bool:
        return self.pages.kind in LOCAL_KINDS

    def in_mode_of(self, submission: Submission) -> Counted:
        """The document as this submission is priced for it."""
        terms = RequestTerms(own_mode(submission), submission.documents_only, submission.options)
        return replace(self, pages=count_for_request(self, terms))


@dataclass(frozen=True)
class Unpriced:
    """A document that cannot be priced, and why."""

    filename: str
    error: RequestRejected


@dataclass
class CountedForm:
    """A form's text fields and counted documents.

    Args:
        remaining_s, remaining_sheets_s: the time that it has left for counting, and for reading spreadsheets.
    """

    tenant: str
    fields: Fields = field(default_factory=dict)
    documents: list[Counted | Unpriced] = field(default_factory=list)
    remaining_s: float = FORM_TIMEOUT_S
    remaining_sheets_s: float = SHEETS_TIMEOUT_S


class PageCounter:
    """Counts the pages of uploaded files.

    A document waits for a permit before it takes a thread, so slow documents cannot exhaust the pool. One token may use
    all permits of its tenant, because it often represents a whole service.
    """

    def __init__(
        self,
        pool: ThreadPoolExecutor,
        max_bytes: int,
        parsers: ParserPool,
        *,
        wait_s: float = WAIT_S,
        form_s: float = FORM_TIMEOUT_S,
    ) -> None:
        self._pool, self._spool, self._parsers = pool, Spool(pool, max_bytes), parsers
        self._wait_s, self._form_s = wait_s, form_s
        self._kept_sizes: list[int] = []
        busy = Problem(
            503,
            "counting_busy",
            "Too many documents are being counted. Try again later, or send page counts instead of files.",
        )
        self._counts = Bulkhead(MAX_COUNTS_PER_TENANT + 1, MAX_COUNTS_PER_TENANT, busy=busy)
        busy = Problem(
            503,
            "too_many_quotes",
            "Too many quotes are in progress. Try again later, or send page counts instead of files.",
        )
        self._forms = Bulkhead.per_caller(MAX_CONCURRENT, MAX_PER_TOKEN, busy=busy)

    async def count(self, req: falcon.asgi.Request, keep: AsyncExitStack | None = None) -> CountedForm:
        """Read the request's form and count the pages of each file. Routable ones stay open until `keep` closes.

        Raises:
            Problem: 400 malformed form, 503 too busy, 401 token no longer valid.
            RequestRejected: no file, too many, an empty or oversized one, an unknown field, or a timeout.
            StoreUnavailable: a file cannot be spooled.
            Waiting: the process is stopping.
        """
        bearer = bearer_of(req)
        counts = CountedForm(bearer.tenant, remaining_s=self._form_s)

        async def count_file(content: AsyncIterable[bytes], filename: str | None, charset: str | None) -> None:
            if len(counts.documents) == MAX_FILES:
                raise RequestRejected(f"The form has more than {MAX_FILES} files. Send fewer files per request.")
            name = filename or safe_filename("")
            counts.documents.append(await self._count_part(content, name, bearer.token_id, counts, keep))

        async with self._forms.permit(bearer.tenant, bearer.token_id):
            counts.fields = await read_form(req, count_file, FIELDS, MAX_FILES + len(FIELDS))
        if not counts.documents:
            raise file_missing()
        await recheck_token(req)
        return counts

    async def count_stored(self, store: Store, path: str, filename: str, tenant: str) -> Counted:
        """Count the pages of a document in the store.

        Raises:
            Problem: 503, too busy.
            NotFound, StoreUnavailable: the document cannot be read.
        """
        counts = CountedForm(tenant, remaining_s=self._form_s)
        async with self._permit(counts) as limit_s:
            return await run_in(self._pool, self._count_in, store, path, filename, limit_s, counts)

    async def detect_extension(self, store: Store, path: str, tenant: str, wait_s: float) -> str | None:
        """Return the extension that a stored document's content calls for. Raises as `count_stored` does."""

        def detect() -> str | None:
            with store.open(path) as content:
                return self._parsers.detect_extension(content)

        async with self._counts.permit(tenant, wait_s=wait_s):
            return await run_in(self._pool, detect)

    def _count_in(self, store: Store, path: str, filename: str, limit_s: float, counts: CountedForm) -> Counted:
        with store.open(path) as content:
            return self._count_content(content, filename, limit_s, counts)

    def _count_content(self, content: BinaryIO, filename: str, limit_s: float, counts: CountedForm) -> Counted:
        pages = self._parsers.count(content, filename, limit_s=limit_s)
        name = upload_name(filename, lambda: self._parsers.detect_extension(content))
        file = ExaminedFile(self._parsers, content, filename)
        is_non_document = file.is_non_document
        return Counted(
            filename,
            pages,
            upload_name=name,
            size_refusal=size_refusal(content, filename),
            is_non_document=is_non_document,
            has_private_key=is_non_document and file.has_private_key,
            has_unknown_type=is_non_document and file.has_unknown_type,
            has_long_sheet=has_sheets(pages) and self._has_long_sheet(content, filename, counts),
        )

    def _has_long_sheet(self, content: BinaryIO, filename: str, counts: CountedForm) -> bool:
        """Read a spreadsheet, if the form has time left for that. It takes none from the time for counting."""
        if counts.remaining_sheets_s <= 0:
            return False
        started = time.monotonic()
        has_long_sheet = self._parsers.has_long_sheet(content, filename, limit_s=counts.remaining_sheets_s)
        elapsed_s = time.monotonic() - started
        counts.remaining_sheets_s -= elapsed_s
        counts.remaining_s += elapsed_s
        return has_long_sheet

    async def _count_part(
        self,
        content: AsyncIterable[bytes],
        filename: str,
        token_id: UUID,
        counts: CountedForm,
        keep: AsyncExitStack | None,
    ) -> Counted | Unpriced:
        if counts.remaining_s <= 0:
            detail = f"Counting the pages took more than {self._form_s:.0f} s. Send fewer files, or send page counts."
            raise RequestRejected(detail, reason="counting_takes_too_long")
        try:
            async with AsyncExitStack() as spooled:
                copy = await spooled.enter_async_context(self._spool.write(content, filename, token_id))
                size = copy.tell()
                async with self._permit(counts) as limit_s:
                    counted = await run_in(self._pool, self._count_copy, copy, filename, limit_s, counts)
                sha256 = await run_in(self._pool, _hash_of, copy)
                may_be_routed = as_ordinary_text(counted.pages).kind in ROUTED_KINDS
                if keep is None or not may_be_routed or not self._can_keep(size):
                    return replace(counted, sha256=sha256)
                self._kept_sizes.append(size)
                keep.callback(self._kept_sizes.remove, size)
                keep.push_async_exit(spooled.pop_all())
                return replace(counted, copy=copy, sha256=sha256)
        except RequestRejected as error:
            if error.reason not in UNPRICEABLE:
                raise
            return Unpriced(filename, error)
        except OSError as error:
            raise StoreUnavailable(f"cannot read a file to count its pages: {error.strerror or error}") from error

    def _can_keep(self, size: int) -> bool:
        return len(self._kept_sizes) < MAX_KEPT_FILES and sum(self._kept_sizes) + size <= MAX_KEPT_BYTES

    @asynccontextmanager
    async def _permit(self, counts: CountedForm) -> AsyncIterator[float]:
        """Acquire a permit and yield the time limit in seconds. The time spent is deducted from the form's."""
        started = time.monotonic()
        async with self._counts.permit(counts.tenant, wait_s=min(self._wait_s, counts.remaining_s)):
            try:
                yield min(counts.remaining_s - (time.monotonic() - started), COUNT_TIMEOUT_S)
            finally:
                counts.remaining_s -= time.monotonic() - started

    def _count_copy(self, copy: IO[bytes], filename: str, limit_s: float, counts: CountedForm) -> Counted:
        copy.flush()
        return self._count_content(copy, filename, limit_s, counts)  # type: ignore[arg-type]


def _hash_of(file: IO[bytes]) -> str:
    file.seek(0)
    return hashlib.file_digest(file, "sha256").hexdigest()  # type: ignore[call-overload, no-any-return]


def declared_counts(body: Mapping[str, object]) -> Sequence[Counted]:
    """Read page counts from ``{"pages": 3}`` or ``{"documents": [{"pages": 3}, ...]}``, or raise `RequestRejected`."""
    if ("pages" in body) == ("documents" in body):
        raise RequestRejected(
            'Send either "pages", as in {"pages": 3}, or "documents", or multipart/form-data with files.'
        )
    documents = [{"pages": body["pages"], "filename": body.get("filename")}] if "pages" in body else body["documents"]
    if not isinstance(documents, list) or not 0 < len(documents) <= MAX_DOCUMENTS:
        raise RequestRejected(f"documents must be a list of 1 to {MAX_DOCUMENTS} objects.")
    return [_declared_count(document) for document in documents]


def _declared_count(document: object) -> Counted:
    # Checked first, because Pydantic would build an error for every unknown field.
    if not isinstance(document, dict) or not document.keys() <= CountedDocument.model_fields.keys():
        raise RequestRejected(_INVALID_DOCUMENT)
    try:
        declared = CountedDocument.model_validate(document)
    except ValidationError as error:
        raise RequestRejected(_describe_error(error.errors()[0])) from None
    estimated = (
        min(declared.estimated_pages or declared.pages, declared.pages) if declared.pages_guessed else declared.pages
    )
    pages = PageCount(
        estimated,
        declared.pages_guessed,
        _ORDINARY_KINDS.get(declared.kind, declared.kind[:20]),
        declared.pages - estimated,
        min(declared.sheets, estimated),
    )
    filename = safe_filename(declared.filename or "document")
    return Counted(
        filename,
        pages,
        local_pages=declared.local_pages,
        reused_pages=declared.reused_pages,
        is_non_document=declared.kind == NON_DOCUMENT,
        has_long_sheet=declared.kind == LONG_SHEET,
    )


def _describe_error(error: ErrorDetails) -> str:
    if error["type"] == "missing":
        return _INVALID_DOCUMENT
    if (name := error["loc"][0]) in {"pages", "estimated_pages", "sheets", "local_pages", "reused_pages"}:
        return f"{name} must be a whole number from {int(name in {'pages', 'estimated_pages'})} to {MAX_PAGES:,}."
    return "pages_guessed must be true or false, and filename and kind must be strings."
