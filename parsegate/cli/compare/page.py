"""Writes the report: one HTML page that loads nothing, and in which all text from documents is escaped."""

import base64
import os
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

from jinja2 import Environment, PackageLoader, StrictUndefined

from domain.errors import DocumentRefused, StoreUnavailable
from domain.money.amounts import format_usd
from parsegate.cli.compare.differences import Kind, Passage, align
from parsegate.cli.compare.provider import ProviderPage
from parsegate.cli.compare.survey import SampledPage
from parsegate.cli.compare.words import Word, read_words
from parsegate.cli.parse.report.progress import count
from parsegate_local.pool import ParserInternalError, ParserPool
from parsegate_local.writing.plain_text import text_as_markdown

CONTEXT_WORDS: Final = 5
TOO_LARGE: Final = "The results are too large to compare. Their Markdown is below."


@dataclass(frozen=True)
class ComparedPage:
    """A sampled page with both results.

    Args:
        image: a JPEG in Base64; empty if the page cannot be drawn.
        problem: why the results were not compared.
    """

    sampled: SampledPage
    provider_markdown: str
    image: str
    problem: str = ""
    passages: Sequence[Passage] = field(default_factory=list)

    @property
    def counts(self) -> list[tuple[Kind, int]]:
        """The number of differences of each kind that occurs."""
        counted = Counter(passage.kind for passage in self.passages)
        return [(kind, counted[kind]) for kind in Kind if counted[kind]]

    @property
    def verdict(self) -> str:
        """One of "skipped", "same", "punctuation" and "different"."""
        if self.problem:
            return "skipped"
        if not self.counts:
            return "same"
        return "punctuation" if self.counts[0][0] is Kind.PUNCTUATION else "different"

    def differences(self) -> Iterator[tuple[Sequence[Word], Passage, Sequence[Word]]]:
        """Yield each difference with the words before and after it."""
        for index, passage in enumerate(self.passages):
            if passage.kind is not None:
                before = self.passages[index - 1].local[-CONTEXT_WORDS:] if index else ()
                after = self.passages[index + 1].local[:CONTEXT_WORDS] if index + 1 < len(self.passages) else ()
                yield before, passage, after


def compare_page(parsers: ParserPool, sampled: SampledPage, provider: ProviderPage) -> ComparedPage:
    """Draw a page and compare its results. Both are rendered in the sandbox, because they are untrusted."""
    image = "" if sampled.is_whole_file else _draw(parsers, sampled)
    local_markdown = sampled.local.markdown or text_as_markdown(sampled.local.text)
    try:
        rendered = parsers.render_markdown([(local_markdown, False), (provider.markdown, sampled.is_sheet)], {})
    except DocumentRefused, ParserInternalError:
        rendered = []
    if not rendered or any(is_shortened for _, is_shortened in rendered):
        return ComparedPage(sampled, provider.markdown, image, provider.problem or TOO_LARGE)
    ours, theirs = (read_words(html) for html, _ in rendered)
    passages = [Passage(ours, ())] if provider.problem else align(ours, theirs)
    return ComparedPage(sampled, provider.markdown, image, provider.problem, passages)


def _draw(parsers: ParserPool, sampled: SampledPage) -> str:
    with suppress(OSError, DocumentRefused, ParserInternalError), open(sampled.file.input.location, "rb") as content:
        return base64.b64encode(parsers.draw_page(content, sampled.number)).decode()
    return ""


def check_writable(path: Path) -> None:
    """Raise `StoreUnavailable` unless the report can be written, so that no page is paid for and then lost."""
    _write_beside(path, b"").unlink()


def write_report(path: Path, values: Mapping[str, Any]) -> None:
    """Replace the report atomically. Raises `StoreUnavailable`."""
    environment = Environment(
        loader=PackageLoader("parsegate.cli.compare", "templates"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters.update(usd=format_usd, counted=count)
    html = environment.get_template("report.html").render(values)
    _write_beside(path, html.encode(errors="replace")).replace(path)


def _write_beside(path: Path, content: bytes) -> Path:
    temporary = path.with_name(f".{uuid4().hex}.tmp")
    try:
        os.makedirs(path.parent, exist_ok=True)
        temporary.write_bytes(content)
    except OSError as error:
        with suppress(OSError):
            temporary.unlink()
        raise StoreUnavailable(f"Cannot write {path}: {error.strerror}.") from None
    return temporary
