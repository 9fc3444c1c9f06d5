"""Joins the parts of a document that has no pages, such as the messages of a mailbox or the chapters of a book."""

from collections.abc import Sequence

from domain.job.documents import ParsedPage


def join_sections(sections: Sequence[ParsedPage]) -> ParsedPage:
    """Return one page with the text and the warnings of all sections."""
    markdown = "\n\n".join(section.markdown for section in sections if section.markdown)
    text = "\n\n".join(section.text for section in sections if section.text)
    warnings = dict.fromkeys(warning for section in sections for warning in section.warnings or ())
    return ParsedPage(1, markdown, text, warnings=tuple(warnings) or None)
