"""Build the OpenAPI document from the route table."""

import inspect
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from importlib.metadata import metadata
from typing import Annotated, Any, Final
from uuid import UUID

from pydantic import Field

from gateway.http.middleware import is_dashboard
from gateway.http.problems import MEDIA_TYPE, LlamaCloudProblem, OcrProblem, ProblemDetails, is_llamacloud, is_ocr
from gateway.http.urls import path_prefix
from gateway.openapi.description import JSON, Operation, Parameter, ResponseSpec
from gateway.openapi.schemas import REQUEST_MODE, RESPONSE_MODE, Schemas
from gateway.resource import Resource
from models.admin.tokens import TokenScope

Json = dict[str, Any]

VERSION: Final = "3.1.0"
METHODS: Final = ("get", "put", "post", "delete", "patch")
COMMON_ERRORS: Final = (500, 503)
AUTH_ERRORS: Final = (401, 403, 429)
BODY_ERRORS: Final = (400, 413)
PROBLEMS: Final[Mapping[str, Mapping[str, Any]]] = {
    "Problem": {MEDIA_TYPE: ProblemDetails},
    "LlamaCloudProblem": {JSON: LlamaCloudProblem},
    "OcrProblem": {JSON: OcrProblem},
}
_TEMPLATE_FIELD: Final = re.compile(r"{(\w+)(?::(\w+)(?:\(min=(\d+),max=(\d+)\))?)?}")
_HEADERS: Final[Mapping[int, Mapping[str, str]]] = {
    401: {"WWW-Authenticate": "The authentication scheme to use."},
    429: {"Retry-After": "Seconds to wait before retrying."},
}
_CORRELATION_ID: Final[Json] = {
    "description": "The request id. It appears in every log line about the request.",
    "required": True,
    "schema": {"type": "string", "format": "uuid"},
}


@dataclass(frozen=True)
class RouteOperation:
    """An operation together with its route."""

    template: str
    method: str
    resource: Resource
    operation: Operation

    @property
    def path(self) -> str:
        """The route template in OpenAPI syntax."""
        return _TEMPLATE_FIELD.sub(r"{\1}", self.template)

    @property
    def scope(self) -> TokenScope | None:
        """The required token scope; None for a public operation."""
        scopes = self.resource.scopes
        return None if scopes is None else scopes.get(self.method.upper(), TokenScope.ADMIN)

    @property
    def error_statuses(self) -> set[int]:
        always = {
            *COMMON_ERRORS,
            *(AUTH_ERRORS if self.scope is not None else ()),
            *(BODY_ERRORS if self.operation.body else ()),
        }
        return (always | {*self.operation.errors}) - set(self.operation.responses)

    @property
    def problem_type(self) -> str:
        """The error format: a key of `PROBLEMS`."""
        if is_ocr(self.path):
            return "OcrProblem"
        return "LlamaCloudProblem" if is_llamacloud(self.path) else "Problem"


def is_page(template: str) -> bool:
    """Whether a route is meant for a browser, and so is left out of the document."""
    return is_dashboard(template) or template in ("/", "/docs")


def iter_operations(table: Mapping[str, Resource]) -> Iterator[RouteOperation]:
    """Yield every operation except the pages'. Raise `KeyError` if a responder has no `operation`."""
    for template, resource in table.items():
        for method in METHODS:
            if not is_page(template) and hasattr(resource, f"on_{method}"):
                yield RouteOperation(template, method, resource, resource.operations[method.upper()])


def document(table: Mapping[str, Resource]) -> Json:
    """Build the OpenAPI document for a route table."""
    package, schemas, names = metadata("parsegate"), Schemas(), set[str]()
    paths: dict[str, Json] = {}
    for route in iter_operations(table):
        name = route.operation.name
        if name in names:
            # One resource serves two routes, so add the path parameters to the second one's id.
            parts = [part.title().replace("_", "") for part, *_ in _TEMPLATE_FIELD.findall(route.template)]
            name = "By".join((name, *parts))
        names.add(name)
        paths.setdefault(route.path, {})[route.method] = _operation(route, name, schemas)
    return {
        "openapi": VERSION,
        "info": {
            "title": "Parsegate",
            "version": package["Version"],
            "summary": package["Summary"],
            "license": {"name": package["License-Expression"], "identifier": package["License-Expression"]},
        },
        "servers": [{"url": path_prefix() or "/"}],
        "paths": {path: paths[path] for path in sorted(paths, key=lambda path: (not path.startswith("/v1/"), path))},
        "components": {
            "headers": {"Correlation-Id": _CORRELATION_ID},
            "responses": _problems(table, schemas),
            "schemas": schemas.fill(),
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "An API token. Create one with `parsegate token create`.",
                }
            },
        },
    }


