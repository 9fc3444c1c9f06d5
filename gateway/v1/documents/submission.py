"""Builds and validates a submission from a request's fields, without reading the document."""

from collections.abc import Mapping, Sequence
from types import NoneType
from typing import Annotated, Any, Final, get_args
from uuid import uuid4

import falcon.asgi
from pydantic import BaseModel, ConfigDict, FailFast, Field, ValidationError, WithJsonSchema, create_model
from pydantic.fields import FieldInfo

from domain.config.values import MAX_CALLBACK_BYTES
from domain.errors import RequestRejected
from domain.ids import ID_SCHEMA
from domain.job.options import check_options
from domain.job.price_fields import refuse_ignored, submission_terms
from domain.job.submission import Submission, UrlText
from domain.settings import Mode, Settings
from domain.wire.messages import describe_validation_error, normalize_fields, read_submission
from domain.wire.submit_message import VERSION_FIELDS
from gateway.http.auth import bearer_of
from gateway.http.bodies import check_text, parse_json, parse_json_body
from gateway.http.form_parts import WholeTag, decode_tag_array
from gateway.http.idempotency import derived_id
from gateway.http.loose_fields import query_fields
from gateway.http.middleware import correlation_id
from gateway.http.problems import Problem
from gateway.openapi.description import documented_arguments
from gateway.v1.admin.operations import check_mode
from models.admin.tokens import TokenScope
from models.storage.source_roots import locate
from parsegate.egress.address_guard import AddressGuard

FIELDS: Final = frozenset(Submission.model_fields) - {"source"}
"""The fields of a submission, besides the file or `source_url`."""
_FLAGS: Final = frozenset(name for name, field in Submission.model_fields.items() if field.annotation is bool)
_BOOLEANS: Final = {"true": True, "1": True, "false": False, "0": False, "null": None}
"""Matched without case, because Python's HTTP clients send `True`. PHP's send `1`."""

HTTP_URL_SCHEMA: Final[dict[str, Any]] = {"format": "uri", "pattern": "^[Hh][Tt][Tt][Pp][Ss]?://"}
HttpUrl = Annotated[UrlText, Field(json_schema_extra=HTTP_URL_SCHEMA)]
SourceUrl = Annotated[
    UrlText, Field(json_schema_extra={"format": "uri", "pattern": "^([Hh][Tt][Tt][Pp][Ss]?|[Ss]3)://"})
]
CallbackUrl = Annotated[HttpUrl, Field(max_length=MAX_CALLBACK_BYTES)]
FILE = Annotated[str, Field(json_schema_extra={"contentMediaType": "application/octet-stream"})]
_JsonText = Annotated[str, Field(json_schema_extra={"contentMediaType": "application/json"})]
_IdText = Annotated[str, WithJsonSchema(ID_SCHEMA)]
_Tags = Annotated[str, Field(description="Comma-separated, repeated, or a JSON array of strings.")]


def json_fields() -> dict[str, Any]:
    """Return a JSON submission's fields for `create_model`. Null means omitted."""
    return _fields({"callback_url": CallbackUrl}, is_nullable=True)


def form_fields() -> dict[str, Any]:
    """Return a form submission's fields for `create_model`.

    Each has one type, because generated clients send a union as JSON. The server also takes an empty field as omitted.
    """
    texts = {"document_id": _IdText, "user_id": _IdText, "options": _JsonText, "metadata": _JsonText, "tags": _Tags}
    return _fields({"callback_url": CallbackUrl, **texts}, is_nullable=False)


def _fields(overrides: Mapping[str, Any], *, is_nullable: bool) -> dict[str, Any]:
    fields = {name: Submission.model_fields[name] for name in sorted(FIELDS - set(overrides))}
    kinds = {
        name: Annotated[
            _without_none(field.annotation), *_constraints(field), Field(json_schema_extra=field.json_schema_extra)
        ]
        for name, field in fields.items()
    }
    described = documented_arguments(Submission)
    return {
        name: (kind | None if is_nullable else kind, Field(None, description=described.get(name)))
        for name, kind in sorted({**kinds, **overrides}.items())
    }


def _constraints(field: FieldInfo) -> list[Any]:
    """Return a field's constraints, without `FailFast`, which is not allowed in a union."""
    return [rule for rule in field.metadata if not isinstance(rule, FailFast)]


def _without_none(kind: Any) -> Any:
    choices = [choice for choice in get_args(kind) if choice is not NoneType]
    return choices[0] if NoneType in get_args(kind) else kind


JsonSubmission: Final[type[BaseModel]] = create_model(
    "JsonOrder",
    __doc__="A request to parse the document at a URL.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    source_url=(SourceUrl, ...),
    **json_fields(),
)
FormSubmission: Final[type[BaseModel]] = create_model(
    "FormOrder",
    __doc__="A request to parse an uploaded file.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    file=(FILE, ...),
    **form_fields(),
)


