"""Strict JSON: input that parsers could disagree on is rejected, and output is always parseable."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.wire.strict_json import MAX_DEPTH, NotFinite, check_text, parse_json, write_json


def nested(levels: int) -> str:
    return "[" * levels + "]" * levels


@pytest.mark.parametrize(
    ("body", "why"),
    [
        (b"", "character 0"),
        ("[1,", "character 3"),
        (b"\xff", "UTF-8"),
        ('"a"'.encode("utf-16"), "UTF-8"),
        (b"\xef\xbb\xbf" * 2 + b"{}", "character 0"),
        (nested(MAX_DEPTH + 1), "nested"),
        (nested(100_000), "nested"),
        ('{"a": 1, "a": 2}', "object"),
        ("1e999", "number"),
        (str(2**63), "number"),
        (str(-(2**63) - 1), "number"),
        ("9" * 5000, "number"),
        ("[NaN]", "NaN"),
        ("-Infinity", "-Infinity"),
        (r'"\u0000"', "NUL"),
        (r'{"\u0000": 1}', "NUL"),
        (r'[{"a": ["\ud800"]}]', "surrogate"),
        ('"\ud800"', "surrogate"),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_invalid_or_ambiguous_json_is_rejected(body: bytes | str, why: str) -> None:
    with pytest.raises(ValueError) as refused:
        parse_json(body)
    assert why in str(refused.value)


@pytest.mark.parametrize("text", [str(2**63), "1e999", "NaN"])
def test_out_of_range_number_raises_not_finite(text: str) -> None:
    with pytest.raises(NotFinite):
        parse_json(text)


@pytest.mark.parametrize(
    ("body", "value"),
    [
        (str(2**63 - 1), 2**63 - 1),
        (str(-(2**63)), -(2**63)),
        ("-1.5e3", -1500.0),
        (r'"\ud83d\ude42"', "🙂"),
        ('"Grüße"'.encode(), "Grüße"),
        (r'{"\u0061": [null, true]}', {"a": [None, True]}),
    ],
)
def test_valid_json_is_parsed(body: bytes | str, value: object) -> None:
    assert parse_json(body) == value


def test_maximum_nesting_depth_is_accepted() -> None:
    value: Any = parse_json(nested(MAX_DEPTH))
    for _ in range(MAX_DEPTH - 1):
        [value] = value
    assert value == []


def test_check_text_rejects_nul_and_surrogates() -> None:
    check_text("Grüße 🙂")
    for text, why in (("a\0", "NUL"), ("\udfff", "surrogate")):
        with pytest.raises(ValueError) as refused:
            check_text(text)
        assert why in str(refused.value)


texts = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"))


@pytest.mark.slow
@given(
    st.recursive(
        st.none() | st.booleans() | st.integers(-(2**63), 2**63 - 1) | texts,
        lambda inner: st.lists(inner) | st.dictionaries(texts, inner),
        max_leaves=10,
    )
)
def test_written_json_round_trips(value: object) -> None:
    assert parse_json(write_json(value)) == value


def test_unserializable_values_are_written_as_strings() -> None:
    assert write_json({"a": [1, "é"]}) == '{"a":[1,"é"]}'.encode()
    assert write_json({"a": 1j}) == b'{"a":"1j"}'
    assert write_json({"a": ["\ud800", 1j]}) == b'{"a":["\\ud800","1j"]}', "an escape can say half of a pair"
    endless: list[Any] = []
    endless.append(endless)
    with pytest.raises(ValueError):
        write_json(endless)
    assert json.loads(write_json(b"\xff")) == "b'\\xff'"
