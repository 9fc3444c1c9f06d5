"""Strict JSON: rejects values that other parsers or the database would fail on or read differently."""

import json
import math
import re
from typing import Any, Final, NoReturn

from pydantic_core import to_json

MAX_DEPTH: Final = 64
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
INT64_RANGE: Final = range(-(2**63), 2**63)
"""Most parsers round larger integers."""


class NotFinite(ValueError):
    """The JSON contains NaN, infinity or a number that is too large."""


def parse_json(body: bytes | str) -> Any:
    """Parse JSON that is safe to store and forward.

    Rejects NaN, infinity, integers beyond 64 bits, NUL, unpaired surrogates, more than 64 levels of nesting, duplicate
    keys (parsers disagree on which wins), and encodings other than UTF-8. Ignores a byte order mark (RFC 8259, 8.1).

    Raises:
        ValueError: the body is not JSON or breaks one of these rules.
    """
    try:
        # `json.loads` would guess the encoding of bytes.
        text = body if isinstance(body, str) else body.decode()
        value = _DECODER.decode(text.removeprefix("\ufeff"))
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except UnicodeDecodeError:
        raise ValueError("it is not valid UTF-8") from None
    except json.JSONDecodeError as error:
        raise ValueError(f"it is not valid JSON: {error.msg} at character {error.pos}") from None
    # Skip the slow check when possible: in valid UTF-8, NUL and surrogates need an escape, and each level a bracket.
    if "\\u" in text or (text is body and _SURROGATE.search(text)) or text.count("{") + text.count("[") >= MAX_DEPTH:
        _check_tree(value)
    return value


def check_text(text: str) -> None:
    """Raise `ValueError` if the text cannot be stored in a database or encoded as UTF-8."""
    if "\0" in text:
        raise ValueError("it contains a NUL character")
    if _SURROGATE.search(text):
        raise ValueError("it contains an unpaired surrogate")


def storable_text(text: str) -> str:
    """Replace lone surrogates and NULs, which JSON allows but UTF-8 files and PostgreSQL do not."""
    try:
        text.encode()
    except UnicodeEncodeError:
        text = text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")
    # This copies nothing unless there is a NUL. A result may have a hundred megabytes.
    return text.replace("\0", "\ufffd")


def _check_tree(value: Any) -> None:
    level = [value]
    for _ in range(MAX_DEPTH):
        children: list[Any] = []
        for item in level:
            if isinstance(item, str):
                check_text(item)
            elif isinstance(item, dict):
                children += item.keys()
                children += item.values()
            elif isinstance(item, list):
                children += item
        if not children:
            return
        level = children
    raise ValueError("it is nested too deeply")


def _build_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    result = dict(pairs)
    if len(result) != len(pairs):
        raise ValueError("it contains an object with a duplicate key")
    return result


def _parse_float(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise NotFinite("it contains a number that is too large")
    return number


def _parse_int(text: str) -> int:
    # Check the length first: 64 bits have at most 19 digits, and `int` raises on thousands of digits.
    if len(text) > 20 or int(text) not in INT64_RANGE:
        raise NotFinite("it contains a number that is too large")
    return int(text)


def _reject_constant(name: str) -> NoReturn:
    raise NotFinite(f"it contains {name}, which JSON does not allow")


_DECODER: Final = json.JSONDecoder(
    parse_constant=_reject_constant, parse_float=_parse_float, parse_int=_parse_int, object_pairs_hook=_build_object
)


def write_json(value: Any) -> bytes:
    """Serialize to compact JSON, using `repr` for unsupported types. Raise `ValueError` on a circular reference."""
    try:
        return to_json(value, fallback=repr)
    except ValueError:
        # Unlike pydantic, `json` can escape unpaired surrogates and non-UTF-8 bytes.
        return json.dumps(value, separators=(",", ":"), default=repr).encode()
