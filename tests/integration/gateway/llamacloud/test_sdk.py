"""The LlamaCloud API, tested with the unmodified official SDK.

Parsegate runs in real mode with the simulator as its provider. The simulator's SDK tests run here too, except those for
simulator-only settings.
"""

import hmac
import json
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import llama_cloud
import pytest
from llama_cloud import LlamaCloud

from gateway.dependencies import host_now
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.admin.tokens import TokenScope, create_token
from models.db.database import close_connection, open_database
from tests.conftest import fresh_database, fresh_vhost
from tests.support.decoy import SECOND_LOOPBACK, decoy_server
from tests.support.provider.sdk_contract import (  # noqa: F401 - pytest runs them here
    test_a_file_is_uploaded_found_linked_and_deleted,
    test_content_metadata_links_to_the_content,
    test_delete_removes_a_finished_job_but_keeps_its_charge,
    test_expand_returns_only_the_requested_fields,
    test_fast_has_no_markdown,
    test_files_are_listed_by_filter_and_page,
    test_impossible_page_ranges_are_refused,
    test_max_rows_per_table_splits_a_sheet_at_no_extra_cost,
    test_only_the_pages_asked_for_are_parsed_and_billed,
    test_pagination_is_stable_while_jobs_are_added,
    test_parse_by_file_id_gives_the_documents_own_text,
    test_parse_by_source_url,
    test_parse_by_upload_in_one_call,
    test_sdk_parse_helper_uploads_and_polls,
    test_the_async_client,
    test_the_list_filters_pages_and_carries_user_metadata,
    test_the_newest_options_are_accepted,
    test_user_metadata_is_limited,
)
from tests.support.provider.simulator_control import QUICK, Provider, Received, Receiver, finished, parse, until, upload
from tests.support.system.processes import Program

pytestmark = pytest.mark.tier("full")  # the SDK polls once a second

pytest_plugins = ["tests.support.provider.simulator_fixtures"]


@dataclass(frozen=True)
class Running:
    """A running Parsegate: its URL, simulator, settings and working directory."""

    url: str
    simulator: RunningSimulator
    settings: dict[str, str]
    folder: Path


