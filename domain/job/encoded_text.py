"""The rule that encoded text is parsed locally and is not uploaded.

Encoded text is mail, MHTML, PostScript or mostly Base64, under a name that the provider does not read. The provider
would get it as ``.txt``, and bill its raw source. MHTML under the name of a Word or Excel file is encoded text too.

Counting finds it, in `parsegate_local.file_types.encoded_text`, and gives it the kind `ENCODED_TEXT`.
`domain.job.local_kinds` has it parsed locally.
"""

from dataclasses import replace
from typing import Final

from domain.job.documents import ENCODED_TEXT, PageCount
from domain.job.rows import JobRow

WHY_NOT_UPLOADED: Final = "LlamaParse does not read e-mail, MHTML, PostScript or Base64"
ENCODED_TEXT_WARNING: Final = (
    "The file is parsed locally and is not uploaded, "
    "because LlamaParse does not read e-mail, MHTML, PostScript or Base64."
)
"""Keep the wording, because stored results have it."""
NOT_UPLOADED: Final = f"It was not uploaded, because {WHY_NOT_UPLOADED}."
"""Ends a refusal. It names no way to upload the file, because its raw source can cost a whole budget."""


def as_ordinary_text(count: PageCount) -> PageCount:
    """A count to which the rule does not apply."""
    return replace(count, kind="text") if count.kind == ENCODED_TEXT else count


def is_encoded_text(job: JobRow) -> bool:
    """True if a job was priced by the rule."""
    return job.page_count is not None and job.page_count.get("kind") == ENCODED_TEXT
