"""How LlamaIndex's reader wants pages written and joined: v1 options that v2 dropped, so Parsegate applies them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from domain.job.documents import ParsedPage
from domain.result.margins import margin_text, with_margins

DEFAULT_SEPARATOR: Final = "\n---\n"
FAILED_PAGE_MODES: Final = ("raw_text", "blank_page", "error_message")

_PAGE_NUMBER: Final = re.compile(r"\{(?:page_number|pageNumber)\}")
"""The reader documents the first spelling, and the provider the second."""
_RULE: Final = re.compile(r"^---$", re.MULTILINE)


@dataclass(frozen=True)
class ReaderFormat:
    """One job's formatting options, named as the reader names them. They never reach the provider or the cache key."""

    page_separator: str = DEFAULT_SEPARATOR
    page_prefix: str = ""
    page_suffix: str = ""
    hide_headers: bool = False
    hide_footers: bool = False
    page_header_prefix: str = ""
    page_header_suffix: str = ""
    page_footer_prefix: str = ""
    page_footer_suffix: str = ""
    replace_failed_page_mode: str | None = None
    replace_failed_page_with_error_message_prefix: str = ""
    replace_failed_page_with_error_message_suffix: str = ""

    def changes(self) -> dict[str, Any]:
        """The fields that differ from their defaults, which is the stored form."""
        defaults = asdict(ReaderFormat())
        return {name: value for name, value in asdict(self).items() if value != defaults[name]}

    def text(self, page: ParsedPage) -> str:
        """A page's plain text."""
        return self._framed(page, page.text if page.success else self._failed(page))

    def markdown(self, page: ParsedPage, header: str | None, footer: str | None) -> str:
        """A page's Markdown, or its text if the provider made no Markdown, with its header and footer.

        Args:
            header, footer: as the provider reports them, which may or may not repeat them in the page's Markdown.
        """
        if not page.success:
            return self._framed(page, self._failed(page))
        body = page.markdown or page.text
        header = margin_text(header)
        footer = margin_text(footer)
        # These are empty where the body has them already.
        added = with_margins(page, {"header": header, "footer": footer})
        if header and (self.hide_headers or self.page_header_prefix or self.page_header_suffix):
            body = re.sub(rf"\A\s*{re.escape(header)}[ \t]*(\n+|\Z)", "", body)
            framed = f"{self.page_header_prefix}{header}{self.page_header_suffix}"
            added = replace(added, header="" if self.hide_headers else framed)
        if footer and (self.hide_footers or self.page_footer_prefix or self.page_footer_suffix):
            if (lines := f"\n{body.rstrip()}").endswith(ending := f"\n{footer}"):
                body = lines.removesuffix(ending)[1:].rstrip()
            framed = f"{self.page_footer_prefix}{footer}{self.page_footer_suffix}"
            added = replace(added, footer="" if self.hide_footers else framed)
        return self._framed(page, "\n\n".join(filter(None, (added.header, body, added.footer))))

    def join(self, pages: Sequence[tuple[int, str]]) -> str:
        """Numbered pages as one text, which the reader splits at the separator to make a document of each page."""
        parts = []
        for index, (number, content) in enumerate(pages):
            if index:
                # An empty separator turns splitting off; the line break keeps words apart.
                parts.append(_numbered(self.page_separator, number) or "\n")
            # A horizontal rule would be taken for a page break. Four dashes mean the same in Markdown.
            parts.append(_RULE.sub("----", content) if self.page_separator == DEFAULT_SEPARATOR else content)
        return "".join(parts)

    def _framed(self, page: ParsedPage, content: str) -> str:
        return _numbered(self.page_prefix, page.page_number) + content + _numbered(self.page_suffix, page.page_number)

    def _failed(self, page: ParsedPage) -> str:
        """The text that stands for a failed page.

        By default it is a notice, because `load_data` returns nothing but text.
        """
        error = page.error or "unknown error"
        prefix = self.replace_failed_page_with_error_message_prefix
        suffix = self.replace_failed_page_with_error_message_suffix
        replacements: Mapping[str | None, str] = {
            "raw_text": page.text,
            "blank_page": "",
            "error_message": f"{prefix}{error}{suffix}",
            None: with_notice(
                page.text,
                f"Page {page.page_number} failed to parse: {error.rstrip('.')}. "
                f'To get it, parse the document again with target_pages="{page.page_number - 1}".',
            ),
        }
        return replacements[self.replace_failed_page_mode]


def with_notice(content: str, notice: str) -> str:
    """`content`, followed by a notice that is recognisable as Parsegate's and not the document's."""
    return f"{content}\n\n[Parsegate: {notice}]" if content else f"[Parsegate: {notice}]"


def _numbered(template: str, page_number: int) -> str:
    return _PAGE_NUMBER.sub(str(page_number), template)