@pytest.fixture(scope="module", params=["embedded", "distributed"])
def running(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    folder = tmp_path_factory.mktemp("drop-in")
    with ExitStack() as stack:
        simulator = stack.enter_context(serve(SimulatorSettings(**QUICK, parse_limit="500/1", upload_limit="500/1")))
        settings = {
            "PARSEGATE_DATA_DIR": str(folder / "data"),
            "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
            "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
            "PARSEGATE_PARSE_LIMIT": "500/1",
            "PARSEGATE_UPLOAD_LIMIT": "500/1",
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
        }
        if request.param == "distributed":
            settings["PARSEGATE_AMQP_URL"] = stack.enter_context(fresh_vhost())
            settings["PARSEGATE_DATABASE_URL"] = stack.enter_context(fresh_database())
            settings["PARSEGATE_SECRET_KEY"] = "0123456789abcdef" * 4
        up = stack.enter_context(Program("up", "--port", "0", folder=folder, environment=settings))
        yield Running(up.ready_url(), simulator, settings, folder)


@pytest.fixture
def provider(running: Running) -> Provider:
    """A tenant of its own for each case, so that none sees another's jobs."""
    name = f"t{uuid4().hex[:12]}"
    # As `parsegate token create` does, whose process would take longer than most cases.
    open_database(running.settings.get("PARSEGATE_DATABASE_URL") or f"sqlite:///{running.folder}/data/parsegate.db")
    token = create_token(name, TokenScope.SUBMIT, now=host_now(), tenant=name)
    close_connection()
    found = Provider(running.url, running.simulator.base_url, token, job_ids="")
    found.reset()
    return found


@pytest.fixture
def sdk(provider: Provider) -> Iterator[LlamaCloud]:
    with provider.sdk() as client:
        yield client


def test_sdk_job_is_visible_in_native_api(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    job = parse(sdk, upload(sdk, pdf))
    done = finished(sdk, job, ["usage", "job_metadata"])
    shown = httpx.get(
        f"{provider.base_url}/v1/documents/{job}", headers={"Authorization": f"Bearer {provider.key}"}
    ).json()
    assert (shown["job_id"], shown["state"], shown["credits"]) == (job, "completed", 9)
    assert (done.job.user_metadata, done.job.usage and done.job.usage.credits) == ({"parsegate_provenance": "real"}, 9)
    raw = sdk.parsing.with_raw_response.get(job)
    assert raw.headers["parsegate-provenance"] == "real"


def test_the_same_work_is_paid_once(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    finished(sdk, parse(sdk, upload(sdk, pdf)))
    done = finished(sdk, parse(sdk, upload(sdk, pdf)), ["usage", "text_full"])
    assert done.job.user_metadata == {"parsegate_provenance": "cached"}
    assert (done.job.usage and done.job.usage.credits, "banana" in (done.text_full or "")) == (0, True)
    assert provider.stats()["credits_billed"] == 9


def test_llamaindexs_reader_loads_documents(provider: Provider, pdf: Path) -> None:
    """Call by call as `llama-parse` 0.6.94 makes them: it can't be installed beside the official SDK."""
    headers = {"Authorization": f"Bearer {provider.key}"}
    usual = {"from_python_package": "true", "language": "en", "save_images": "true", "line_level_bounding_box": "false"}
    with httpx.Client(base_url=provider.base_url, headers=headers, timeout=30) as reader:

        def start(**options: str) -> httpx.Response:
            content = {"file": (pdf.name, pdf.read_bytes(), "application/pdf")}
            return reader.post("/api/parsing/upload", files=content, data=usual | options)

        def ended(job: str) -> str | None:
            status = reader.get(f"/api/parsing/job/{job}").json()["status"]
            return None if status == "PENDING" else str(status)

        job = start(max_pages="2", language="de").raise_for_status().json()["id"]
        assert until(lambda: ended(job), "the end") == "SUCCESS"
        result = f"/api/parsing/job/{job}/result"
        assert "banana" in reader.get(f"{result}/markdown").json()["markdown"]
        assert "banana" in reader.get(f"{result}/text").json()["text"].split("\n---\n")[1]
        assert [page["page"] for page in reader.get(f"{result}/json").json()["pages"]] == [1, 2]
        assert reader.get(f"{result}/structured").status_code == 404
        again = {"max_pages": "2", "language": "de"}
        assert start(**again).json()["id"] == job, "it sends a call again whose answer it missed, and does not say so"
        reader.delete(f"/api/v2/parse/{job}").raise_for_status()
        assert start(**again).json()["id"] != job
        for refused in (
            {"structured_output": "true"},
            {"extract_layout": "true"},
            {"max_pages": "-1"},
            {"tier": "none"},
        ):
            assert start(**refused).status_code == 422


def test_timestamp_without_offset_is_utc(sdk: LlamaCloud, pdf: Path) -> None:
    """Clients send these when they use `datetime.utcnow()` or format a timestamp with `str`."""
    job = parse(sdk, upload(sdk, pdf))
    now = datetime.now(UTC).replace(tzinfo=None)
    for end in (now + timedelta(hours=1), "2099-01-01 00:00"):
        found = sdk.parsing.list(created_at_on_or_after=now - timedelta(hours=1), created_at_on_or_before=end)
        assert [row.id for row in found] == [job]
    assert list(sdk.parsing.list(created_at_on_or_after=now + timedelta(hours=1))) == []


def test_every_version_that_is_listed_can_be_asked_for(sdk: LlamaCloud, pdf: Path) -> None:
    versions = sdk.parsing.list_versions()
    assert versions.latest.cost_effective == versions.cost_effective[0]
    file = upload(sdk, pdf)
    for version in versions.cost_effective:
        assert finished(sdk, parse(sdk, file, version=version)).job.status == "COMPLETED"


def test_a_call_that_the_sdk_repeats_makes_one_job(provider: Provider, pdf: Path) -> None:
    headers = {"Authorization": f"Bearer {provider.key}"}
    with provider.sdk() as sdk, httpx.Client(base_url=provider.base_url, headers=headers) as http:
        body = {"tier": "fast", "version": "latest", "file_id": upload(sdk, pdf)}

        def create(repeats: int, path: str = "/api/v2/parse", **changes: Any) -> str:
            headers = {"x-stainless-retry-count": str(repeats)}
            return str(http.post(path, json=body | changes, headers=headers).raise_for_status().json()["id"])

        first = create(0)
        assert [create(1), create(2)] == [first, first]
        assert create(1, user_metadata={"a": "b"}) != first
        second = create(0)
        assert second != first
        assert create(1) == second
        form = {"configuration": json.dumps({"tier": "fast", "version": "latest"})}
        made = [
            http.post(
                "/api/v2/parse/upload",
                data=form,
                files={"file": ("three.pdf", pdf.read_bytes())},
                headers={"x-stainless-retry-count": repeats},
            ).json()["id"]
            for repeats in ("0", "1", "0")
        ]
        assert made[0] == made[1] != made[2]
        assert len(list(sdk.parsing.list())) == 5


def hook(receiver: Receiver, path: str = "/hook", **options: Any) -> dict[str, Any]:
    return {"webhook_url": receiver.url + path, "webhook_signing_secret": "the caller's own", **options}


def wait_for_events(receiver: Receiver, count: int) -> list[Received]:
    """Wait for `count` events and check that there are no more."""
    until(lambda: len(receiver.received) >= count, f"{count} events")
    assert len(receiver.received) == count
    return list(receiver.received)


@pytest.mark.parametrize(("output_format", "is_string"), [(None, True), ("string", True), ("json", False)])
def test_a_webhook_is_posted_as_llamacloud_posts_it(
    sdk: LlamaCloud, receiver: Receiver, pdf: Path, output_format: str | None, is_string: bool
) -> None:
    options: dict[str, Any] = {"webhook_events": ["parse.success"], "webhook_headers": {"X-Ours": "kept", "X-N": 3}}
    if output_format is not None:
        options["webhook_output_format"] = output_format
    job = parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver, **options)])
    (received,) = wait_for_events(receiver, 1)
    assert isinstance(json.loads(received.body), str) is is_string
    event = received.event()
    assert (event["event_type"], event["data"]) == ("parse.success", {"id": job, "job_id": job})
    signature = hmac.new(b"the caller's own", received.body, sha256).hexdigest()
    assert received.headers["lc-signature"] == f"sha256={signature}"
    assert received.headers["content-type"] == "application/json"
    assert received.headers["x-webhook-event-type"] == "parse.success"
    assert received.headers["x-webhook-event-id"] == event["event_id"]
    assert (received.headers["x-ours"], received.headers["x-n"]) == ("kept", "3")


