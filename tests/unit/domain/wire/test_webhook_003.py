"""Parsing of "003" pipeline events: all historical formats are accepted, and bad input raises only Malformed003."""

import json
from hashlib import sha256
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.wire.webhook_003 import Malformed003, Status003, parse_003

JOB, DOCUMENT = "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001", "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c002"
MARKDOWN = "# Policy\n\nGrüße, 保険 🙂\n"


def artifact(content: str = MARKDOWN, kind: str = "markdown", **changes: Any) -> dict[str, Any]:
    raw = content.encode()
    fields = {"type": kind, "content": content, "sha256": sha256(raw).hexdigest(), "bytes": len(raw)}
    return {**fields, **changes}


def body(**fields: Any) -> bytes:
    return json.dumps({"job_id": JOB, **fields}).encode()


def test_the_documented_form_is_understood() -> None:
    fields = {
        "document_id": DOCUMENT,
        "parse_job_id": "pjb-1",
        "status": "parsed",
        "artifacts": [artifact("plain", "text"), artifact()],
        "meta": {"parser_name": "llamaparse", "parser_version": "1"},
        "correlation_id": DOCUMENT,
    }
    event = parse_003(body(**fields))
    assert (event.status, event.job_id, event.document_id) == (Status003.PARSED, UUID(JOB), UUID(DOCUMENT))
    assert event.parse_job_id == "pjb-1"
    assert event.result is not None
    assert (event.result.pages[0].markdown, event.result.pages[0].text) == (MARKDOWN, "plain")


@pytest.mark.parametrize(
    ("said", "status", "markdown", "text", "pages"),
    [
        ({"status": "completed", "result": {"md": "# A", "txt": "A", "json": []}}, "parsed", "# A", "A", 1),
        ({"result": {"md": "# A"}}, "parsed", "# A", "", 1),
        ({"status": None, "result": {"txt": "A"}}, "parsed", "A", "A", 1),
        ({"md": "# A", "txt": "A", "json": [], "images": []}, "parsed", "# A", "A", 1),
        (
            {"result": [{"page": 2, "md": "# B", "text": "B"}, {"page": 1, "md": "# A", "text": "A"}]},
            "parsed",
            "# A\n\n# B",
            "A\n\nB",
            2,
        ),
        ({"result": [{"md": "# A"}, {"md": "# B"}]}, "parsed", "# A\n\n# B", "", 2),
        ({"md": "all", "json": [{"page": 1, "text": "A", "md": "# A", "images": []}]}, "parsed", "# A", "A", 1),
    ],
)
def test_the_mocks_forms_are_understood(
    said: dict[str, Any], status: str, markdown: str, text: str, pages: int
) -> None:
    for raw in (body(**said), json.dumps(body(**said).decode()).encode()):
        event = parse_003(raw)
        assert event.status == status
        assert event.result is not None
        assert (event.result.markdown, event.result.text, len(event.result.pages)) == (markdown, text, pages)


def test_event_without_content_has_no_result() -> None:
    assert parse_003(body()).result is None
    assert parse_003(body(status="processing", md="# A")).result is None
    failed = parse_003(body(status="failed", error="x" * 900, md="# A"))
    assert (failed.status, failed.result, failed.error) == (Status003.FAILED, None, "x" * 500)
    assert parse_003(b"{}").job_id is None


STATUS = "status"
ARTIFACTS = "artifacts"
ARTIFACT = "content"
NUMBER = "number"
EMPTY = "character 0"


