"""Rewrites JSON Schemas into the shapes that client generators, such as openapi-generator, turn into working code.

A request's schema may then describe less than the server accepts. A response must still match its schema, so it may not
be declared as a union with an array or an object.
"""

from collections.abc import Mapping
from typing import Any, Final

Json = dict[str, Any]

_NULL: Final = {"type": "null"}
_MAX_INT32: Final = 2**31 - 1
"""Generated clients keep an integer in 32 bits, unless its format says otherwise."""


def plain(schema: Mapping[str, Any], definitions: Mapping[str, Any]) -> Json:
    """Simplify a schema and those inside it. `definitions` holds the schemas that it refers to, by name."""
    result = _without_mixed_union(dict(schema), definitions)
    if "properties" in result:
        result["properties"] = {name: plain(each, definitions) for name, each in result["properties"].items()}
    if "anyOf" in result:
        result["anyOf"] = [option if option == _NULL else plain(option, definitions) for option in result["anyOf"]]
    for keyword in ("items", "additionalProperties"):
        if isinstance(result.get(keyword), dict):
            result[keyword] = plain(result[keyword], definitions)
    if result.get("type") == "null":
        del result["type"]
        result.setdefault("description", "Always null.")
    if result.get("type") == "integer" and not result.get("maximum", float("inf")) <= _MAX_INT32:
        result["format"] = "int64"
    if result.get("type") == "boolean":
        result.pop("const", None)
    if "enum" in result and "type" not in result:
        result |= {"type": "string", "enum": [value for value in result["enum"] if isinstance(value, str)]}
    return result


def _without_mixed_union(schema: Json, definitions: Mapping[str, Any]) -> Json:
    """Reduce a union that mixes an array, an object or a time with another type to one option."""
    options = [option for option in schema.get("anyOf", ()) if option != _NULL]
    types = {_type_of(option, definitions) for option in options}
    if len(types) < 2 or not types & {"array", "object", "date-time"}:
        return schema
    kept = {"type": "string"} if "date-time" in types else options[0]
    if _NULL in schema["anyOf"]:
        return schema | {"anyOf": [kept, _NULL]}
    del schema["anyOf"]
    return schema | kept


def _type_of(schema: Json, definitions: Mapping[str, Any]) -> str:
    target = definitions[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema
    return str(target.get("format") or target.get("type"))