def test_webhook_without_secret_is_unsigned_and_reserved_headers_cannot_be_set(
    sdk: LlamaCloud, receiver: Receiver, pdf: Path
) -> None:
    headers = {"X-Webhook-Event-Type": "forged", "User-Agent": "forged", "LC-Signature": "sha256=forged"}
    wanted = {"webhook_url": receiver.url, "webhook_events": ["parse.success"], "webhook_headers": headers}
    parse(sdk, upload(sdk, pdf), webhook_configurations=[wanted])
    (received,) = wait_for_events(receiver, 1)
    assert "lc-signature" not in received.headers
    assert received.headers["x-webhook-event-type"] == "parse.success"
    assert received.headers["user-agent"] == "llamaindex-webhook-service/1.0"


def test_each_webhook_gets_subscribed_events_once_and_failures_are_retried(
    sdk: LlamaCloud, receiver: Receiver, pdf: Path
) -> None:
    receiver.statuses[:] = [500]
    wanted: Any = [
        hook(receiver, "/all", webhook_output_format="json"),
        hook(receiver, "/all"),
        hook(receiver, "/end", webhook_events=["parse.success", "parse.error"]),
    ]
    sdk.parsing.create(upload_file=pdf, tier="fast", version="latest", webhook_configurations=wanted)
    received = wait_for_events(receiver, 8)
    types = Counter((one.path, one.event()["event_type"]) for one in received)
    first = received[0].event()["event_type"]
    assert types - Counter({("/all", first): 1}) == Counter(
        {
            ("/all", "parse.pending"): 2,
            ("/all", "parse.running"): 2,
            ("/all", "parse.success"): 2,
            ("/end", "parse.success"): 1,
        }
    )
    again = [one.body for one in received if one.event()["event_id"] == received[0].event()["event_id"]]
    assert again[0] == again[1]


