"""Writes the curl command that the API reference shows for an operation."""

import json
import re
import shlex
from typing import Any, Final

from gateway.openapi.description import FORM

Json = dict[str, Any]

_BY_NAME: Final = {"file": "@document.pdf", "version": "latest"}
_PLACEHOLDERS: Final[Json] = {"integer": 1, "number": 1, "boolean": True, "object": {}}


def curl_example(method: str, path: str, operation: Json, schemas: Json) -> str:
    """Return a command with the required parameters and fields. Values to fill in are in capitals."""
    required = [parameter for parameter in operation.get("parameters", ()) if parameter.get("required")]
    query = "&".join(f"{each['name']}={_capitals(each['name'])}" for each in required if each["in"] == "query")
    address = re.sub(r"{(\w+)}", lambda match: f"${match[1].upper()}", path) + f"?{query}" * bool(query)
    lines = [f'curl {"" if method == "GET" else f"-X {method} "}"$PARSEGATE_URL{address}"']
    if operation["security"]:
        lines.append('-H "Authorization: Bearer $PARSEGATE_TOKEN"')
    lines += [f"-H '{each['name']}: {_capitals(each['name'])}'" for each in required if each["in"] == "header"]
    if content := operation.get("requestBody", {}).get("content"):
        media = FORM if FORM in content else next(iter(content))
        body = _example("body", content[media].get("schema", {}), schemas)
        if media == FORM:
            lines += [f"-F {shlex.quote(f'{name}={value}')}" for name, value in body.items()]
        else:
            lines += [f"-H 'Content-Type: {media}'", f"-d {shlex.quote(json.dumps(body))}"]
    return " \\\n  ".join(lines)


def _example(name: str, schema: Json, schemas: Json) -> Any:
    if "$ref" in schema:
        return _example(name, schemas[schema["$ref"].rpartition("/")[2]], schemas)
    if values := schema.get("examples") or schema.get("enum") or ("const" in schema and [schema["const"]]):
        return values[0]
    if "properties" in schema:
        names = dict.fromkeys([*schema.get("required", ()), *_first_option(schema).get("required", ())])
        return {key: _example(key, schema["properties"].get(key, {}), schemas) for key in names}
    if option := _first_option(schema):
        return _example(name, option, schemas)
    if "items" in schema:
        return [_example(name, schema["items"], schemas)]
    return _BY_NAME.get(name) or _PLACEHOLDERS.get(str(schema.get("type")), _capitals(name))


def _first_option(schema: Json) -> Json:
    return next(iter(schema.get("anyOf") or schema.get("oneOf") or ()), {})


def _capitals(name: str) -> str:
    return name.upper().replace("-", "_")