class SubmissionValidator:
    """Builds submissions. The `private_hosts` and `source_roots` settings decide which URLs they may name."""

    def __init__(self, settings: Settings) -> None:
        self._guard, self._settings = AddressGuard(settings.private_hosts), settings

    def validate(self, req: falcon.asgi.Request, fields: Mapping[str, Any]) -> Submission:
        """Build a submission from JSON values. None means omitted.

        Raises:
            RequestRejected: a field is unknown or invalid, or the query has one that would change the price.
            Problem: 403, the token may not use this tenant, user or mode.
        """
        values = normalize_fields(fields)
        unknown = sorted(set(values) - FIELDS - {"source_url"})
        if version_fields := [name for name in VERSION_FIELDS if name in unknown]:
            raise RequestRejected(
                f"The field {version_fields[0]!r} is only for submit messages. Over HTTP, give each version of a file "
                "its own document_id. The parser's version is options.version."
            )
        if unknown:
            raise RequestRejected(f"Unknown field {unknown[0][:80]!r}. Valid fields: {', '.join(sorted(FIELDS))}.")
        values["tenant"] = _tenant(req, values.get("tenant"))
        bearer = bearer_of(req)
        if bearer.user_id is not None:
            values.setdefault("user_id", bearer.given_user_id)
        values.setdefault("correlation_id", correlation_id(req))
        has_chosen_id = "document_id" in values
        values.setdefault("document_id", derived_id(req) or uuid4())
        if "source_url" in values:
            values["source"] = values.pop("source_url")
        try:
            submission = read_submission(values).received_with(self._settings)
        except ValidationError as error:
            raise RequestRejected(describe_validation_error(error)) from None
        if submission.mode not in (None, Mode.LOCAL) and not bearer.has_scope(TokenScope.ADMIN):
            raise Problem(403, "mode_not_allowed", "Asking for the mode real or hybrid requires the admin scope.")
        submission.local_flags.check(submission.mode)
        if bearer.user_id not in (None, submission.user_uuid):
            raise Problem(
                403, "foreign_user", "This token is bound to a user and cannot submit documents for another user."
            )
        self._check_urls(submission)
        check_options(submission.tier, submission.options)
        refuse_ignored(query_fields(req), submission_terms(submission), "Send it in the request body.")
        if submission.mode is not None:
            check_mode(submission.mode, self._settings)
        return submission.as_private(has_private_id=has_chosen_id) if bearer.is_private else submission

    def _check_urls(self, submission: Submission) -> None:
        if submission.source is not None:
            self._check_source(submission.source)
        if submission.callback_url is not None:
            self._guard.check_url(submission.callback_url)

    def _check_source(self, source: str) -> None:
        if not source.lower().startswith("s3://"):
            self._guard.check_url(source)
            return
        try:
            locate(source, self._settings)
        except RequestRejected as error:
            raise RequestRejected(str(error)) from None  # the same problem type as for any other refused URL


def text_size(fields: Mapping[str, Sequence[str]]) -> int:
    """Return the total number of characters in a form's text fields."""
    return sum(len(text) for texts in fields.values() for text in texts)


def form_values(fields: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Convert form fields to JSON values: `tags` is a list, and the other fields that are not text are JSON.

    Empty fields count as omitted, because browsers send them. Raise `RequestRejected` for a repeated or invalid field.
    """
    values: dict[str, Any] = {}
    for name, texts in fields.items():
        if len(texts) > 1 and name != "tags":
            raise RequestRejected(f"Field {name!r} was given {len(texts)} times. Send it once.")
        if any(texts):
            values[name] = _form_value(name, texts)
    return values


def json_submission_fields(body: bytes) -> dict[str, Any]:
    """Parse a JSON submission.

    Raises:
        Problem: 400, the body is not JSON.
        RequestRejected: it is not an object with `source_url`.
    """
    fields = parse_json_body(body)
    if not isinstance(fields, dict):
        raise RequestRejected("The request body must be a JSON object.")
    if fields.get("source_url") is None:
        raise RequestRejected("source_url is required. To upload a file instead, send multipart/form-data.")
    return fields


def _form_value(name: str, texts: Sequence[str]) -> Any:
    try:
        for text in texts:
            check_text(text)
        if name in _FLAGS:
            return _BOOLEANS.get(texts[0].strip().lower(), texts[0])
        if name in {"options", "metadata", "priority"}:
            return parse_json(texts[0])
    except ValueError as error:
        raise RequestRejected(f"Invalid field {name!r}: {error}") from None
    if name == "tags":
        return split_tags([item for text in texts for item in decode_tag_array(text)])
    return texts[0]


def split_tags(texts: Sequence[str]) -> list[str]:
    """Split a form's tags at commas, except those from a JSON array."""
    tags: list[str] = []
    for text in texts:
        tags += [str(text)] if isinstance(text, WholeTag) else text.split(",")
    return [tag.strip() for tag in tags if tag.strip()]


def _tenant(req: falcon.asgi.Request, requested: Any) -> Any:
    bearer = bearer_of(req)
    if requested is not None and requested != bearer.tenant and not bearer.has_scope(TokenScope.ADMIN):
        raise Problem(403, "foreign_tenant", "This token cannot submit documents for another tenant.")
    return bearer.tenant if requested is None else requested