def test_cancelled_and_failed_jobs_have_events_of_their_own(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path, tmp_path: Path
) -> None:
    wanted = [hook(receiver, webhook_events=["parse.error", "parse.cancelled", "parse.partial_success"])]
    broken = tmp_path / "broken.pdf"
    broken.write_bytes(b"%PDF-1.4 broken")
    parse(sdk, upload(sdk, broken), webhook_configurations=wanted)
    wait_for_events(receiver, 1)
    provider.faults(job_stuck=1)
    sdk.parsing.cancel(parse(sdk, upload(sdk, pdf), webhook_configurations=wanted))
    assert [one.event()["event_type"] for one in wait_for_events(receiver, 2)] == ["parse.error", "parse.cancelled"]
    provider.faults(job_stuck=0)


def test_a_job_that_is_tried_again_keeps_its_webhooks_and_metadata(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, tmp_path: Path
) -> None:
    broken = tmp_path / "broken.pdf"
    broken.write_bytes(b"%PDF-1.4 broken once more")
    wanted = [hook(receiver, webhook_events=["parse.error"])]
    job = parse(sdk, upload(sdk, broken), webhook_configurations=wanted, user_metadata={"policy": "7"})
    wait_for_events(receiver, 1)
    url, token = f"{provider.base_url}/v1/documents/{job}/retry", {"Authorization": f"Bearer {provider.key}"}
    again = httpx.post(url, headers=token).raise_for_status().json()["job_id"]
    assert wait_for_events(receiver, 2)[1].event()["data"]["job_id"] == again != job
    metadata = sdk.parsing.get(again).job.user_metadata
    assert metadata is not None
    assert metadata["policy"] == "7"


@pytest.mark.parametrize(
    "wanted",
    [
        {"webhook_url": "http://[broken"},
        {"webhook_url": 7},
        {"webhook_headers": {"Host": "other"}},
        {"webhook_headers": {"X-A": "a\r\nX-B: b"}},
        {"webhook_headers": {"X-A": "é"}},
        {"webhook_url": "http://xn--a/"},
        {"webhook_events": ["parse.sucess"]},
        {"webhook_output_format": "xml"},
    ],
    ids=str,
)
def test_invalid_webhook_configuration_is_rejected(sdk: LlamaCloud, receiver: Receiver, pdf: Path, wanted: Any) -> None:
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        parse(sdk, upload(sdk, pdf), webhook_configurations=[{"webhook_url": receiver.url, **wanted}])
    assert list(sdk.parsing.list()) == []


def test_a_private_webhook_url_is_refused(sdk: LlamaCloud, pdf: Path) -> None:
    with decoy_server(SECOND_LOOPBACK) as decoy:
        for url in (decoy.url, pdf.as_uri()):
            with pytest.raises(llama_cloud.UnprocessableEntityError):
                parse(sdk, upload(sdk, pdf), webhook_configurations=[{"webhook_url": url}])
    assert list(sdk.parsing.list()) == []


