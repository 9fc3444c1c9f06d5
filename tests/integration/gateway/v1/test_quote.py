"""``POST /v1/quote``: what documents would cost, and when they could start; nothing is stored or paid."""

import json
import re
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import httpx
import pytest
from click.testing import CliRunner

from domain.clock import format_utc
from domain.job import page_ranges, page_sets
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.dependencies import host_now
from gateway.v1.money.page_counts import MAX_DOCUMENTS, MAX_FILES, MAX_PAGES
from models.admin.runtime_settings import mark_exhausted
from models.admin.tokens import TokenScope
from models.money.budgets import get_balance
from models.tables import Document, Job
from parsegate.cli.commands.money import MAX_FILES_PER_REQUEST, quote
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.money import ZONE, limit, pdf, reserve_credits, tomorrow

JSON = {"Content-Type": "application/json"}


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def gateway(kind: str, tmp_path: Path) -> Iterator[Gateway]:
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store") as gateway:
        yield gateway


def quoted(http: httpx.Client, *files: tuple[str, bytes], **fields: str) -> dict[str, Any]:
    answer = http.post("/v1/quote", files=[("file", file) for file in files], data=fields)
    assert answer.status_code == 200, answer.text
    return dict(answer.json())


def test_a_quote_says_pages_price_and_whether_it_fits(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 100)
    http = gateway.client(TokenScope.READ)
    result = quoted(http, ("a.pdf", pdf(7)), ("notes.txt", b"text"), tier="agentic")
    first, second = result["files"]
    assert first == {
        "filename": "a.pdf",
        "kind": "pdf",
        "pages": 7,
        "pages_guessed": False,
        "tier": "agentic",
        "credits": 70,
        "usd": 0.0875,
        "is_upper_bound": True,
        "fits": True,
        "starts_at": None,
        "reason": None,
    }
    assert (second["pages"], second["pages_guessed"], second["credits"]) == (5, True, 50)
    assert (second["estimated_pages"], second["estimated_credits"]) == (1, 10)
    assert (result["pages"], result["credits"], result["usd"], result["fits"], result["starts_at"]) == (
        12,
        120,
        0.15,
        True,
        None,
    )
    assert (result["tier"], result["mode"], result["waiting"]) == ("agentic", "mock", 0)


def test_over_budget_quote_reports_earliest_start(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 100)
    reserve_credits(60, settle=20)
    reserve_credits(30)
    http = gateway.client(TokenScope.SUBMIT)
    result = quoted(http, *[(f"{pages}.pdf", pdf(pages)) for pages in (4, 5, 1, 11)], tier="agentic")
    assert [file["fits"] for file in result["files"]] == [True, False, True, False]
    assert result["files"][1]["starts_at"] == format_utc(tomorrow())
    assert all(value in result["files"][1]["reason"] for value in ("$0.06", "daily", "$0.01"))
    assert result["files"][3]["starts_at"] == "never"
    assert re.search(r"\$0\.1(25|3)", result["files"][3]["reason"]), "names the limit, $0.125"
    assert "daily" in result["files"][3]["reason"]
    assert (result["fits"], result["starts_at"], result["credits"]) == (False, "never", 210)
    assert result["on_budget_exhausted"] == "defer"


def test_an_account_without_credits_counts_as_a_budget(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 40)
    http, now = gateway.client(), host_now()
    until = now + timedelta(minutes=5)
    mark_exhausted(until, "PROVIDER-MESSAGE", now=now)
    result = http.post("/v1/quote", json={"documents": [{"pages": 3}, {"pages": 13}, {"pages": 14}]}).json()
    # Shortly before midnight the account is the last to have room again.
    starts = [format_utc(until), format_utc(max(until, tomorrow())), "never"]
    assert [file["starts_at"] for file in result["files"]] == starts
    assert "PROVIDER-MESSAGE" in result["files"][0]["reason"]
    mark_exhausted(now, "no credits", now=until)
    assert http.post("/v1/quote", json={"pages": 3}).json()["fits"]


def test_the_tenants_and_the_users_budgets_count_too(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 1000)
    limit(parse_budget_key("tenant:acme/month"), 10)
    user = UUID(int=7)
    limit(parse_budget_key(f"user:{user}/day"), 2)
    acme = gateway.token(TokenScope.SUBMIT, "acme")
    other = gateway.token(TokenScope.SUBMIT, "other")

    def fits(token: str, pages: int, **fields: object) -> bool:
        body = {"pages": pages, "tier": "fast", **fields}
        answer = httpx.post(f"{gateway.url}/v1/quote", json=body, headers={"Authorization": f"Bearer {token}"})
        return bool(answer.json()["fits"])

    assert fits(acme, 10)
    assert not fits(acme, 11)
    assert fits(other, 11)
    assert not fits(other, 3, user_id=str(user))


