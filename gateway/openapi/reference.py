"""Turns the OpenAPI document into the content of the API reference page."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from markdown_it import MarkdownIt
from markupsafe import Markup

from gateway.openapi.curl import curl_example
from gateway.openapi.description import JSON

Json = dict[str, Any]

GROUPS: Final = {
    "documents": "Documents",
    "batches": "Batches",
    "quote": "Quotes",
    "budget": "Budgets",
    "usage": "Usage",
    "redo": "Re-parsing",
    "drifts": "Discrepancies",
    "llamacloud": "LlamaCloud-compatible API",
}
"""Titles by tag. These groups come first, and the others follow under their tags."""
_LIMITS: Final = {
    "default": "Default",
    "minimum": "Minimum",
    "exclusiveMinimum": "Greater than",
    "maximum": "Maximum",
    "minLength": "Minimum length",
    "maxLength": "Maximum length",
    "maxItems": "Maximum items",
    "maxProperties": "Maximum entries",
}
_MARKDOWN: Final = MarkdownIt("commonmark", {"html": False})


@dataclass(frozen=True)
class Field:
    """A parameter, a header or a member of an object."""

    name: str
    type: Markup
    description: Markup
    is_required: bool
    limits: str


@dataclass(frozen=True)
class Shape:
    """A body or a named schema. `name` is its media type or its name."""

    name: str
    type: Markup
    description: Markup
    fields: list[Field]


def reference_context(document: Json) -> Json:
    """Return the template context of the page."""
    schemas = document["components"]["schemas"]
    groups: dict[str, list[Json]] = {title: [] for title in GROUPS.values()}
    for path, item in document["paths"].items():
        for method, operation in item.items():
            tag = operation["tags"][0]
            title = GROUPS.get(tag, tag.replace("-", " ").capitalize())
            groups.setdefault(title, []).append(_operation(method.upper(), path, operation, schemas))
    return {
        "version": document["info"]["version"],
        "groups": groups,
        "schemas": [_shape(name, schema, schemas) for name, schema in schemas.items()],
    }


def _operation(method: str, path: str, operation: Json, schemas: Json) -> Json:
    parameters: dict[str, list[Field]] = {}
    for parameter in operation.get("parameters", ()):
        parameters.setdefault(parameter["in"], []).append(_parameter(parameter["name"], parameter))
    responses = operation["responses"].items()
    return {
        "id": operation["operationId"],
        "method": method,
        "path": path,
        "summary": operation["summary"].removesuffix(".").replace("`", ""),
        "description": _prose(operation["description"]),
        "parameters": parameters,
        "bodies": _bodies(operation.get("requestBody", {}), schemas),
        "responses": [_response(status, response, schemas) for status, response in responses if "$ref" not in response],
        "errors": [status for status, response in responses if "$ref" in response],
        "curl": curl_example(method, path, operation, schemas),
    }


def _response(status: str, response: Json, schemas: Json) -> Json:
    return {
        "title": f"{status} {response['description']}",
        "headers": [_parameter(name, header) for name, header in response["headers"].items() if "$ref" not in header],
        "bodies": _bodies(response, schemas),
    }


def _bodies(message: Json, schemas: Json) -> list[Shape]:
    return [_shape(media, body.get("schema", {}), schemas) for media, body in message.get("content", {}).items()]


def _shape(name: str, schema: Json, schemas: Json) -> Shape:
    target = schemas[_name(schema)] if "$ref" in schema else schema
    required = target.get("required", ())
    fields = [_field(key, value, key in required) for key, value in target.get("properties", {}).items()]
    return Shape(name, _type(schema) if schema else Markup(), _prose(target.get("description", "")), fields)


def _parameter(name: str, parameter: Json) -> Field:
    schema = parameter["schema"] | {"description": parameter.get("description", "")}
    return _field(name, schema, parameter.get("required", False))


def _field(name: str, schema: Json, is_required: bool) -> Field:
    limits = {key: value for option in (schema, *_options(schema)) for key, value in option.items()}
    words = " ".join(f"{label}: {json.dumps(limits[key])}." for key, label in _LIMITS.items() if key in limits)
    return Field(name, _type(schema), _prose(schema.get("description", "")), is_required, words)


def _options(schema: Json) -> Iterator[Json]:
    for keyword in ("anyOf", "oneOf"):
        yield from schema.get(keyword, ())


def _type(schema: Json) -> Markup:
    """Describe a type in a few words, with links to the named schemas."""
    if "$ref" in schema:
        return Markup('<a href="#schema-{0}">{0}</a>').format(_name(schema))
    if "contentMediaType" in schema:
        return Markup("JSON text") if schema["contentMediaType"] == JSON else Markup("file")
    # In a form, an empty value means omitted.
    if options := [option for option in _options(schema) if option.get("const") != ""]:
        return Markup(" or ").join(dict.fromkeys(map(_type, options)))
    if "enum" in schema or "const" in schema:
        values = schema.get("enum") or [schema["const"]]
        return Markup(", ").join(Markup("<code>{}</code>").format(json.dumps(value)) for value in values)
    for keyword, container in (("items", "array"), ("additionalProperties", "map")):
        if isinstance(schema.get(keyword), dict) and schema[keyword]:
            return Markup("{} of {}").format(container, _type(schema[keyword]))
    kind = schema.get("type", "any")
    words = " or ".join(kind) if isinstance(kind, list) else kind
    return Markup("{} ({})").format(words, schema["format"]) if "format" in schema else Markup.escape(words)


def _name(reference: Json) -> str:
    return str(reference["$ref"]).rpartition("/")[2]


def _prose(markdown: str) -> Markup:
    return Markup(_MARKDOWN.render(markdown))  # noqa: S704 - our own docstrings, with raw HTML disabled
