"""Each simulator fault at rate 1: the response the caller sees and the resulting provider state."""

import json
import re
import socket
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx
import llama_cloud
import pytest
from llama_cloud import LlamaCloud

from llamaparse.simulator import FAULTS, SimulatorSettings, serve
from tests.support.provider.simulator_control import (
    API_KEY,
    QUICK,
    Provider,
    Receiver,
    credits_of,
    finished,
    parse,
    until,
    upload,
)
from tests.support.provider.simulator_webhooks import hook, settled, signature_of
from tests.support.samples.long_sheets import LAST_ROW, sheet_of
from tests.support.system.processes import Program
from tests.support.waiting import poll_ticks

pytest_plugins = ["tests.support.provider.simulator_fixtures"]


def jobs_created(provider: Provider) -> int:
    made: int = provider.stats()["jobs_created"]
    return made


def raw_response(provider: Provider, request: bytes) -> bytes:
    """Send the request over a raw socket and read until the server closes it."""
    address = urlsplit(provider.base_url)
    with socket.create_connection((str(address.hostname), address.port or 0), timeout=10) as connection:
        connection.sendall(request)
        received = b""
        while chunk := connection.recv(65536):
            received += chunk
        return received


def raw_create(file_id: str) -> bytes:
    body = json.dumps({"file_id": file_id, "tier": "fast", "version": "latest"}).encode()
    head = (
        f"POST /api/v2/parse HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {API_KEY}\r\nContent-Length: {len(body)}\r\n"
    )
    return head.encode() + b"\r\n" + body


def test_every_fault_has_a_test() -> None:
    variants = Path(__file__).with_name("test_variants.py").read_text()
    tests = {*globals(), *re.findall(r"^def (test_\w+)", variants, re.MULTILINE)}
    untested = [name for name in FAULTS if f"test_{name.replace('-', '_')}" not in tests]
    assert untested == []


def test_simulators_with_one_seed_behave_the_same(start_program: Callable[..., Program]) -> None:
    """Includes a simulator started from the command line."""

    def answers(url: str) -> list[int]:
        with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {API_KEY}"}) as http:
            return [http.get("/api/v2/parse").status_code for _ in range(30)]

    def answers_with(seed: int) -> list[int]:
        with serve(SimulatorSettings(seed=seed, faults={"unauthorized": 0.5})) as server:
            return answers(server.base_url)

    started = start_program("simulator", "--port", "0", "--seed", "7", "--fault", "unauthorized=0.5")
    assert answers(started.ready_url()) == answers_with(7)
    assert answers_with(7) != answers_with(8)


# Any call