def test_a_quote_stores_and_pays_nothing(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 100)
    before = gateway.files()
    quoted(gateway.client(), ("a.pdf", pdf(3)), tier="fast")
    assert gateway.files() == before
    assert (Document.select().count(), Job.select().count()) == (0, 0)
    assert get_balance(GLOBAL_DAY, host_now(), ZONE).reserved == 0


def test_quote_accepts_page_counts_instead_of_files(gateway: Gateway) -> None:
    http = gateway.client()
    result = http.post("/v1/quote", json={"pages": 40, "tier": "fast", "filename": "a.pdf"}).json()
    assert (result["files"][0]["filename"], result["pages"], result["credits"]) == ("a.pdf", 40, 40)
    documents = [{"pages": 2, "filename": "b.pdf", "pages_guessed": True, "kind": "office"}, {"pages": 3}]
    result = http.post("/v1/quote", json={"documents": documents, "options": {"page_ranges": {"max_pages": 2}}}).json()
    assert [(file["pages"], file["pages_guessed"], file["kind"]) for file in result["files"]] == [
        (2, True, "office"),
        (2, False, "unknown"),
    ]
    assert result["credits"] == 12, "the default tier"


def test_prices_come_from_settings(kind: str, tmp_path: Path) -> None:
    settings = settings_of(PARSEGATE_PRICES="fast=0.5", PARSEGATE_USD_PER_CREDIT="0.01")
    with state_of(kind, tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        result = gateway.client().post("/v1/quote", json={"pages": 3, "tier": "fast"}).json()
        assert (result["credits"], result["usd"]) == (1.5, 0.015)
        http = gateway.client(TokenScope.ADMIN)
        assert http.put("/v1/budget", json={"daily_limit_usd": 12.5}).json()["budgets"][0]["limit_credits"] == 1250


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("body", "status", "named"),
    [
        ({"pages": 1, "tier": "gold"}, 422, "gold"),
        ({"pages": 1, "options": {"processing_options": {"extract_layout": True}}}, 422, "extract_layout"),
        ({"pages": 1, "options": {"configuration_id": "x"}}, 422, "configuration_id"),
        ({"pages": 3, "options": {"page_ranges": {"target_pages": "9"}}}, 422, "/problems/no_such_pages"),
        ({"pages": 1, "source_url": "https://example.org/a.pdf"}, 422, "source_url"),
        ({"pages": 1, "documents": [{"pages": 1}]}, 422, '"pages"'),
        ({"tier": "fast"}, 422, '"pages"'),
        ({"documents": []}, 422, str(MAX_DOCUMENTS)),
        ({"documents": {}}, 422, str(MAX_DOCUMENTS)),
        ({"documents": [{"pages": 1}] * (MAX_DOCUMENTS + 1)}, 422, str(MAX_DOCUMENTS)),
        ({"documents": [7]}, 422, "object"),
        ({"documents": [{"pages": 1, "tier": "fast"}]}, 422, "object"),
        ({"documents": [{"pages": 1, "pages_guessed": "yes"}]}, 422, "pages_guessed"),
        ({"pages": 1, "tenant": "other"}, 403, "/problems/foreign_tenant"),
        ({"pages": 1, "user_id": "b\nob"}, 422, "user_id"),
        *[({"pages": pages}, 422, f"{MAX_PAGES:,}") for pages in (0, -1, None, True, "3", 1.5, 10**9)],
    ],
)
def test_invalid_quote_request_is_rejected(gateway: Gateway, body: object, status: int, named: str) -> None:
    answer = gateway.client().post("/v1/quote", json=body)
    assert answer.status_code == status, answer.text
    assert named in answer.json()["type"] + answer.json()["detail"]


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
def test_forms_that_can_not_be_quoted_are_refused(tmp_path: Path, kind: str) -> None:
    with (
        state_of(kind, tmp_path),
        running_gateway(tmp_path / "store", settings=settings_of(PARSEGATE_MAX_FILE_MB="1")) as gateway,
    ):
        http = gateway.client()

        def refused(*files: tuple[str, bytes], **fields: str) -> tuple[int, str, str]:
            answer = http.post("/v1/quote", files=[("file", file) for file in files], data=fields)
            return answer.status_code, answer.json()["type"], answer.json()["detail"]

        status, problem, detail = refused(("a.pdf", b""))
        assert (status, problem, "a.pdf" in detail) == (422, "/problems/file_empty", True)
        status, problem, detail = refused(("a.pdf", b"x" * 1_000_001))
        assert (status, problem) == (413, "/problems/file_too_large")
        assert all(value in detail for value in ("a.pdf", "1 MB", "PARSEGATE_MAX_FILE_MB"))
        assert "'colour'" in refused(("a.pdf", b"x"), colour="red")[2]
        assert refused(*[("a.txt", b"x")] * (MAX_FILES + 1))[0] == 422
        assert refused(("a.txt", b"x"), tier="gold")[0] == 422
        assert http.post("/v1/quote", content=b"x", headers={"Content-Type": "text/plain"}).status_code == 415
        assert http.post("/v1/quote", content=b"{", headers=JSON).status_code == 400
        assert http.post("/v1/quote", content=b"[]", headers=JSON).status_code == 422
        assert len(quoted(http, *[("a.txt", b"x")] * MAX_FILES)["files"]) == MAX_FILES
        assert gateway.files() == set()


