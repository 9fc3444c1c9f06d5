"""The adapter's `ProviderResult`: a LlamaParse response as pages, storable parts and linked files."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

import structlog

from domain.errors import InvalidResponse, Misconfigured, ProviderRejected, Transient
from domain.job.documents import ParsedDocument, ParsedPage
from domain.result.artifacts import LINK_FIELD, Artifact, ResumePoint, describe, find_links, has_links
from domain.result.margins import margin_text, with_margins
from llamaparse.downloads import Downloader, media_type
from llamaparse.expansions import ResultRequest
from llamaparse.provider import Download, DownloadFailed, NoPages, ProviderJob
from llamaparse.result_body import FullResult
from llamaparse.schemas import MarkdownPage, ParseResult

_ECHOES_REQUEST: Final = frozenset({"job_metadata", "raw_parameters"})

log = structlog.get_logger(__name__)


@dataclass
class LlamaParseResult:
    """See `llamaparse.provider.ProviderResult`.

    Args:
        expand: the expansions that the provider accepted.
        fetch: requests expansions of the same job again.
    """

    job: ProviderJob
    body: FullResult
    request: ResultRequest
    expand: frozenset[str]
    fetch: Callable[[Sequence[str]], FullResult]
    downloader: Downloader
    _may_renew: bool = True
    _renewals: int = 0
    _expired: dict[str, int] = field(default_factory=dict)
    """For each file whose link has expired, the number of renewals before that link."""

    @property
    def lacking(self) -> Sequence[str]:
        return self.request.lacking(self.expand)

    @property
    def files(self) -> Sequence[Artifact]:
        return self._links.files

    @property
    def parts(self) -> Mapping[str, bytes | memoryview]:
        return {name: self._storable_part(name) for name in self.body.parts}

    @property
    def margins(self) -> Sequence[str]:
        entries = [page.model_extra or {} for page in self.body.markdown_pages or ()]
        return [margin_text(entry.get(name)) for entry in entries for name in ("header", "footer")]

    def document(self) -> ParsedDocument:
        return to_parsed_document(self.body, self.request.tier)

    def download(self, file: Artifact, resume_at: ResumePoint | None = None) -> AbstractContextManager[Download]:
        # Links expire together, and one renewal serves all the downloads that were running.
        if self._expired.get(file.name) == self._renewals and self._may_renew:
            self._renew_links()
        return self._open(file, self._links.urls[file.name], self._renewals, resume_at)

    @contextmanager
    def _open(self, file: Artifact, url: str, renewals: int, resume_at: ResumePoint | None) -> Iterator[Download]:
        size = file.attributes.get("size_bytes")
        expected_bytes = size if isinstance(size, int) else None
        announced_type = media_type(file.attributes.get("content_type"))
        try:
            with self.downloader.open(url, expected_bytes=expected_bytes, resume_at=resume_at) as download:
                yield replace(download, content_type=download.content_type or announced_type)
        except DownloadFailed as error:
            if error.expired:
                self._expired[file.name] = renewals
            raise
        self._may_renew = True

    @cached_property
    def _links(self) -> _Links:
        return _Links(self.body)

    def _renew_links(self) -> None:
        # Not again until a download has succeeded: the links may fail for another reason.
        self._may_renew = False
        self._renewals += 1
        try:
            self._links.urls |= _Links(self.fetch(sorted(filter(has_links, self.expand)))).urls
        except (Transient, Misconfigured, ProviderRejected) as error:
            log.warning("could not renew download links", error=str(error))

    def _storable_part(self, name: str) -> bytes | memoryview:
        if has_links(name):
            return json.dumps(self._links.blanked[name]).encode()
        if name in _ECHOES_REQUEST:
            return json.dumps(_without_private_fields(self.body.decoded(name))).encode()
        return self.body.encoded(name)


class _Links:
    """A response's linked files, their URLs by file name, and the parts that describe them with null for each URL."""

    def __init__(self, body: FullResult) -> None:
        self.files, self.urls = list[Artifact](), dict[str, str]()
        self.blanked: dict[str, Any] = {name: body.decoded(name) for name in sorted(filter(has_links, body.parts))}
        used_names = set[str]()
        for name, part in self.blanked.items():
            for pointer, entry in find_links(part, (name,)):
                if entry.get("exists") is not False:
                    self.files.append(describe(pointer, entry, used_names))
                    self.urls[self.files[-1].name] = entry[LINK_FIELD]
                entry[LINK_FIELD] = None


def _without_private_fields(value: object) -> object:
    """Drop our webhook settings and ids where the provider echoes the request."""
    if not isinstance(value, dict):
        return value
    return {
        key: _without_private_fields(child)
        for key, child in value.items()
        if "webhook" not in key.lower() and key != "user_metadata"
    }


def to_parsed_document(result: ParseResult, tier: str) -> ParsedDocument:
    """Convert the pages.

    Raises `InvalidResponse` if there are none, one appears twice, or text or Markdown is missing.
    """
    markdown_pages, text_pages = result.markdown_pages, result.text_pages
    if text_pages is None or (markdown_pages is None and tier != "fast"):
        raise InvalidResponse("The provider job completed, but part of its result is missing.")
    texts = {page.page_number: page.text for page in text_pages}
    if not texts and not markdown_pages:
        raise NoPages("The provider job completed, but its result has no pages.")
    if markdown_pages is None:
        pages = {number: ParsedPage(number, text=text) for number, text in texts.items()}
    else:
        pages = {page.page_number: _to_parsed_page(page, texts.get(page.page_number, "")) for page in markdown_pages}
    if len(pages) != len(text_pages if markdown_pages is None else markdown_pages):
        raise InvalidResponse("The provider's result contains the same page twice.")
    return ParsedDocument(tuple(pages[number] for number in sorted(pages)))


def _to_parsed_page(page: MarkdownPage, text: str) -> ParsedPage:
    parsed = ParsedPage(
        page.page_number,
        markdown=page.markdown or "",
        text=text if page.success else "",
        success=page.success,
        error=page.error,
    )
    return with_margins(parsed, page.model_extra or {})
