"""JSON only as every reader understands it: what another one, or the database, would choke on is not let in."""

from __future__ import annotations

import json
import math
import re
from typing import Any, Final, NoReturn

from pydantic_core import to_json

MAX_DEPTH: Final = 64
"""How deep JSON may be nested."""
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
INT64_RANGE: Final = range(-(2**63), 2**63)
"""Whole numbers that 64 bits hold; larger ones are rounded by most readers."""


class NotFinite(ValueError):
    """JSON with a number in it that is NaN, not finite, or too large."""


def parse_json(body: bytes | str) -> Any:
    """A JSON value that can be stored and passed on.

    No NaN, no infinity, no whole number beyond 64 bits, no NUL, no half of a surrogate pair, at most 64 levels, no name
    twice in an object (readers differ in which they take), and no other encoding than UTF-8, without a byte order mark.

    Raises:
        ValueError: it is not JSON, or is such; in one sentence.
    """
    try:
        # `json.loads` would guess the encoding of bytes.
        text = body if isinstance(body, str) else body.decode()
        value = _DECODER.decode(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except UnicodeDecodeError:
        raise ValueError("it is not valid UTF-8") from None
    except json.JSONDecodeError as error:
        raise ValueError(f"it is not valid JSON: {error.msg} at character {error.pos}") from None
    # Only an escape can bring in what UTF-8 has not, and each level has a bracket: most need no second look.
    if "\\u" in text or (text is body and _SURROGATE.search(text)) or text.count("{") + text.count("[") >= MAX_DEPTH:
        _check_tree(value)
    return value


def check_text(text: str) -> None:
    """Refuse what a database can't store or no encoding can carry.

    Raises:
        ValueError: in one sentence.
    """
    if "\0" in text:
        raise ValueError("it contains a NUL character")
    if _SURROGATE.search(text):
        raise ValueError("it contains an unpaired surrogate")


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
    # No 64 bits have more than 19 digits; Python reads no number of more than some thousands.
    if len(text) > 20 or int(text) not in INT64_RANGE:
        raise NotFinite("it contains a number that is too large")
    return int(text)


def _reject_constant(name: str) -> NoReturn:
    raise NotFinite(f"it contains {name}, which JSON does not allow")


_DECODER: Final = json.JSONDecoder(
    parse_constant=_reject_constant, parse_float=_parse_float, parse_int=_parse_int, object_pairs_hook=_build_object
)


def write_json(value: Any) -> bytes:
    """JSON without spaces; what JSON has no form for is written as Python shows it.

    Raises:
        ValueError: it holds itself, or is nested without end.
    """
    try:
        return to_json(value, fallback=repr)
    except ValueError:
        # Half of a surrogate pair, and bytes that are no text: an escape can say them.
        return json.dumps(value, separators=(",", ":"), default=repr).encode()