@pytest.mark.parametrize(
    ("raw", "why"),
    [
        (b"", EMPTY),
        (b'"no object"', EMPTY),
        (b"\xff", "UTF-8"),
        (b"[]", "object"),
        (b'"7"', "object"),
        (body(status="done"), STATUS),
        (body(status=1), STATUS),
        (body(status=["parsed"]), STATUS),
        (body(job_id="1"), "job_id"),
        (body(job_id=JOB.replace("-", "")), "job_id"),
        (body(document_id=[]), "document_id"),
        (body(artifacts={}), ARTIFACTS),
        (body(artifacts=[1]), ARTIFACTS),
        (body(artifacts=[artifact() | {"content": 1}]), ARTIFACT),
        (body(artifacts=[artifact(type=None)]), ARTIFACT),
        (body(result="# A"), "list"),
        (body(result={"md": 7}), "Markdown"),
        (body(result=["# A"]), "object"),
        (body(result=[]), "pages"),
        (body(result=[{"page": 0, "md": ""}]), NUMBER),
        (body(result=[{"page": True, "md": ""}]), NUMBER),
        (body(result=[{"page": 1}, {"page": 1}]), "twice"),
    ],
)
def test_malformed_event_is_rejected(raw: bytes, why: str) -> None:
    with pytest.raises(Malformed003) as refused:
        parse_003(raw)
    assert refused.value.reason == "malformed_event"
    assert why in str(refused.value)


@pytest.mark.parametrize(
    "artifacts",
    [
        [artifact(sha256="0" * 64)],
        [artifact(sha256=None)],
        [artifact(bytes=len(MARKDOWN))],
        [artifact("x", bytes=True)],
        [artifact(), artifact("x", "images", bytes=2)],
    ],
)
def test_an_artifact_that_was_changed_is_refused(artifacts: list[dict[str, Any]]) -> None:
    with pytest.raises(Malformed003) as refused:
        parse_003(body(artifacts=artifacts))
    assert refused.value.reason == "digest_mismatch"
    assert "sha256" in str(refused.value)


def test_the_first_artifact_of_a_kind_counts() -> None:
    """Under either name; what is neither Markdown nor text is left alone."""
    event = parse_003(body(artifacts=[artifact("A", "md"), artifact("B"), artifact("C", "txt"), artifact("D", "text")]))
    assert event.result is not None
    assert (event.result.markdown, event.result.text) == ("A", "C")
    assert parse_003(body(artifacts=[artifact("A", "images")])).result is None


JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=8), inner, max_size=4),
    max_leaves=8,
)
NAMES = ["job_id", "document_id", "parse_job_id", "status", "artifacts", "result", "md", "txt", "json", "error"]


@pytest.mark.slow
@given(st.dictionaries(st.sampled_from(NAMES), JSON_VALUES, max_size=4))
def test_arbitrary_events_raise_only_malformed_003(said: dict[str, Any]) -> None:
    try:
        event = parse_003(json.dumps(said).encode())
    except Malformed003:
        return
    assert event.result is None or event.result.pages


@pytest.mark.parametrize(
    "result", [{"md": ""}, {"txt": ""}, [{}], [{"md": ""}, {"text": ""}], {"json": [{"page": 1}], "md": "# A"}]
)
def test_a_result_without_text_is_none(result: object) -> None:
    """The paid result is fetched from the provider instead."""
    assert parse_003(body(job_id=JOB, result=result)).result is None


def test_result_page_count_is_limited() -> None:
    largest = parse_003(body(result=[{"md": "a"}] * 10_000))
    assert largest.result is not None
    with pytest.raises(Malformed003) as refused:
        parse_003(body(result=[{"md": "a"}] * 10_001))
    assert "10,000" in str(refused.value)


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"meta": {"error": "too dark"}}, "too dark"),
        ({"error": None, "meta": {"error": "x" * 900}}, "x" * 500),
        ({"error": "", "meta": {"error": "too dark"}}, "too dark"),
        ({"error": "locked", "meta": {"error": "too dark"}}, "locked"),
        ({"meta": {"error": 7}}, None),
        ({"meta": ["error"]}, None),
    ],
    ids=["absent", "null", "empty", "both", "no text", "no object"],
)
def test_a_failure_without_an_error_has_the_reason_in_its_meta(fields, reason):
    assert parse_003(body(status="failed", **fields)).error == reason