def test_webhook_secrets_and_headers_are_not_stored_in_plaintext(
    running: Running, sdk: LlamaCloud, receiver: Receiver, pdf: Path
) -> None:
    secret, header = f"secret-{uuid4()}", f"header-{uuid4()}"
    wanted = [hook(receiver, webhook_signing_secret=secret, webhook_headers={"Authorization": header})]
    finished(sdk, parse(sdk, upload(sdk, pdf), webhook_configurations=wanted))
    until(lambda: any(one.event()["event_type"] == "parse.success" for one in receiver.received), "the last event")
    assert {one.headers["authorization"] for one in receiver.received} == {header}
    kept = b"".join(path.read_bytes() for path in running.folder.rglob("*") if path.is_file())
    assert secret.encode() not in kept
    assert header.encode() not in kept


def start_stuck_job(sdk: LlamaCloud, provider: Provider, pdf: Path) -> str:
    """Wait until the provider has it. A create call that is still under way would be counted in the next test."""
    provider.faults(job_stuck=1)
    job = parse(sdk, upload(sdk, pdf), disable_cache=True)
    until(lambda: provider.stats()["jobs_created"], "the job at the provider")
    return job


def test_cancel_stops_only_unfinished_jobs(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    job = start_stuck_job(sdk, provider, pdf)
    assert sdk.parsing.cancel(job).status == "CANCELLED"
    with pytest.raises(llama_cloud.BadRequestError, match="terminal state"):
        sdk.parsing.cancel(job)
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.parsing.cancel(str(uuid4()))
    provider.faults(job_stuck=0)


def test_only_finished_jobs_can_be_deleted(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    job = start_stuck_job(sdk, provider, pdf)
    with pytest.raises(llama_cloud.BadRequestError, match="terminal state"):
        sdk.parsing.delete(job)
    sdk.parsing.cancel(job)
    assert sdk.parsing.delete(job).id == job
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.parsing.delete(job)
    provider.faults(job_stuck=0)


@pytest.mark.parametrize(
    ("order", "words"),
    [
        ({"configuration_id": "cfg-1"}, "configuration_id.*not_priced"),
        ({"webhook_configuration_ids": ["whc-1"]}, "webhook_configuration_ids"),
        ({"processing_options": {"specialized_chart_parsing": "agentic"}}, "specialized_chart_parsing"),
        ({"tier": "platinum"}, "platinum"),
    ],
)
def test_unpriceable_request_is_rejected_with_reason(
    sdk: LlamaCloud, provider: Provider, pdf: Path, order: dict[str, Any], words: str
) -> None:
    with pytest.raises(llama_cloud.UnprocessableEntityError, match=words):
        parse(sdk, upload(sdk, pdf), **order)
    assert provider.stats()["jobs_created"] == 0


def test_tenants_do_not_see_each_other(sdk: LlamaCloud, provider: Provider, running: Running, pdf: Path) -> None:
    file = upload(sdk, pdf)
    job = parse(sdk, file)
    made = Program(
        *("token", "create", "--name", f"o{provider.key[-8:]}", "--scope", "submit", "--tenant", "another"),
        folder=running.folder,
        environment=running.settings,
    )
    assert made.process.wait(timeout=60) == 0, made.output
    with provider.sdk(made.output.strip()) as other:
        calls: list[Callable[[], object]] = [
            lambda: other.parsing.get(job),
            lambda: other.parsing.cancel(job),
            lambda: parse(other, file),
            lambda: other.files.retrieve(file),
            lambda: other.files.delete(file),
            lambda: other.files.content(file),
        ]
        for call in calls:
            with pytest.raises(llama_cloud.NotFoundError):
                call()
        assert list(other.parsing.list(job_ids=[job])) == []
    with provider.sdk("llx-nobody") as nobody, pytest.raises(llama_cloud.AuthenticationError):
        nobody.parsing.get(job)


@pytest.mark.parametrize(
    "path",
    [
        "/api/v2/parse?page_size=0000000019999",
        "/api/v2/parse?page_size=" + "9" * 30,
        "/api/v2/parse?page_size=" + "1" * 5000,
        "/api/v2/parse?page_size=-1",
        "/api/v2/parse?page_token=MDAwMS0wMS0wMVQwMDowMDowMCsxNDowMCA2ZjFjMmYwZS0wMDAwLTQwMDAtODAwMC0wMDAwMDAwMDAwMDA",
        "/api/v2/parse?created_at_on_or_after=0001-01-01T00:00:00%2B14:00",
        "/api/v2/parse?created_at_on_or_after=2026-11-25T00:00:00Z&created_at_on_or_before=2026-11-24T00:00:00Z",
        "/api/v2/parse?status=DONE",
        "/api/v1/beta/files?page_size=" + "9" * 30,
        "/api/v1/beta/files?page_token=W10",
        "/api/v1/beta/files?page_token=%00",
        "/api/v1/beta/files?order_by=bytes",
        "/api/v1/beta/files?external_file_id=%00",
    ],
)
def test_invalid_query_parameters_are_rejected(provider: Provider, path: str) -> None:
    answer = httpx.get(provider.base_url + path[:6000], headers={"Authorization": f"Bearer {provider.key}"})
    assert answer.status_code == 422, answer.text


@pytest.mark.parametrize("seconds", ["00000000199999999", "9" * 40, "0", "x", str(8 * 24 * 3600)])
def test_invalid_link_expiry_is_rejected(sdk: LlamaCloud, provider: Provider, pdf: Path, seconds: str) -> None:
    path = f"/api/v1/beta/files/{upload(sdk, pdf)}/content?expires_at_seconds={seconds}"
    answer = httpx.get(provider.base_url + path, headers={"Authorization": f"Bearer {provider.key}"})
    assert answer.status_code == 422


@pytest.mark.parametrize("body", ["[]", "null", "7", '"x"', '{"tier": 7}', '{"tier": "fast", "version": "latest"}'])
def test_invalid_bodies_are_rejected(provider: Provider, body: str) -> None:
    headers = {"Authorization": f"Bearer {provider.key}", "Content-Type": "application/json"}
    for path in ("/api/v2/parse", "/api/v1/beta/files/query"):
        answer = httpx.post(provider.base_url + path, content=body, headers=headers)
        assert answer.status_code == 422 or path.endswith("query"), answer.text
        assert answer.status_code < 500


def test_a_refused_upload_leaves_nothing(running: Running, provider: Provider) -> None:
    form = {"purpose": "parse", "external_file_id": "a\0b"}
    headers = {"Authorization": f"Bearer {provider.key}"}
    before = set(running.folder.rglob("uploads/*"))
    url = f"{provider.base_url}/api/v1/beta/files"
    answer = httpx.post(url, data=form, files={"file": ("a.txt", b"text")}, headers=headers)
    assert answer.status_code == 422
    assert set(running.folder.rglob("uploads/*")) == before


def test_pagination_continues_after_cursor_file_is_deleted(sdk: LlamaCloud, tmp_path: Path) -> None:
    ids = []
    for name in ("b.txt", "a.txt", "c.txt"):
        (tmp_path / name).write_text(name)
        ids.append(upload(sdk, tmp_path / name))
    for order_by, second in ((None, ids[1]), ("name", ids[0])):
        first = sdk.files.list(page_size=1, order_by=order_by) if order_by else sdk.files.list(page_size=1)
        gone = first.items[0].id
        sdk.files.delete(gone)
        assert first.get_next_page().items[0].id == second
        ids = [one for one in ids if one != gone]


def test_job_completes_after_its_source_file_is_deleted(sdk: LlamaCloud, pdf: Path) -> None:
    file = upload(sdk, pdf)
    job = parse(sdk, file, disable_cache=True)
    sdk.files.delete(file)
    assert "banana" in (finished(sdk, job, ["text_full"]).text_full or "")
