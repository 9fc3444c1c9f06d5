"""Parse webhooks of the legacy "003" pipeline.

One secret signs the events of all jobs, so only the signed body ties an event to a job.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256
from typing import Any, Final
from uuid import UUID

from domain.errors import RequestRejected
from domain.ids import ID_RULE, UUID_TEXT, CallerId, parse_caller_id
from domain.job.documents import ParsedDocument, ParsedPage
from domain.wire.strict_json import parse_json

MARKDOWN_TYPES: Final = frozenset({"markdown", "md"})
TEXT_TYPES: Final = frozenset({"text", "txt"})
MAX_003_FIELD_CHARS: Final = 500
MAX_PAGES: Final = 10_000


class Status003(StrEnum):
    """The job status in a "003" webhook."""

    PARSED = "parsed"
    FAILED = "failed"
    PROCESSING = "processing"


_STATUS: Final[Mapping[str | None, Status003]] = {
    None: Status003.PARSED,
    "parsed": Status003.PARSED,
    "completed": Status003.PARSED,
    "failed": Status003.FAILED,
    "processing": Status003.PROCESSING,
}


class Malformed003(RequestRejected):
    """A webhook with a valid signature but an invalid body."""

    reason = "malformed_event"


@dataclass(frozen=True)
class Event003:
    """A parsed "003" webhook.

    Args:
        job_id: the job named in the signed body, if any.
        parse_job_id: the parser's own job id.
    """

    status: Status003
    job_id: UUID | None
    document_id: CallerId | None
    parse_job_id: str | None
    result: ParsedDocument | None
    error: str | None


def parse_003(body: bytes) -> Event003:
    """Parse a body that is a JSON object, or a JSON string that contains one.

    Raises:
        Malformed003: the body is invalid, or an artifact does not match its `sha256` and `bytes`.
    """
    try:
        payload = parse_json(body)
        if isinstance(payload, str):
            payload = parse_json(payload)
    except ValueError as error:
        raise Malformed003(f"the body is invalid: {error}") from None
    if not isinstance(payload, dict):
        raise Malformed003("the body must be a JSON object, or a JSON string that contains one")
    raw_status = payload.get("status")
    if not isinstance(raw_status, str | None) or raw_status not in _STATUS:
        raise Malformed003("status must be parsed, completed, failed or processing")
    status = _STATUS[raw_status]
    return Event003(
        status,
        _parse_uuid(payload, "job_id"),
        _parse_document_id(payload.get("document_id")),
        _truncate(payload.get("parse_job_id")),
        _non_empty(_parse_result(payload)) if status is Status003.PARSED else None,
        _parse_error(payload),
    )


def _parse_error(payload: Mapping[str, Any]) -> str | None:
    """Return the text of `error`, or else that of `meta.error`."""
    error = _truncate(payload.get("error"))
    meta = payload.get("meta")
    if error or not isinstance(meta, dict):
        return error
    return _truncate(meta.get("error"))


def _non_empty(result: ParsedDocument | None) -> ParsedDocument | None:
    """Treat a result without text as missing, so that the paid result is fetched from the provider."""
    is_empty = result is None or not any(page.markdown or page.text for page in result.pages)
    return None if is_empty else result


def _truncate(value: object) -> str | None:
    return value[:MAX_003_FIELD_CHARS] if isinstance(value, str) else None


def _parse_uuid(payload: Mapping[str, Any], name: str) -> UUID | None:
    value = payload.get(name)
    if value is None:
        return None
    if not isinstance(value, str) or not UUID_TEXT.fullmatch(value.lower()):
        raise Malformed003(f"{name} must be a UUID")
    return UUID(value)


def _parse_document_id(value: object) -> CallerId | None:
    try:
        return None if value is None else parse_caller_id(value)
    except ValueError:
        raise Malformed003(f"document_id must be {ID_RULE}") from None


def _parse_result(payload: Mapping[str, Any]) -> ParsedDocument | None:
    """Parse any of the known result formats: artifacts, an object, a list of pages, or top-level fields."""
    if payload.get("artifacts") is not None:
        return _parse_artifacts(payload["artifacts"])
    result = payload["result"] if payload.get("result") is not None else payload
    if isinstance(result, list):
        return _parse_pages(result)
    if not isinstance(result, dict):
        raise Malformed003("result must be an object or a list of pages")
    if isinstance(result.get("json"), list) and result["json"]:
        return _parse_pages(result["json"])
    markdown, text = result.get("md"), result.get("txt")
    if markdown is None and text is None:
        return None
    return _single_page_document(markdown, text)


def _parse_artifacts(artifacts: Any) -> ParsedDocument | None:
    if not isinstance(artifacts, list) or not all(isinstance(artifact, dict) for artifact in artifacts):
        raise Malformed003("artifacts must be a list of objects")
    contents: dict[str, str] = {}
    for artifact in artifacts:
        kind, content = artifact.get("type"), artifact.get("content")
        if not isinstance(kind, str) or not isinstance(content, str):
            raise Malformed003("each artifact must have a type and content, both strings")
        raw = content.encode()
        if artifact.get("sha256") != sha256(raw).hexdigest() or not _matches_length(artifact.get("bytes"), raw):
            raise Malformed003(
                "an artifact's content does not match its sha256 or bytes field", reason="digest_mismatch"
            )
        contents.setdefault(kind, content)
    markdown = next((contents[kind] for kind in contents if kind in MARKDOWN_TYPES), None)
    text = next((contents[kind] for kind in contents if kind in TEXT_TYPES), None)
    return None if markdown is None and text is None else _single_page_document(markdown, text)


def _matches_length(length: object, raw: bytes) -> bool:
    return isinstance(length, int) and not isinstance(length, bool) and length == len(raw)


def _parse_pages(pages: list[Any]) -> ParsedDocument:
    if not pages:
        raise Malformed003("the result has no pages")
    if len(pages) > MAX_PAGES:
        raise Malformed003(f"the result has more than {MAX_PAGES:,} pages")
    parsed: list[ParsedPage] = []
    for position, page in enumerate(pages, 1):
        if not isinstance(page, dict):
            raise Malformed003("each page of a result must be an object")
        number = page.get("page", position)
        if not isinstance(number, int) or isinstance(number, bool) or number < 1:
            raise Malformed003("each page number must be a whole number of 1 or more")
        parsed.append(
            ParsedPage(
                number, markdown=_parse_text(page.get("md")), text=_parse_text(page.get("text", page.get("txt")))
            )
        )
    if len({page.page_number for page in parsed}) != len(parsed):
        raise Malformed003("the result has the same page twice")
    return ParsedDocument(tuple(sorted(parsed, key=lambda page: page.page_number)))


def _single_page_document(markdown: Any, text: Any) -> ParsedDocument:
    return ParsedDocument((ParsedPage(1, markdown=_parse_text(markdown), text=_parse_text(text)),))


def _parse_text(value: Any) -> str:
    if value is None:
        return ""
    if not isinstance(value, str):
        raise Malformed003("a result's Markdown and text must be strings")
    return value
