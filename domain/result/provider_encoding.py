"""The warning about a paid result of text that states no encoding. The provider takes none, so it had to guess."""

from typing import Final

from domain.job.rows import JobRow

PROVIDER_ENCODING_WARNING: Final = (
    "The text's encoding is uncertain, and LlamaParse chose it. If you stated an encoding, it was not used. "
    "If letters or signs are wrong, save the file as UTF-8."
)


def has_encoding_of_provider(job: JobRow) -> bool:
    """True if a job has bought or reused pages of such a text."""
    return job.paid_pages > 0 and bool(job.page_count and job.page_count.get("has_unstated_encoding"))
