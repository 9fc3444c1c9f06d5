"""The shared query parameters and the create requests of the LlamaCloud-compatible API."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final
from uuid import UUID

from pydantic import Field, TypeAdapter, ValidationError

from domain.errors import RequestRejected
from domain.job.options import check_options
from domain.job.page_ranges import billable_pages
from gateway.http.parameters import IntParameter, Rejection, TextParameter
from gateway.http.problems import Problem
from gateway.llamacloud.views import MAX_METADATA_ENTRIES, parse_id

DEFAULT_PAGE_SIZE: Final = 50
MAX_PAGE_SIZE: Final = 1000
INVALID: Final = Rejection(422, "bad_parameter")
"""LlamaCloud answers an invalid parameter with 422."""
MAX_DIGITS: Final = 9
PAGE_SIZE: Final = IntParameter(
    "page_size",
    f"Maximum number of items per page. Default: {DEFAULT_PAGE_SIZE}.",
    default=DEFAULT_PAGE_SIZE,
    maximum=MAX_PAGE_SIZE,
    max_digits=MAX_DIGITS,
    rejection=INVALID,
)
PAGE_TOKEN: Final = TextParameter("page_token", "The `next_page_token` of the previous page.", rejection=INVALID)
MAX_KEY_CHARS: Final = 64
MAX_VALUE_CHARS: Final = 512
NON_OPTION_FIELDS: Final = frozenset(
    {"tier", "file_id", "source_url", "user_metadata", "client_name", "webhook_configurations"}
)
"""Fields of a create request that are not parse options. `client_name` only identifies the client."""
Metadata = Annotated[
    dict[Annotated[str, Field(max_length=MAX_KEY_CHARS)], Annotated[str, Field(max_length=MAX_VALUE_CHARS)]],
    Field(max_length=MAX_METADATA_ENTRIES),
]
_METADATA: Final = TypeAdapter[dict[str, str] | None](Metadata | None)
UNSUPPORTED_FIELDS: Final[Mapping[str, str]] = {
    "configuration_id": "Parsegate cannot price a saved configuration. Send its options instead.",
    "http_proxy": "Parsegate fetches documents itself and does not use the caller's proxy.",
    "webhook_configuration_ids": "Saved webhooks exist only in LlamaCloud. Send webhook_configurations instead.",
}


def parse_create_request(body: object) -> tuple[dict[str, Any], dict[str, str] | None, object]:
    """Split a create request into submission fields, user metadata and unvalidated webhook configurations.

    Raises:
        RequestRejected: a field is missing, malformed or cannot be priced.
    """
    if not isinstance(body, dict):
        raise RequestRejected("The request body must be a JSON object.")
    given = {name: value for name, value in body.items() if value is not None}
    for name, hint in UNSUPPORTED_FIELDS.items():
        if given.get(name):
            raise RequestRejected(f"{name} is not supported. {hint}", reason="not_priced")
        given.pop(name, None)
    for name in ("tier", "version"):
        if not isinstance(given.get(name), str):
            raise RequestRejected(f"{name} is required.")
    if given.get("fast_options") == {}:
        del given["fast_options"]  # It asks for nothing, so the job can reuse the pages of one without it.
    options = {name: value for name, value in given.items() if name not in NON_OPTION_FIELDS}
    ranges = options.get("page_ranges")
    if isinstance(ranges, dict) and isinstance(ranges.get("target_pages"), str):
        try:
            billable_pages(1, {"target_pages": ranges["target_pages"]})
        except RequestRejected as error:
            location = {"loc": ["body", "page_ranges", "target_pages"]}
            raise Problem(422, error.reason, str(error), members=location) from None
    check_options(given["tier"], options)
    metadata = _parse_metadata(given.get("user_metadata"))
    return {"tier": given["tier"], "options": options}, metadata, given.get("webhook_configurations")


def _parse_metadata(metadata: object) -> dict[str, str] | None:
    # Checked first, because pydantic would build an error for every entry.
    if isinstance(metadata, dict) and len(metadata) > MAX_METADATA_ENTRIES:
        raise RequestRejected(f"user_metadata must be an object with at most {MAX_METADATA_ENTRIES} entries.")
    try:
        return _METADATA.validate_python(metadata)
    except ValidationError:
        raise RequestRejected(
            f"user_metadata must be an object that maps keys of at most {MAX_KEY_CHARS} characters "
            f"to strings of at most {MAX_VALUE_CHARS} characters."
        ) from None


def parse_ids(texts: Sequence[str]) -> list[UUID]:
    """Parse the ids of a filter. Malformed ones are dropped, so they match nothing."""
    return [parsed for parsed in map(parse_id, texts) if parsed is not None]
