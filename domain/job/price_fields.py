"""Refuses fields that would change a request's price, but are in a place where they have no effect."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from domain.errors import RequestRejected
from domain.job.local_only import LOCAL_ONLY_TAG, has_local_only_tag, mentions_local_only_tag
from domain.job.options import ALLOWED_OPTIONS
from domain.job.submission import Submission
from domain.settings import Mode, Routing
from domain.spelling import canonical_name, parse_boolean
from domain.wire.strict_json import parse_json

_SUBMISSION_FIELDS: Final = {
    "tier",
    "options",
    "split",
    "routing",
    "default_routing",
    "mode",
    "configuration",
    "dry_run",
}
_LOCAL_FIELDS: Final = {"keep_local", "inherits_choice", "only_if_local", "upload_local", "documents_only"}
_DOCUMENT_FIELDS: Final = {"file", "file_id", "source", "source_url", "input_url"}
_PAGE_FIELDS: Final = {"pages", "max_pages", "target_pages"}
_READER_FIELDS: Final = {
    "preset",
    "parse_mode",
    "fast_mode",
    "premium_mode",
    "gpt4o_mode",
    "auto_mode",
    "use_vendor_multimodal_model",
    "invalidate_cache",
    "do_not_cache",
}
_TAG_FIELDS: Final = {"tag", "tags"}
PRICE_FIELDS: Final = frozenset(
    _SUBMISSION_FIELDS
    | _LOCAL_FIELDS
    | _DOCUMENT_FIELDS
    | _PAGE_FIELDS
    | _READER_FIELDS
    | ALLOWED_OPTIONS - {"version"}
)
"""The names with which a caller chooses what is parsed and at what rate, in any of the APIs."""

Fields = Sequence[tuple[str, Any]]
"""Names and values. A name may be repeated."""


def price_terms(
    *, tier: str, options: Mapping[str, Any], split: bool, routing: Routing, mode: Mode | None
) -> dict[str, Any]:
    """The value that each price field has for a job, as `refuse_ignored` takes them."""
    terms = {"tier": tier, "options": options, "split": split, "routing": routing, "mode": mode}
    terms["default_routing"] = routing
    return {**options, **(options.get("page_ranges") or {}), **terms}


def submission_terms(submission: Submission) -> dict[str, Any]:
    """`price_terms` of a submission whose options may not have been validated yet."""
    options = submission.options
    if not isinstance(options.get("page_ranges") or {}, dict):
        options = {}
    terms = price_terms(
        tier=submission.tier,
        options=options,
        split=submission.split,
        routing=submission.effective_routing,
        mode=submission.mode,
    )
    terms |= {name: getattr(submission, name) for name in _LOCAL_FIELDS}
    return terms | {"source": submission.source, "source_url": submission.source, "tags": submission.tags}


def field_name(given: str) -> str:
    """The field that a name such as ``Max-Pages`` or ``options[page_ranges]`` refers to."""
    return re.split(r"[.\[]", given.strip().lower().replace("-", "_"), maxsplit=1)[0]


def refuse_ignored(
    fields: Fields, effective: Mapping[str, Any], advice: str, *, names: frozenset[str] = PRICE_FIELDS
) -> None:
    """Check fields that the request will not use. A price field may only be empty, or repeat the effective value.

    The same goes for the tag `local-only`: if it were ignored, the document would be uploaded.

    Args:
        advice: one sentence that says where the field belongs.

    Raises:
        RequestRejected: with the reason `field_ignored`.
    """
    for given, value in fields:
        name = field_name(given)
        if name in names and not _is_harmless(value, effective.get(name)):
            raise RequestRejected(
                f"{given[:80]!r} can change the price, but has no effect where it was sent. {advice}",
                reason="field_ignored",
            )
        if name in _TAG_FIELDS and mentions_local_only_tag(value) and not has_local_only_tag(effective.get("tags", ())):
            raise RequestRejected(
                f"The tag {LOCAL_ONLY_TAG} has no effect where it was sent, so the document would be uploaded. "
                "Submit the document to /v1/documents or as a message, with the tag in its field 'tags'.",
                reason="field_ignored",
            )


def _is_harmless(value: Any, effective: Any) -> bool:
    if value is None or value == "":
        return True
    if isinstance(value, str):
        if isinstance(effective, str):
            return canonical_name(value, [effective]) == effective
        value = _parse_text(value)
    return value is None or value == {} or value == effective or not (value or effective)


def _parse_text(text: str) -> Any:
    """The value that the text of a form or query stands for."""
    with suppress(ValueError):
        return parse_json(text)
    with suppress(ValueError):
        return parse_boolean(text)
    return text
