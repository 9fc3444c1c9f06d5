"""The stored form of a result: JSON, page by page."""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance

SLICE_CHARACTERS: Final = 1024 * 1024
"""A text file is one page. Encoding it at once would take several times its size, and stall the other threads."""


def encode_pages(parsed: ParsedDocument, provenance: Provenance, truncated: bool) -> bytes:
    return b"".join(page_chunks(parsed, provenance, truncated))


def page_chunks(
    parsed: ParsedDocument, provenance: Provenance, truncated: bool, reasons: Mapping[int, str] | None = None
) -> Iterator[bytes]:
    """`encode_pages`, one page at a time. A partial result also keeps the `reasons` of the pages that are to come."""
    pending = f'"reasons":{json.dumps(reasons, sort_keys=True)},' if reasons else ""
    yield f'{{"provenance":"{provenance.value}","truncated":{json.dumps(truncated)},{pending}"pages":['.encode()
    for index, page in enumerate(parsed.pages):
        fields = page_fields(page)
        if index:
            yield b","
        if len(page.markdown) + len(page.text) <= SLICE_CHARACTERS:
            yield _encode(fields)
        else:
            yield from _encode_in_slices(fields)
    yield b"]}"


def markdown_chunks(parsed: ParsedDocument, *, is_paged: bool) -> Iterator[bytes]:
    """A result's Markdown in UTF-8. A result that came in one piece stays as it came: its sender knows its hash."""
    pieces = parsed.markdown_pieces() if is_paged else [parsed.pages[0].markdown or parsed.pages[0].text]
    return (part.encode() for piece in pieces for part in slices(piece))


def slices(text: str) -> Iterator[str]:
    """A text in pieces of at most `SLICE_CHARACTERS`."""
    return (text[start : start + SLICE_CHARACTERS] for start in range(0, len(text), SLICE_CHARACTERS))


def _encode(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()


def _encode_in_slices(fields: Mapping[str, object]) -> Iterator[bytes]:
    for position, (name, value) in enumerate(fields.items()):
        yield b"%b%b:" % (b"," if position else b"{", _encode(name))
        if isinstance(value, str):
            yield b'"'
            yield from (_encode(piece)[1:-1] for piece in slices(value))
            yield b'"'
        else:
            yield _encode(value)
    yield b"}"


def page_fields(page: ParsedPage) -> dict[str, Any]:
    """A page as it is stored."""
    warnings = None if page.warnings is None else list(page.warnings)
    optional = {"provenance": page.provenance, "reason": page.reason, "warnings": warnings}
    margins = {"header": page.header, "footer": page.footer}
    return {
        "page_number": page.page_number,
        "markdown": page.markdown,
        "text": page.text,
        "success": page.success,
        "error": page.error,
        **{name: value for name, value in optional.items() if value is not None},
        **{name: value for name, value in margins.items() if value},
    }


def decode_pages(stored: bytes) -> ParsedDocument:
    """Decode a stored result. Raises `ValueError` if it is invalid."""
    return pages_of(json.loads(stored))


def pages_of(stored: dict[str, Any]) -> ParsedDocument:
    """`decode_pages` for JSON that is already parsed."""
    try:
        return ParsedDocument(
            tuple(
                ParsedPage(
                    page["page_number"],
                    page["markdown"],
                    page["text"],
                    page["success"],
                    page["error"],
                    provenance=Provenance(page["provenance"]) if "provenance" in page else None,
                    reason=page.get("reason"),
                    header=page.get("header", ""),
                    footer=page.get("footer", ""),
                    warnings=page.get("warnings"),
                )
                for page in stored["pages"]
            )
        )
    except (KeyError, TypeError) as error:
        raise ValueError(f"invalid stored result: {type(error).__name__} {error}") from None
