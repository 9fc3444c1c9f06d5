"""The rules of `routing=auto`: which requests it may apply to, and how a job explains that it did not."""

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Any, Final

from domain.job.documents import PageCount
from domain.job.page_classes import ClassifiedPages, PageReason
from domain.job.page_sets import PageSet

ROUTED_KINDS: Final = frozenset({"pdf", "text", "csv", "html", "office"})
"""The kinds of `PageCount` that are classified. The classifier tells DOCX from DOC, which count as the same kind."""

_COMPATIBLE_OPTIONS: Final = frozenset(
    {
        # These do not change a page's content.
        "disable_cache",
        "processing_control",
        "processing_options.cost_optimizer",
        "version",
        # These are for scans and pictures, which go to the provider.
        "processing_options.ignore.ignore_text_in_image",
        "processing_options.ocr_parameters",
    }
)
"""An allow-list, so that an option which the provider adds later is never ignored for some pages."""
_COMPATIBLE_WITH_PDF: Final = _COMPATIBLE_OPTIONS | frozenset(
    {
        # Only in a PDF do both parsers mean the same by a page's number.
        "page_ranges",
        # These are for other file types.
        "input_options.html",
        "input_options.image",
        "input_options.presentation",
        "input_options.spreadsheet",
        # These are for tables, most of whose pages go to the provider.
        "output_options.markdown.tables.compact_markdown_tables",
        "output_options.markdown.tables.markdown_table_multiline_separator",
        "output_options.markdown.tables.output_tables_as_markdown",
        "output_options.tables_as_spreadsheet",
    }
)
_COMPATIBLE_VALUES: Final[Mapping[str, Any]] = {
    "output_options.images_to_save": ["embedded"],  # LlamaIndex's reader asks for them by default
    "output_options.markdown.tables.output_tables_as_markdown": True,
    "processing_options.forms": "default",
    "processing_options.extract_layout": "default",
    "processing_options.specialized_chart_parsing": "default",
}
_SET_WHEN_FALSE: Final = frozenset({"output_options.markdown.tables.output_tables_as_markdown"})
"""Switching this off asks for tables in HTML. Any other option that is off asks for nothing."""
_READER_PREFIXES: Final = ("hide_", "page_header_", "page_footer_")
"""The reader's options that need the headers and footers which the provider detects."""


class Unrouted(StrEnum):
    """Why a document with `routing=auto` was not classified. It is also the reason on each of its pages."""

    PROVIDER_OPTION = "provider_option"
    NOT_PDF = "not_pdf"
    UNREADABLE = "unreadable"
    DUPLICATE = "duplicate"


_NOTES: Final[Mapping[str, str]] = {
    Unrouted.PROVIDER_OPTION: "only the provider can honour the option {option!r}",
    Unrouted.NOT_PDF: "the document is not a PDF, DOCX, XLSX, PPTX, HTML, CSV, Markdown or text file",
    Unrouted.UNREADABLE: "the local parser cannot read the file",
    Unrouted.DUPLICATE: "the provider has already parsed the whole document, and a copy is free",
    PageReason.PICTURE: "the file has a picture, chart or diagram",
    PageReason.TABLE: "the file has a table with merged cells or with another table in it",
    PageReason.FORMULA: "the file has an equation, or a formula without a stored result",
    PageReason.FORM: "the file has form fields or a digital signature",
    PageReason.GARBLED: "the file's encoding or some of its characters are uncertain",
    PageReason.LAYOUT: "the order of the file's text is uncertain",
    PageReason.COMMENT: "the file has comments or tracked changes",
    PageReason.SCRIPT: "the file has a script or macro",
    PageReason.NUMBER_FORMAT: "the file has a format for numbers or lists that the local parser does not know",
    PageReason.OMITTED_CONTENT: "the local parser would leave out some of the file's text, such as hidden text",
    PageReason.UNKNOWN_CONTENT: "the file has an embedded object or an element that the local parser does not know",
}


def provider_option(
    options: Mapping[str, Any], reader_format: Mapping[str, Any] | None = None, *, kind: str = "pdf"
) -> str | None:
    """The first option that the local parser could not honour in this `kind` of document, or None."""
    return next(iter(provider_options(options, reader_format, kind=kind)), None)


def provider_options(options: Mapping[str, Any], reader_format: Mapping[str, Any] | None, *, kind: str) -> list[str]:
    """All options that the local parser could not honour in this `kind` of document."""
    compatible = _COMPATIBLE_WITH_PDF if kind == "pdf" else _COMPATIBLE_OPTIONS
    of_reader = (name for name in reader_format or () if name.startswith(_READER_PREFIXES))
    return [*_incompatible(options, compatible), *of_reader]


def _incompatible(section: Mapping[str, Any], compatible: frozenset[str], prefix: str = "") -> Iterator[str]:
    for name, value in section.items():
        path = prefix + name
        is_set = value is not None if path in _SET_WHEN_FALSE else bool(value)
        if not is_set or path in compatible or value == _COMPATIBLE_VALUES.get(path):
            continue
        if isinstance(value, Mapping):
            yield from _incompatible(value, compatible, f"{path}.")
        else:
            yield path


def why_unrouted(
    count: PageCount, options: Mapping[str, Any], reader_format: Mapping[str, Any] | None = None
) -> Unrouted | None:
    """Why a document must go to the provider whole; None if it can be classified."""
    if count.kind not in ROUTED_KINDS:
        return Unrouted.NOT_PDF
    if provider_option(options, reader_format, kind=count.kind) is not None:
        return Unrouted.PROVIDER_OPTION
    return Unrouted.UNREADABLE if count.kind == "pdf" and count.guessed else None


def why_not_kept(classified: ClassifiedPages) -> PageReason | None:
    """Why a classified document must go to the provider whole; None if its pages have verdicts."""
    return None if classified.classes else classified.file_reason or PageReason.UNREADABLE


def easy_pages(classified: ClassifiedPages) -> PageSet:
    """The pages that the plan may keep local. A whole file stands for every page that the provider could make of it."""
    return PageSet.selected_by({}) if classified.is_whole_file else PageSet.of(classified.easy)


def routing_note(
    reason: Unrouted | PageReason,
    count: PageCount,
    options: Mapping[str, Any],
    reader_format: Mapping[str, Any] | None = None,
) -> str:
    """The sentence that says why a document goes to the provider whole."""
    option = (provider_option(options, reader_format, kind=count.kind) or "")[:200]
    return f"Routing is off because {_NOTES[reason].format(option=option)}."
