"""Paid results of text that states no encoding. The provider takes none, so it had to guess."""

from collections.abc import Mapping
from typing import Any, Final

from domain.job.rows import JobRow
from domain.wire.charsets import codec_name

PROVIDER_ENCODING_WARNING: Final = (
    "The text's encoding is uncertain, and LlamaParse chose it. If you stated an encoding, it was not used. "
    "If letters or signs are wrong, save the file as UTF-8, or submit it as a new document with its encoding and "
    "--routing auto, which is “Hard pages only” in the dashboard."
)


def has_encoding_of_provider(job: JobRow) -> bool:
    """True if a job has bought or reused pages of such a text."""
    return job.paid_pages > 0 and _states_no_encoding(job.page_count)


def knows_encoding_better(page_count: Mapping[str, Any] | None, *, encoding: str | None, charset: str | None) -> bool:
    """True if a request names the encoding of such a text, so that routing reads it better than the provider did.

    Args:
        charset: from `Content-Type`. Many clients send UTF-8 there for any text, which this one is not.
    """
    is_named = encoding is not None or codec_name(charset) not in {None, "utf-8"}
    return is_named and _states_no_encoding(page_count)


def _states_no_encoding(page_count: Mapping[str, Any] | None) -> bool:
    return bool(page_count and page_count.get("has_unstated_encoding"))