def _operation(route: RouteOperation, name: str, schemas: Schemas) -> Json:
    summary, _, rest = _docstring(route).partition("\n\n")
    auth_note = (
        f"Requires a token with the `{route.scope}` scope." if route.scope is not None else "No token is required."
    )
    spec: Json = {
        "operationId": name,
        "tags": [_tag(route.path)],
        "summary": " ".join(summary.split()),
        "description": "\n\n".join([*filter(None, [rest]), auth_note]),
        "security": [] if route.scope is None else [{"token": []}],
        "responses": _responses(route, schemas),
    }
    if route.resource.is_open_locally:
        spec["security"].append({})  # An empty requirement makes the token optional.
    if route.scope is not None:
        spec["x-required-scope"] = route.scope.value
    parameters = [
        *_path_parameters(route, schemas),
        *(_parameter(parameter, schemas) for parameter in _non_path_parameters(route.operation)),
    ]
    if parameters:
        spec["parameters"] = parameters
    if route.operation.body:
        content = _content(route.operation.body, schemas, REQUEST_MODE)
        spec["requestBody"] = {"required": route.operation.is_body_required, "content": content}
    return spec


def _docstring(route: RouteOperation) -> str:
    """Return the responder's docstring without its `Raises` section."""
    responder = getattr(route.resource, f"on_{route.method}")
    return (inspect.getdoc(responder) or "").split("\n\nRaises:", 1)[0]


def _tag(path: str) -> str:
    parts = path.strip("/").split("/")
    if is_llamacloud(path) or parts[0] == "downloads":
        return "llamacloud"
    if is_ocr(path):
        return "ocr"
    return "webhooks" if "llamaparse" in parts else parts[1] if parts[0] == "v1" else "operation"


def _path_parameters(route: RouteOperation, schemas: Schemas) -> Iterator[Json]:
    declared = {parameter.name: parameter for parameter in route.operation.parameters if parameter.location == "path"}
    for name, converter, minimum, maximum in _TEMPLATE_FIELD.findall(route.template):
        default_type: Any = str
        if converter == "uuid":
            default_type = UUID
        elif converter == "int":
            default_type = Annotated[int, Field(ge=int(minimum), le=int(maximum))]
        yield _parameter(declared.get(name, Parameter(name, default_type, "", "path")), schemas)


def _non_path_parameters(operation: Operation) -> Iterator[Parameter]:
    return (parameter for parameter in operation.parameters if parameter.location != "path")


def _parameter(parameter: Parameter, schemas: Schemas) -> Json:
    spec: Json = {"name": parameter.name, "in": parameter.location, "schema": schemas.add(parameter.type, REQUEST_MODE)}
    if parameter.description:
        spec["description"] = parameter.description
    if parameter.required or parameter.location == "path":
        spec["required"] = True
    return spec


def _responses(route: RouteOperation, schemas: Schemas) -> Json:
    responses = {status: _response(status, response, schemas) for status, response in route.operation.responses.items()}
    responses |= {
        status: {"$ref": f"#/components/responses/{route.problem_type}{status}"} for status in route.error_statuses
    }
    return {str(status): responses[status] for status in sorted(responses)}


def _problems(table: Mapping[str, Resource], schemas: Schemas) -> Json:
    """Build the shared error responses."""
    kinds = sorted(
        {(route.problem_type, status) for route in iter_operations(table) for status in route.error_statuses}
    )
    return {
        f"{kind}{status}": _response(status, ResponseSpec(PROBLEMS[kind], _HEADERS.get(status, {})), schemas)
        for kind, status in kinds
    }


def _response(status: int, response: ResponseSpec, schemas: Schemas) -> Json:
    spec: Json = {
        "description": HTTPStatus(status).phrase,
        "headers": {"Correlation-Id": {"$ref": "#/components/headers/Correlation-Id"}}
        | {
            name: {"description": description, "required": name in response.headers, "schema": {"type": "string"}}
            for name, description in {**response.headers, **response.optional_headers}.items()
        },
    }
    if response.content:
        spec["content"] = _content(response.content, schemas, RESPONSE_MODE)
    return spec


def _content(content: Mapping[str, Any], schemas: Schemas, mode: Any) -> Json:
    return {media: {} if kind is None else {"schema": schemas.add(kind, mode)} for media, kind in content.items()}
