"""Parsing of JSON and form request bodies."""

import json
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.errors import RequestRejected
from gateway.http.bodies import MAX_DEPTH, check_text, parse_json
from gateway.v1.documents.submission import form_values

TEXT = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"))
WHOLE = st.integers(-(2**63), 2**63 - 1)
VALUES = st.recursive(
    st.none() | st.booleans() | WHOLE | st.floats(allow_nan=False, allow_infinity=False) | TEXT,
    lambda inner: st.lists(inner) | st.dictionaries(TEXT, inner),
    max_leaves=20,
)


@pytest.mark.slow
@given(VALUES)
def test_json_is_read_as_it_is(value: object) -> None:
    """Whatever can be stored comes through unchanged, escaped or not, as bytes or text."""
    for escaped in (True, False):
        text = json.dumps(value, ensure_ascii=escaped)
        assert parse_json(text) == parse_json(text.encode()) == value


@pytest.mark.slow
@given(st.binary() | st.text())
def test_arbitrary_input_is_parsed_or_raises_value_error(body: bytes | str) -> None:
    """Never another error than ValueError; and what was read can be written again, as UTF-8."""
    with suppress(ValueError):
        json.dumps(parse_json(body), allow_nan=False, ensure_ascii=False).encode()


REFUSED = {
    "nothing": "",
    "open": "[1",
    "two": "1 2",
    "not a number": "NaN",
    "infinite": "[-Infinity]",
    "too large a float": "1e999",
    "beyond 64 bits": str(2**63),
    "too many digits": "1" * 5000,
    "NUL": '"\\u0000"',
    "NUL in a name": '{"\\u0000": 1}',
    "half a pair": '["\\ud800"]',
    "half a pair in a name": '{"\\udfff": 1}',
    "deep": "[" * 100_000,
    "deep and closed": "[" * 900 + "]" * 900,
    "one too deep": "[" * (MAX_DEPTH + 1) + "]" * (MAX_DEPTH + 1),
    "not UTF-8": b'"\xff"',
    "UTF-16": '"a"'.encode("utf-16"),
    "UTF-16 without a mark": '"a"'.encode("utf-16-le"),
    "UTF-32": '"a"'.encode("utf-32-be"),
    "a surrogate in UTF-8": b'"\xed\xa0\x80"',
    "a name twice": '{"a": 1, "a": 1}',
    "a name twice, spelled differently": '[{"a": {"b": 1, "\\u0062": 2}}]',
}


@pytest.mark.parametrize("body", REFUSED.values(), ids=REFUSED)
def test_refused_json(body: bytes | str) -> None:
    """What another reader, or the database, would choke on."""
    with pytest.raises(ValueError, match=r"\w") as refused:
        parse_json(body)
    assert not isinstance(refused.value, UnicodeError | json.JSONDecodeError), "the decoder's own error is translated"


def test_accepted_json() -> None:
    """Right up to the limits; a whole pair is a character like any other."""
    assert parse_json("[" * MAX_DEPTH + "]" * MAX_DEPTH)[0]
    assert parse_json('"\\ud83d\\ude00"') == "😀"
    check_text("\x01\ud7ff\ue000")


@pytest.mark.parametrize(
    ("fields", "values"),
    [
        ({}, {}),
        ({"tier": ["fast"], "user_id": [""]}, {"tier": "fast"}),
        ({"tags": ["a, b", "", " c"]}, {"tags": ["a", "b", "c"]}),
        ({"tags": [" , "]}, {"tags": []}),
        ({"options": ['{"a": [1]}'], "priority": ["-7"]}, {"options": {"a": [1]}, "priority": -7}),
        ({"tenant": ["12"]}, {"tenant": "12"}),
    ],
)
def test_form_becomes_json_values(fields: dict[str, list[str]], values: dict[str, Any]) -> None:
    """Values stay strings, except for list, JSON and integer fields."""
    assert form_values(fields) == values


@pytest.mark.parametrize(
    "fields",
    [
        {"tier": ["fast", "fast"]},
        {"options": ["{"]},
        {"options": ["NaN"]},
        {"priority": ["high"]},
        {"priority": ["[" * 100_000]},
        {"tenant": ["\0"]},
    ],
)
def test_invalid_form_error_names_the_field(fields: dict[str, list[str]]) -> None:
    with pytest.raises(RequestRejected, match=repr(next(iter(fields)))):
        form_values(fields)
