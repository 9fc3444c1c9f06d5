"""Writes the lists around a mail's body: its headers, and the names of its attachments."""

import re
from collections.abc import Sequence
from typing import Final

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.writing import markdown_writer

_ADDRESS: Final = re.compile(r"<[\w.+=-]++@[a-z0-9]++(?:(?:\.|-++)[a-z0-9]++)*+>", re.A | re.I)
"""Markdown shows this as a link, and takes none of its signs for markup."""


def list_fields(fields: Sequence[tuple[str, str]]) -> ParsedPage:
    """Return a line for each name and value. Empty values are left out."""
    filled = [(name, value) for name, value in fields if value]
    markdown = "\n".join(f"- **{name}:** {_escape(value)}" for name, value in filled)
    return ParsedPage(1, markdown, "\n".join(f"{name}: {value}" for name, value in filled))


def list_attachments(names: Sequence[str]) -> ParsedPage:
    """Return a line for each attachment that was not read, and note a caveat if there are any."""
    if names:
        note_caveat(
            Caveat.UNREAD_ATTACHMENT,
            "Attachments were not read. The result names each one. Save them as files to parse them.",
        )
    return list_fields([("Attachment (not read)", name) for name in names])


def _escape(value: str) -> str:
    return markdown_writer.inline(_ADDRESS.sub(lambda address: markdown_writer.verbatim(address[0]), value))
