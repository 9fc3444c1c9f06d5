"""Schemathesis hooks (`hooks` in schemathesis.toml): sign valid webhooks, and allow loosely typed parse options."""

import json
from pathlib import Path
from typing import Any, Final

import jsonschema_rs
import requests
import schemathesis
from requests.auth import AuthBase
from schemathesis.core.failures import AcceptedNegativeData

from domain.job.options import ALLOWED_OPTIONS, normalize_options
from domain.wire.signatures import signature_003
from tests.support.gateway_harness import sign

SECRET_003: Final = "the older webhooks' secret"
FORM: Final = "multipart/form-data"
UNDESCRIBED_FORM_VALUES: Final = ("", "null", "0", "1")
"""A form's field may be left empty or null, and a boolean may be a digit. Generated clients need one type for each."""


class Signed(AuthBase):
    """Signs a request's raw body, once there is one."""

    def __init__(self, job_id: str | None) -> None:
        self._job_id = job_id

    def __call__(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        body = request.body or b""
        assert isinstance(body, str | bytes)
        raw = body.encode() if isinstance(body, str) else body
        if "LC-Signature" in request.headers and self._job_id is not None:
            request.headers["LC-Signature"] = sign(self._job_id, raw)
        if "X-Webhook-Signature" in request.headers:
            request.headers["X-Webhook-Signature"] = signature_003(SECRET_003, raw)
        return request


@schemathesis.hook
def before_call(context: Any, case: Any, kwargs: dict[str, Any]) -> None:
    """Sign valid cases only, so that negative cases stay invalid. Give valid requests a document."""
    is_right = case.meta is not None and case.meta.generation.mode.is_positive
    if is_right and case.operation.path.startswith(("/webhook", "/api/v1/webhooks")):
        kwargs["auth"] = Signed((case.path_parameters or {}).get("job_id"))
    if is_right and case.media_type == FORM and (not case.body.get("file") or case.operation.path == "/v1/files"):
        # A minimum length would break generated clients. No schema says that a path is refused as a file's content.
        case.body["file"] = "A text."
    if is_right and case.operation.path == "/v1/ocr":
        case.body |= {"model": None, "document": {"document_url": "data:text/plain;base64,QSBub3RlLg=="}}


@schemathesis.hook
def filter_failure(context: Any, failure: Any, case: Any, response: Any) -> bool:
    """Drop the failure if an accepted body is invalid only because it is loosely typed.

    The description gives each option's proper type. Like the provider, Parsegate also takes a value that converts to
    it, such as `0` for false. Any other invalid request that is accepted still fails the test.
    """
    if not isinstance(failure, AcceptedNegativeData):
        return True
    if case.media_type == FORM:
        return not any(str(value) in UNDESCRIBED_FORM_VALUES for value in case.body.values())
    if case.media_type != "application/json":
        return True
    document = json.loads(Path("openapi.json").read_text())
    content = document["paths"][case.operation.path][case.operation.method.lower()]["requestBody"]["content"]
    schema = {**content["application/json"]["schema"], "components": document["components"]}
    validator = jsonschema_rs.validator_for(schema, validate_formats=True)
    return validator.is_valid(case.body) or not validator.is_valid(with_converted_options(case.body))


def with_converted_options(body: Any) -> Any:
    """Convert the options of a submission, of a batch's documents, or at the top level of a LlamaCloud request."""
    if not isinstance(body, dict):
        return body
    converted = dict(body)
    if isinstance(body.get("options"), dict):
        converted["options"] = converted_options(body["options"])
    if isinstance(body.get("documents"), list):
        converted["documents"] = [with_converted_options(document) for document in body["documents"]]
    return converted | converted_options({name: body[name] for name in ALLOWED_OPTIONS & body.keys()})


def converted_options(options: dict[str, Any]) -> dict[str, Any]:
    converted = normalize_options(options)
    return options if converted is None else {name: without_off_values(value) for name, value in converted.items()}


def without_off_values(value: Any) -> Any:
    """An option whose described values are texts may also be switched off with null or false."""
    if isinstance(value, list):
        return list(map(without_off_values, value))
    if not isinstance(value, dict):
        return value
    return {name: without_off_values(each) for name, each in value.items() if each is not None and each is not False}
