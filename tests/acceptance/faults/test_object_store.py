"""`parsegate up` on S3: how many requests a document takes, and what an outage affects."""

from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_client import Client
from tests.support.system.object_store import ADMIN_KEY, BUCKET
from tests.support.waiting import until

UPLOADS = 30
"""Several times the number of the gateway's threads."""


@pytest.fixture
def http(s3, start_program, tmp_path):
    with serve(SimulatorSettings(latency_s=0.01)) as simulator:
        settings = {
            "PARSEGATE_DATA_DIR": str(tmp_path / "data"),
            "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
            "PARSEGATE_SOURCE_ROOTS": s3.url,
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
        }
        up = start_program("up", "--port", "0", environment=s3.environment | settings)
        with httpx.Client(base_url=up.ready_url(), timeout=15) as client:
            client.headers["Authorization"] = f"Bearer {(tmp_path / 'data/admin-token').read_text().strip()}"
            yield client


def upload(http, content=b"Some text.", name="a.txt", **fields):
    return http.post("/v1/documents", files={"file": (name, content)}, data=fields)


def parse(http, *arguments, **fields):
    """The URL of a completed job."""
    url = upload(http, *arguments, **fields).raise_for_status().headers["Location"]
    until(lambda: http.get(url).json()["state"] == "completed")
    return url


def test_document_takes_at_most_ten_requests_plus_two_per_artifact(http, s3):
    options = '{"output_options": {"images_to_save": ["screenshot"]}}'
    parse(http)
    for _ in ("parsed", "copied from the first"):
        s3.proxy.requests.clear()
        url = parse(http, sample_path(SAMPLES[0]).read_bytes(), "a.pdf", options=options)
        assert http.get(f"{url}/result").text
        assert len(s3.proxy.requests) <= 10, s3.proxy.requests
        artifacts = http.get(f"{url}/artifacts").json()["artifacts"]
        s3.proxy.requests.clear()
        assert artifacts
        assert all(http.get(f"{url}/artifacts/{each['name']}").raise_for_status().content for each in artifacts)
        assert len(s3.proxy.requests) <= 2 * len(artifacts), s3.proxy.requests
    assert not [path for path in s3.files() if not path.startswith("files/user/")]


def test_object_under_a_root_is_submitted_with_the_client_and_the_command(http, s3, start_program, tmp_path):
    url, token = str(http.base_url), http.headers["Authorization"].removeprefix("Bearer ")
    s3.write("inbox/Invoice #12?.txt", b"Some text.")
    source = f"{s3.url}/inbox/Invoice #12?.txt"
    assert http.post("/v1/documents", json={"source_url": source}).status_code == 202
    with Client(url, token) as client:
        assert client.parse(source, timeout=60).job.raw["filename"] == "Invoice #12?.txt"
    server = {"PARSEGATE_URL": url, "PARSEGATE_TOKEN": token}
    command = start_program("parse", source, "-o", str(tmp_path / "out"), environment=server)
    assert command.wait() == 0, command.output
    assert ["Some text." in path.read_text() for path in (tmp_path / "out").rglob("Invoice*.md")] == [True]

    stored = next(path for path in s3.files() if path.startswith("files/"))
    for refused in (f"s3://{BUCKET}/ready", f"{s3.url}/{stored}"):
        response = http.post("/v1/documents", json={"source_url": refused})
        assert (response.status_code, "PARSEGATE_SOURCE_ROOTS" in response.text) == (422, True)


@pytest.mark.parametrize("outage", ["cut", "hang"])
def test_outage_affects_only_the_requests_that_need_the_store(http, s3, outage):
    url = parse(http)
    getattr(s3.proxy, outage)()
    s3.proxy.requests.clear()
    with ThreadPoolExecutor(UPLOADS + 3) as threads:
        waiting = [threads.submit(upload, http, f"Text {number}.".encode()) for number in range(UPLOADS)]
        waiting += [
            threads.submit(http.get, f"{url}/{path}") for path in ("result", "result?format=items", "artifacts")
        ]
        if outage == "hang":
            until(lambda: len(s3.proxy.requests) > UPLOADS / 2, 10, what="the uploads did not all reach the store")
        assert http.get(url).json()["state"] == "completed"
        assert outage == "cut" or not all(request.done() for request in waiting)
        readiness = http.get("/readyz")
        responses = [request.result() for request in waiting]
    assert {(response.status_code, "Retry-After" in response.headers) for response in responses} == {(503, True)}
    assert (readiness.status_code, readiness.json()["missing"]) == (503, ["the file store is unavailable"])
    s3.proxy.resume()
    until(lambda: http.get("/readyz").status_code == 200)
    assert http.get(f"{parse(http, b'Other text.')}/result").status_code == 200


def test_doctor_reports_a_mistyped_bucket_and_does_not_create_it(s3, start_program, tmp_path):
    settings = {"PARSEGATE_RESULTS_URL": "s3://typo/files", "AWS_ACCESS_KEY_ID": ADMIN_KEY, "PARSEGATE_MODE": "mock"}
    doctor = start_program("doctor", environment=s3.environment | settings | {"PARSEGATE_DATA_DIR": str(tmp_path)})
    doctor.wait()
    assert [bucket["Name"] for bucket in s3.admin.list_buckets()["Buckets"]] == [BUCKET]
    assert "typo does not exist" in " ".join(doctor.output.split())
