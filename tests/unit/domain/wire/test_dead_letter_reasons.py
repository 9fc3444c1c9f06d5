"""Dead letters: where the reason comes from, and how they are redacted for display."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from domain.errors import NotFound
from domain.wire.dead_letters import (
    MAX_HEADERS,
    MAX_SHOWN_CHARS,
    REASON_HEADER,
    dead_letter_queue,
    read_dead_letter,
    string_headers,
)
from domain.wire.messages import Message

DIED = datetime(2026, 12, 1, 8, tzinfo=UTC)
DEATH = {"reason": "delivery_limit", "queue": "submit", "count": 1, "time": DIED}


def test_reason_header_is_read_and_sender_headers_are_kept() -> None:
    letter = read_dead_letter("submit", b"{}", {REASON_HEADER: "kwargs: missing", "mine": "1"}, int(DIED.timestamp()))
    assert (letter.reason, letter.at, letter.headers) == ("kwargs: missing", DIED, {"mine": "1"})


def test_headers_that_can_not_be_written_again_are_left_out() -> None:
    """Senders write any: names that are no UTF-8, numbers that AMQP has no room for, texts as long as a frame."""
    odd: dict[Any, Any] = {b"\xff": "x", "number": 10**300, "long": "x" * 100_000, "x-death": 7, "job_id": "a"}
    assert read_dead_letter("submit", b"{}", odd).headers == {"job_id": "a"}
    assert len(string_headers({str(number): "" for number in range(1000)})) == MAX_HEADERS


@pytest.mark.timeout(120)  # quadratic work on a million letters would take hours
def test_redacting_a_very_long_word_does_not_hang() -> None:
    assert read_dead_letter("submit", b"a" * 1_000_000, {}).redacted_body()


def test_x_death_reason_overrides_the_reason_header() -> None:
    letter = read_dead_letter("submit", b"{}", {"x-death": [DEATH], REASON_HEADER: "forged", "x-delivery-count": 50})
    assert letter.reason.startswith("delivery_limit: ")
    assert (letter.at, letter.headers) == (DIED, {})


@pytest.mark.parametrize("headers", [None, {}, {"x-death": "odd"}, {"x-death": []}, {"x-death": [7]}])
def test_letter_without_valid_reason_headers_has_unknown_reason(headers: dict[str, object] | None) -> None:
    assert read_dead_letter("submit", b"{}", headers).reason.startswith("unknown")


def test_an_impossible_time_is_none() -> None:
    assert read_dead_letter("submit", b"{}", {}, 2**63).at is None


def test_letter_id_depends_on_body_and_reason_and_names_the_queue() -> None:
    cases = [("a", "r"), ("a", "r"), ("b", "r"), ("a", "s")]
    ids = [read_dead_letter("budget-check", body.encode(), {REASON_HEADER: why}).letter_id for body, why in cases]
    assert ids[0] == ids[1]
    assert len(set(ids)) == 3
    assert {dead_letter_queue(letter_id) for letter_id in ids} == {"budget-check"}


@pytest.mark.parametrize("letter_id", ["", "submit", "nowhere-0123", "submit.XQ-0123", "\0"])
def test_invalid_letter_id_is_not_found(letter_id: str) -> None:
    with pytest.raises(NotFound):
        dead_letter_queue(letter_id)


SIGNED = "https://user:hush@files.example/a b.pdf?X-Signature=hush&x=1#hush"


@pytest.mark.parametrize(
    "body",
    [
        json.dumps({"kwargs": {"source": SIGNED, "more": [SIGNED]}}).encode(),
        json.dumps({"kwargs": {"source": SIGNED}}).replace("/", "\\/").encode(),
        json.dumps({"kwargs": {"source": SIGNED}}).replace("/", "\\/").encode() + b"}",
        f"\xff GET {SIGNED}".encode("latin-1"),
    ],
)
def test_urls_in_the_body_are_redacted(body: bytes) -> None:
    shown = read_dead_letter("submit", body, {}).redacted_body()
    assert "files.example/a b.pdf" in shown
    assert "hush" not in shown


def test_urls_in_the_reason_are_redacted() -> None:
    letter = read_dead_letter("submit", b"", {REASON_HEADER: f"LookupError: no '{SIGNED}'"})
    assert letter.reason.startswith("LookupError: no 'https://user:")
    assert "hush" not in letter.reason


def test_each_rabbitmq_reason_has_its_own_explanation() -> None:
    codes = ["delivery_limit", "rejected", "expired", "maxlen", "new"]
    reasons = [read_dead_letter("submit", b"{}", {"x-death": [{"reason": code}]}).reason.split(": ") for code in codes]
    assert [code for code, _ in reasons] == codes
    assert len({explanation for _, explanation in reasons}) == len(codes)


def test_x_death_without_a_reason_is_unknown() -> None:
    letter = read_dead_letter("submit", b"{}", {"x-death": [{}]}, 7)
    assert (letter.reason.partition(": ")[0], letter.at) == ("unknown", None)
    assert read_dead_letter("submit", b"{}", {}).reason.startswith("unknown: ")


def test_displayed_body_is_indented_and_truncated() -> None:
    payload = {"source": "https://u:hush@a/b?c", "tags": ["ftp://a?b"], "priority": 1, "name": "Größe"}
    shown = read_dead_letter("submit", json.dumps(payload).encode(), {}).redacted_body()
    redacted = payload | {"source": "https://u:********@a/b?********", "tags": ["ftp://a?********"]}
    assert shown == json.dumps(redacted, indent=2, ensure_ascii=False)
    assert len(read_dead_letter("submit", b"x" * 100_000, {}).redacted_body()) == MAX_SHOWN_CHARS


def test_only_a_valid_body_yields_a_message() -> None:
    message = Message("check_budget", {"job_id": "11111111-2222-4333-8444-555555555555"}, "m", 1)
    assert read_dead_letter("budget-check", message.encode(), {}).message() == message
    assert read_dead_letter("submit", message.encode(), {}).message() is None
