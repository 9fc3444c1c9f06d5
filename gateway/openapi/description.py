"""The types with which a resource declares its parameters, request bodies and responses.

Each responder is decorated with `gateway.resource.operation`, and its docstring is the description. Authentication and
the common errors are added by `gateway.openapi.document`.
"""

import inspect
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Any, Final, Literal

from pydantic import Field

JSON: Final = "application/json"
FORM: Final = "multipart/form-data"
Download = Annotated[str, Field(json_schema_extra={"format": "binary"})]
"""A body that a generated client passes on as it is. Java's would accept a string only as `text/plain`."""


@dataclass(frozen=True)
class Parameter:
    """A request parameter. Declare a path parameter only to add to what the route template says.

    Args:
        type: any type that pydantic can describe.
    """

    name: str
    type: Any
    description: str
    location: Literal["query", "header", "path"] = "query"
    required: bool = False


@dataclass(frozen=True)
class ResponseSpec:
    """A successful response.

    Args:
        content: the body's type by media type, or None for no schema. Empty for no body.
        headers: descriptions of the headers that are always sent, by name.
        optional_headers: the same for headers that are sent only when they apply.
    """

    content: Mapping[str, Any] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)
    optional_headers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Operation:
    """One method of a resource.

    Args:
        name: the `operationId`.
        responses: by status.
        errors: the error statuses besides those common to all operations.
        body: the request body's type by media type.
    """

    name: str
    responses: Mapping[int, ResponseSpec]
    errors: Sequence[int] = ()
    parameters: Sequence[Parameter] = ()
    body: Mapping[str, Any] = field(default_factory=dict)
    is_body_required: bool = True


def json_response(shape: Any, **headers: str) -> ResponseSpec:
    """Describe a JSON response. Underscores in header names become hyphens."""
    return ResponseSpec({JSON: shape}, {name.replace("_", "-"): description for name, description in headers.items()})


def documented_arguments(model: type) -> dict[str, str]:
    """Return the `Args` entries of a class's docstring as sentences, by name."""
    entries = re.findall(r"^    (\w+): (.+(?:\n {8}.+)*)", inspect.getdoc(model) or "", re.M)
    return {name: " ".join((text[0].upper() + text[1:]).split()) for name, text in entries}


NO_CONTENT: Final = ResponseSpec()