def test_page_ranges_are_not_parsed_again_for_each_of_ten_thousand_documents(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each has another length; what is the same for all of them is worked out once."""
    parse = Mock(wraps=page_ranges.parse_target_pages)
    for module in (page_ranges, page_sets):
        monkeypatch.setattr(module, "parse_target_pages", parse)
    pages = ",".join(str(number) for number in range(1, 1000, 2))[:4000].rsplit(",", 1)[0]
    body = {
        "documents": [{"pages": 1000 + number} for number in range(10_000)],
        "options": {"page_ranges": {"target_pages": pages}},
    }
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        result = gateway.client(TokenScope.READ).post("/v1/quote", json=body).raise_for_status().json()
    assert 0 < parse.call_count < 10
    assert (len(result["files"]), result["pages"]) == (10_000, 10_000 * len(pages.split(",")))


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
def test_a_quote_says_what_is_missing(gateway: Gateway, monkeypatch: pytest.MonkeyPatch) -> None:
    http = gateway.client(TokenScope.READ)
    form = http.post("/v1/quote", files={"tier": (None, "fast")})
    assert (form.status_code, form.json()["type"]) == (422, "/problems/file_missing")
    result = http.post("/v1/quote", json={"documents": [{"filename": "a.pdf"}]})
    assert (result.status_code, "pages" in result.json()["detail"]) == (422, True)
    monkeypatch.setattr("tempfile.tempdir", "/nowhere")
    assert http.post("/v1/quote", files={"file": ("a.txt", b"A note.")}).status_code == 503, "no room to read it"


def test_a_file_without_a_price_is_named_and_the_others_are_quoted(gateway: Gateway) -> None:
    files = [("talk.flac", b"fLaC"), ("a.pdf", pdf(3)), ("empty.txt", b""), ("short.pdf", pdf(1))]
    result = quoted(gateway.client(), *files, tier="fast", options='{"page_ranges": {"target_pages": "2-3"}}')
    assert [(file["filename"], file.get("error"), file["credits"], file["fits"]) for file in result["files"]] == [
        ("talk.flac", "not_priced", 0, False),
        ("a.pdf", None, 2, True),
        ("empty.txt", "file_empty", 0, False),
        ("short.pdf", "no_such_pages", 0, False),
    ]
    assert (result["pages"], result["credits"], result["fits"]) == (2, 2, True)


def test_a_quote_shows_the_headroom_that_the_budget_allows(gateway: Gateway) -> None:
    limit(GLOBAL_DAY, 100)
    reserve_credits(60)
    options = '{"page_ranges": {"max_pages": 1000000}}'
    (file,) = quoted(gateway.client(), ("a.txt", b"page\f" * 10), tier="fast", options=options)["files"]
    assert (file["estimated_pages"], file["pages"], file["credits"], file["fits"]) == (10, 40, 40, True)


def test_the_quote_command_continues_after_a_file_without_a_price(gateway: Gateway, tmp_path: Path) -> None:
    names = [*(f"{number}.csv" for number in range(MAX_FILES_PER_REQUEST)), "film.mov"]
    for name in names:
        (tmp_path / name).write_text("a,b\n1,2\n")
    environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.READ)}
    paths = [str(tmp_path / name) for name in names]
    result = CliRunner().invoke(quote, [*paths, "--json"], env=environment)
    files = json.JSONDecoder().raw_decode(result.stdout, result.stdout.index("{\n"))[0]["files"]  # among log lines
    assert (result.exit_code, [file["filename"] for file in files]) == (1, names)
    assert (files[0]["sheets"], files[0]["estimated_pages"], files[-1]["error"]) == (1, 2, "not_priced")
    assert "film.mov" in CliRunner().invoke(quote, paths[-2:], env=environment).stdout