def test_reset(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(reset=1)
    with pytest.raises(llama_cloud.APIConnectionError):
        parse(sdk, file)
    with pytest.raises(ConnectionResetError):
        raw_response(provider, raw_create(file))
    assert jobs_created(provider) == 0


def test_html_error(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(html_error=1)
    with pytest.raises(llama_cloud.InternalServerError) as failed:
        parse(sdk, file)
    assert failed.value.status_code == 502
    assert failed.value.response.headers["content-type"] == "text/html"
    assert failed.value.response.text.startswith("<html>")
    assert jobs_created(provider) == 0


def test_truncated_json(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(truncated_json=1)
    with pytest.raises(json.JSONDecodeError):
        parse(sdk, file)
    assert jobs_created(provider) == 1


def test_slow(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(slow=1)
    with pytest.raises(llama_cloud.APITimeoutError):
        sdk.with_options(timeout=0.1).parsing.create(file_id=file, tier="fast", version="latest")
    assert any(jobs_created(provider) for _ in poll_ticks(QUICK["slow_s"] / 2)), (
        "the answer is slow, not the job's making"
    )
    assert jobs_created(provider) == 1
    began = time.monotonic()
    list(sdk.parsing.list())
    assert time.monotonic() - began >= QUICK["slow_s"]


def test_too_many_requests(sdk: LlamaCloud, provider: Provider) -> None:
    provider.faults(too_many_requests=1)
    with pytest.raises(llama_cloud.RateLimitError) as refused:
        list(sdk.parsing.list())
    assert "retry-after" not in refused.value.response.headers
    assert provider.stats()["answers_429"] == 1


def test_unauthorized(sdk: LlamaCloud, provider: Provider) -> None:
    provider.faults(unauthorized=1)
    with pytest.raises(llama_cloud.AuthenticationError):
        list(sdk.parsing.list())


# Creating a job


def test_payment_required(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(payment_required=1)
    file = upload(sdk, pdf)
    with pytest.raises(llama_cloud.APIStatusError) as refused:
        parse(sdk, file)
    assert refused.value.status_code == 402
    assert jobs_created(provider) == 0


def test_create_500_before(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(create_500_before=1)
    with pytest.raises(llama_cloud.InternalServerError) as failed:
        parse(sdk, file)
    assert failed.value.response.json()["correlation_id"]
    assert jobs_created(provider) == 0


def test_create_500_after(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(create_500_after=1)
    with pytest.raises(llama_cloud.InternalServerError):
        parse(sdk, file, user_metadata={"parsegate_attempt": "a"})
    assert provider.stats()["by_parsegate_attempt"] == {"a": 1}
    assert [row.user_metadata for row in sdk.parsing.list()] == [{"parsegate_attempt": "a"}]


def test_create_answer_lost(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(create_answer_lost=1)
    with pytest.raises(llama_cloud.APIConnectionError):
        parse(sdk, file)
    assert jobs_created(provider) == 1
    assert raw_response(provider, raw_create(file)) == b""
    assert jobs_created(provider) == 2


def test_create_answer_late(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(create_answer_late=1)
    with pytest.raises(llama_cloud.APIConnectionError):
        parse(sdk, file)
    assert jobs_created(provider) == 0
    assert until(lambda: jobs_created(provider), "the late job") == 1


def test_create_504_late_job(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(create_504_late_job=1)
    with pytest.raises(llama_cloud.InternalServerError) as failed:
        parse(sdk, file)
    assert failed.value.status_code == 504
    assert jobs_created(provider) == 0
    assert until(lambda: jobs_created(provider), "the late job") == 1


def test_sdk_retries_create_duplicate_jobs(provider: Provider, pdf: Path) -> None:
    """This is why the gateway never retries a create that is in doubt."""
    with provider.sdk(max_retries=1) as sdk:
        file = upload(sdk, pdf)
        provider.faults(create_500_after=1)
        with pytest.raises(llama_cloud.InternalServerError):
            parse(sdk, file)
    assert jobs_created(provider) == 2


def test_webhook_before_answer(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(webhook_before_answer=1)
    job = parse(sdk, file, webhook_configurations=[hook(receiver)])
    answered = time.monotonic()
    assert receiver.types() == ["parse.pending", "parse.running", "parse.success"]
    assert receiver.received[-1].event()["data"]["id"] == job
    assert receiver.received[-1].at < answered


def test_upload_500(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(upload_500=1)
    with pytest.raises(llama_cloud.InternalServerError):
        upload(sdk, pdf)
    assert (provider.stats()["uploads"], provider.stats()["files"]) == (0, 0)


# Job lifecycle


def test_job_stuck(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    file = upload(sdk, pdf)
    provider.faults(job_stuck=1)
    stuck = parse(sdk, file)
    provider.faults(job_stuck=0)
    finished(sdk, parse(sdk, file))
    assert sdk.parsing.get(stuck).job.status == "PENDING"
    assert provider.stats()["jobs"]["PENDING"] == 1


def test_job_timeout(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_timeout=1)
    done = finished(sdk, parse(sdk, upload(sdk, pdf)))
    assert (done.job.status, done.job.error_message) == ("FAILED", "TIMEOUT")
    assert provider.stats()["credits_billed"] == 0


def test_job_fails(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_fails=1)
    done = finished(sdk, parse(sdk, upload(sdk, pdf)))
    assert (done.job.status, done.job.error_message) == ("FAILED", "INTERNAL_ERROR")
    assert provider.stats()["credits_billed"] == 0


def test_failure_billed(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_fails=1, failure_billed=1)
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 9
    assert provider.stats()["credits_billed"] == 9


def test_list_lag(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(list_lag=1)
    job = parse(sdk, upload(sdk, pdf))
    assert sdk.parsing.get(job).job.id == job
    assert list(sdk.parsing.list()) == []
    (row,) = until(lambda: list(sdk.parsing.list()), "the job in the list")
    assert row.id == job


def test_usage_never(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(usage_never=1)
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) is None
    assert provider.stats()["credits_billed"] == 9


def test_usage_zero(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(usage_zero=1)
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 0
    assert provider.stats()["credits_billed"] == 9


def test_usage_zero_once(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(usage_zero_once=1)
    job = parse(sdk, upload(sdk, pdf))
    assert [credits_of(sdk, job) for _ in range(3)] == [0, 9, 9]


def test_usage_wrong(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(usage_wrong=1)
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 18
    assert provider.stats()["credits_billed"] == 18


def test_range_billed_as_whole(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(range_billed_as_whole=1)
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf), page_ranges={"target_pages": "2"})) == 9
    assert provider.stats()["credits_billed"] == 9


# Long polls


def test_long_poll_missing(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(long_poll_missing=1)
    job_id = parse(sdk, upload(sdk, pdf))
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.parsing.get_completion(job_id)
    assert finished(sdk, job_id).job.status == "COMPLETED"


def test_long_poll_skipped(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    provider.faults(job_stuck=1, long_poll_skipped=1)
    response = sdk.parsing.with_raw_response.get_completion(parse(sdk, upload(sdk, pdf)))
    assert (response.headers["X-Wait-Outcome"], response.parse().job.status) == ("skipped", "PENDING")


# Reading a document

PICTURE = "Before.\n\n![Logo](data:image/png;base64," + "QUJD" * 2000 + ")\n\nAfter."


def parse_file(sdk: LlamaCloud, path: Path, content: bytes) -> Any:
    path.write_bytes(content)
    return finished(sdk, parse(sdk, upload(sdk, path)), ["text", "usage"])


def test_long_page_whole(sdk: LlamaCloud, provider: Provider, tmp_path: Path) -> None:
    provider.faults(long_page_whole=1)
    assert LAST_ROW in parse_file(sdk, tmp_path / "a.xlsx", sheet_of(100)).text.pages[0].text


def test_long_page_refused(sdk: LlamaCloud, provider: Provider, tmp_path: Path) -> None:
    provider.faults(long_page_refused=1)
    assert parse_file(sdk, tmp_path / "a.xlsx", sheet_of(100)).job.error_message == "DOCUMENT_TOO_LARGE"
    assert parse_file(sdk, tmp_path / "b.xlsx", sheet_of(30)).job.status == "COMPLETED"


def test_markdown_pictures_drawn(sdk: LlamaCloud, provider: Provider, tmp_path: Path) -> None:
    provider.faults(markdown_pictures_drawn=1)
    result = parse_file(sdk, tmp_path / "a.md", PICTURE.encode())
    (page,) = result.text.pages
    assert "Before.\n\nLogo\n\nAfter." in page.text
    assert result.job.usage.credits == 3


def test_markdown_refused(sdk: LlamaCloud, provider: Provider, tmp_path: Path) -> None:
    provider.faults(markdown_refused=1)
    assert parse_file(sdk, tmp_path / "a.md", b"Text.").job.error_message == "UNSUPPORTED_FILE_TYPE"
    assert parse_file(sdk, tmp_path / "a.txt", b"Text.").job.status == "COMPLETED"


# Webhooks


def run_job_with_webhook(sdk: LlamaCloud, receiver: Receiver, pdf: Path) -> None:
    """Run a job to completion, subscribed to all webhook events."""
    finished(sdk, parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver)]))


def test_webhook_lost(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_lost=1)
    run_job_with_webhook(sdk, receiver, pdf)
    counts = settled(provider, 3)
    assert (receiver.received, counts["lost"], counts["sent"]) == ([], 3, 0)


def test_webhook_doubled(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_doubled=1)
    run_job_with_webhook(sdk, receiver, pdf)
    counts = settled(provider, 3)
    assert (counts["doubled"], counts["sent"], counts["delivered"]) == (3, 6, 6)
    bodies = [received.body for received in receiver.received]
    assert all(bodies.count(body) == 2 for body in bodies)


def test_webhook_late(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_late=1)
    began = time.monotonic()
    run_job_with_webhook(sdk, receiver, pdf)
    assert settled(provider, 3)["late"] == 3
    assert min(received.at for received in receiver.received) - began >= QUICK["webhook_late_s"]


def test_webhook_reordered(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_reordered=1)
    run_job_with_webhook(sdk, receiver, pdf)
    assert settled(provider, 3)["reordered"] == 3
    assert receiver.types() == ["parse.success", "parse.running", "parse.pending"]


def test_webhook_badly_signed(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_badly_signed=1)
    run_job_with_webhook(sdk, receiver, pdf)
    assert settled(provider, 3)["badly_signed"] == 3
    for received in receiver.received:
        assert received.headers["lc-signature"].startswith("sha256=")
        assert received.headers["lc-signature"] != signature_of(received)


def test_webhook_unsigned(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    provider.faults(webhook_unsigned=1)
    run_job_with_webhook(sdk, receiver, pdf)
    assert settled(provider, 3)["unsigned"] == 3
    assert all("lc-signature" not in received.headers for received in receiver.received)


# Fault configuration


@pytest.mark.parametrize(
    "rates", [{"nonsense": 1}, {"reset": 2}, {"reset": -0.1}, {"reset": "1"}, {"reset": True}, {"reset": None}, [1]]
)
def test_unknown_faults_and_impossible_rates_change_nothing(provider: Provider, rates: Any) -> None:
    body = {"slow": 1, **rates} if isinstance(rates, dict) else rates
    refused = httpx.put(f"{provider.control_url}/_sim/faults", json=body)
    assert refused.status_code == 422
    assert refused.json()["detail"][0]["msg"]
    assert set(httpx.get(f"{provider.control_url}/_sim/faults").json().values()) == {0}


def test_reset_restores_the_initial_faults(start: Callable[..., Provider]) -> None:
    provider = start(faults={"unauthorized": 0.5})
    assert httpx.get(f"{provider.control_url}/_sim/faults").json()["unauthorized"] == 0.5

    def answers() -> list[int]:
        headers = {"Authorization": f"Bearer {API_KEY}"}
        return [httpx.get(f"{provider.base_url}/api/v2/parse", headers=headers).status_code for _ in range(40)]

    first = answers()
    assert {200, 401} == set(first)
    assert provider.stats()["faults"] == {"unauthorized": first.count(401)}
    provider.faults(unauthorized=0)
    assert set(answers()) == {200}
    provider.reset()
    assert provider.stats()["requests"] == 0
    assert answers() == first
