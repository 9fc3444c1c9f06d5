"""A submission's `metadata`: the caller's own string pairs, which Parsegate stores and returns but never reads."""

from typing import Annotated, Final

from pydantic import PlainValidator, WithJsonSchema
from pydantic_core import PydanticCustomError

from domain.ids import PLAIN_TEXT_PATTERN, is_plain_text
from domain.wire.strict_json import check_text

MAX_KEYS: Final = 50
MAX_KEY_CHARS: Final = 40
MAX_VALUE_CHARS: Final = 500
MAX_BYTES: Final = 32_000
"""Keys and values together, in UTF-8. A page of a thousand jobs returns a copy for each."""


def _parse_metadata(given: object) -> dict[str, str]:
    # Errors reach the logs, so they never quote a value.
    if not isinstance(given, dict):
        raise _invalid('must be an object of strings, such as {"order": "6735"}')
    if len(given) > MAX_KEYS:
        raise _invalid(f"must have at most {MAX_KEYS} keys")
    for key, value in given.items():
        if not isinstance(key, str) or not is_plain_text(key, MAX_KEY_CHARS):
            raise _invalid(f"each key must have 1 to {MAX_KEY_CHARS} characters, without control characters")
        if not isinstance(value, str) or len(value) > MAX_VALUE_CHARS:
            raise _invalid(f"the value of {key!r} must be a string of at most {MAX_VALUE_CHARS} characters")
        check_text(value)
    if sum(len(f"{key}{value}".encode()) for key, value in given.items()) > MAX_BYTES:
        raise _invalid(f"keys and values must total at most {MAX_BYTES:,} bytes")
    return dict(given)


def _invalid(problem: str) -> PydanticCustomError:
    return PydanticCustomError("metadata", "{problem}", {"problem": problem})


Metadata = Annotated[
    dict[str, str],
    PlainValidator(_parse_metadata),
    WithJsonSchema(
        {
            "type": "object",
            "maxProperties": MAX_KEYS,
            "propertyNames": {"minLength": 1, "maxLength": MAX_KEY_CHARS, "pattern": PLAIN_TEXT_PATTERN},
            "additionalProperties": {"type": "string", "maxLength": MAX_VALUE_CHARS},
        }
    ),
]
