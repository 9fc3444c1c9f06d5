"""The LlamaCloud API with requests the official SDK never sends, and with structured results."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final
from uuid import UUID

import httpx
import pytest
from llama_cloud import LlamaCloud

from domain.job.documents import ParsedPage
from domain.job.states import JobState
from domain.settings import Settings
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, complete, end, running_gateway, settings_of
from tests.support.provider.proxy import FILES
from tests.support.races import overtaken

CREATE: Final = "/api/v2/parse"
FAST: Final = {"tier": "fast", "version": "latest"}
UNKNOWN_ID: Final = UUID(int=7)
PAGE: Final = """# Claims

| Name | Sum |
| --- | --- |
| A \\| B | <1 |

Two were paid."""


@pytest.fixture
def kind() -> str:
    return "sqlite"


@pytest.fixture
def gateway(request: pytest.FixtureRequest, tmp_path: Path, kind: str) -> Iterator[Gateway]:
    settings = getattr(request, "param", settings_of())
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store", settings=settings) as running:
        running.client(TokenScope.SUBMIT)
        yield running


def uploaded(gateway: Gateway, name: str = "a.txt") -> str:
    answer = gateway.http.post(FILES, data={"purpose": "parse"}, files={"file": (name, b"Some words")})
    return str(answer.raise_for_status().json()["id"])


def created(gateway: Gateway, **fields: Any) -> str:
    body = {**FAST, "file_id": uploaded(gateway), **fields}
    return str(gateway.http.post(CREATE, json=body).raise_for_status().json()["id"])


def refusal(answer: httpx.Response, status: int = 422) -> str:
    assert answer.status_code == status, answer.text
    return str(answer.json()["detail"])


def hook(**fields: object) -> dict[str, object]:
    return {"webhook_configurations": [{"webhook_url": "https://example.org", **fields}]}


@pytest.mark.parametrize(
    ("said", "named"),
    [
        ({"file_id": 7}, "file_id"),
        ({"webhook_configurations": "https://example.org"}, "10"),
        ({"webhook_configurations": ["https://example.org"]}, "object"),
        (hook(webhook_colour="red"), "webhook_colour"),
        (hook(webhook_signing_secret=7), "webhook_signing_secret"),
        (hook(webhook_headers=["X-A: b"]), "webhook_headers"),
    ],
    ids=str,
)
def test_invalid_parse_request_names_the_problem(gateway: Gateway, said: dict[str, Any], named: str) -> None:
    assert named in refusal(gateway.http.post(CREATE, json={**FAST, "file_id": uploaded(gateway), **said}))
    assert Job.select().count() == 0


def test_empty_options_are_dropped(gateway: Gateway) -> None:
    assert get_job(UUID(created(gateway, fast_options={}))).options == {"version": "latest"}


@pytest.mark.parametrize(
    ("configuration", "named"),
    [
        (None, "configuration"),
        ("{", "JSON"),
        (json.dumps({**FAST, "file_id": str(UNKNOWN_ID)}), "file_id"),
    ],
)
def test_upload_requires_valid_configuration(gateway: Gateway, configuration: str | None, named: str) -> None:
    form = {} if configuration is None else {"configuration": configuration}
    answer = gateway.http.post(f"{CREATE}/upload", data=form, files={"file": ("a.txt", b"Some words")})
    assert named in refusal(answer)
    assert (Job.select().count(), gateway.files()) == (0, set())


@pytest.mark.parametrize(
    ("form", "named"),
    [({"purpose": "fun"}, "purpose"), ({"purpose": "parse", "external_file_id": "x" * 5000}, "external_file_id")],
    ids=["purpose", "external_file_id"],
)
def test_file_with_invalid_metadata_is_not_stored(gateway: Gateway, form: dict[str, str], named: str) -> None:
    assert named in refusal(gateway.http.post(FILES, data=form, files={"file": ("a.txt", b"Some words")}))
    assert gateway.files() == set()


def test_files_are_found_by_their_ids(gateway: Gateway) -> None:
    """Malformed ids match nothing and do not affect the valid ones."""
    first, _ = uploaded(gateway, "a.txt"), uploaded(gateway, "b.txt")
    answer = gateway.http.post(f"{FILES}/query", json={"filter": {"file_ids": [first, "file-7", "x" * 36]}})
    assert [file["id"] for file in answer.raise_for_status().json()["items"]] == [first]


@pytest.mark.parametrize(
    ("said", "named"),
    [
        ({"page_size": 0}, "page_size"),
        ({"page_size": True}, "page_size"),
        ({"page_token": 7}, "page_token"),
        ({"filter": {"file_ids": "file-7"}}, "file_ids"),
        ({"filter": {"file_ids": [7]}}, "file_ids"),
    ],
    ids=str,
)
def test_invalid_file_query_names_the_field(gateway: Gateway, said: dict[str, Any], named: str) -> None:
    assert named in refusal(gateway.http.post(f"{FILES}/query", json=said))


def test_page_token_is_tied_to_its_sort_order(gateway: Gateway) -> None:
    for name in ("a.txt", "b.txt"):
        uploaded(gateway, name)
    by_name = {"order_by": "name", "page_size": "1"}
    token = gateway.http.get(FILES, params=by_name).json()["next_page_token"]
    following = gateway.http.get(FILES, params={**by_name, "page_token": token}).json()
    assert [file["name"] for file in following["items"]] == ["b.txt"]
    assert "page_token" in refusal(gateway.http.get(FILES, params={"order_by": "id", "page_token": token}))
    token = gateway.http.get(FILES, params={**by_name, "order_by": "id"}).json()["next_page_token"]
    assert "page_token" in refusal(gateway.http.get(FILES, params={**by_name, "page_token": token}))
    assert "2 times" in refusal(gateway.http.get(FILES, params={"page_token": [token, token]}))


def test_a_result_has_its_headings_tables_and_broken_pages(gateway: Gateway) -> None:
    """As the official SDK reads them."""
    job_id = created(gateway, tier="agentic")
    complete(gateway, job_id, [ParsedPage(1, PAGE, "Claims"), ParsedPage(2, success=False, error="it is blank")])
    token = gateway.http.headers["Authorization"].removeprefix("Bearer ")
    with LlamaCloud(base_url=gateway.url, api_key=token, max_retries=0) as sdk:
        found = sdk.parsing.get(job_id, expand=["items", "markdown", "text_full"]).to_dict()
    good, broken = found["items"]["pages"]  # type: ignore[index]
    assert [item["type"] for item in good["items"]] == ["heading", "table", "text"]
    heading, table, _ = good["items"]
    assert (heading["level"], heading["value"]) == (1, "Claims")
    assert (table["rows"], table["csv"]) == ([["Name", "Sum"], ["A | B", "<1"]], "Name,Sum\nA | B,<1\n")
    assert table["html"].endswith("<tr><td>A | B</td><td>&lt;1</td></tr></table>")
    assert (broken["success"], broken["error"]) == (False, "it is blank")
    assert found["text_full"] == "Claims"


def test_reader_gets_400_for_job_without_result(gateway: Gateway) -> None:
    job_id = created(gateway)
    path = f"/api/parsing/job/{job_id}/result/text"
    assert "PENDING" in refusal(gateway.http.get(path), 400)
    end(get_job(UUID(job_id)), JobState.RECEIVED, JobState.CANCELLED)
    assert "CANCELLED" in refusal(gateway.http.get(path), 400)


@pytest.mark.parametrize("kind", ["postgresql"])
def test_cancelling_job_that_just_finished_is_400(gateway: Gateway) -> None:
    """The response is 400, as for any finished job, because the SDK retries a 409."""
    job = get_job(UUID(created(gateway)))
    answer = overtaken(
        lambda: gateway.http.post(f"{CREATE}/{job.job_id}/cancel"),
        lambda: end(job, JobState.RECEIVED, JobState.REJECTED),
    )
    assert "rejected" in refusal(answer, 400)


@pytest.mark.parametrize("gateway", [Settings()], indirect=True)
def test_without_a_secret_key_there_are_no_links(gateway: Gateway) -> None:
    assert "PARSEGATE_SECRET_KEY" in refusal(gateway.http.get(f"{FILES}/{uploaded(gateway)}/content"), 503)


@pytest.mark.parametrize("gateway", [Settings()], indirect=True)
def test_configuration_error_is_marked_not_retryable(gateway: Gateway) -> None:
    """A webhook can't be kept without a secret key. The header is what the official SDK goes by."""
    answer = gateway.http.post(CREATE, json={**FAST, "file_id": uploaded(gateway), **hook()})
    assert answer.status_code == 500
    assert answer.json()["correlation_id"] == answer.headers["correlation-id"]
    assert answer.headers["x-should-retry"] == "false"


@pytest.mark.parametrize("about", ["file-7", "x" * 36, str(UNKNOWN_ID)])
def test_forged_and_unsigned_links_get_the_same_403(gateway: Gateway, about: str) -> None:
    """Whether there is such a file or not."""
    guessed = {"ends": "99999999999", "signature": "0" * 64}
    answer = httpx.get(f"{gateway.url}/downloads/file/{about}", params=guessed)
    unsigned = httpx.get(f"{gateway.url}/downloads/file/{UNKNOWN_ID}")
    assert refusal(answer, 403) == refusal(unsigned, 403)


def test_link_is_404_after_its_file_is_deleted(gateway: Gateway) -> None:
    file = uploaded(gateway)
    link = gateway.http.get(f"{FILES}/{file}/content").json()["url"]
    assert httpx.get(link).content == b"Some words"
    gateway.http.delete(f"{FILES}/{file}").raise_for_status()
    assert httpx.get(link).status_code == 404
