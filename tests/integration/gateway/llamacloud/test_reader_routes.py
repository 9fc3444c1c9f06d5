"""The v1 routes, called as LlamaIndex's reader calls them, with real actors and the simulator behind them."""

import json
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from uuid import UUID

import httpx
import pytest

from actors.scheduler.loop import sweep
from domain.job.submission import archive_path
from domain.settings import Mode
from gateway.llamacloud.reader.options import OPTIONS
from models.jobs.records import get_job
from models.jobs.redo import create_retry
from models.tables import Job
from tests.support.database import state_of
from tests.support.decoy import SECOND_LOOPBACK, decoy_server
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.provider.simulator_control import Receiver, make_pdf
from tests.support.world import SECRET_KEY, World, world_of

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

DEFAULTS = {"from_python_package": "true", "language": "en", "save_images": "true", "line_level_bounding_box": "false"}
BOX = {"x": 10, "y": 20, "w": 30, "h": 5}


@dataclass
class Reader:
    gateway: Gateway
    world: World
    files: Receiver
    pdf: Path
    overrides: dict
    """Parts that replace the simulator's in a result."""

    def upload(self, path="/api/parsing/upload", **options):
        files = None if "input_url" in options else {"file": (self.pdf.name, self.pdf.read_bytes())}
        return self.gateway.http.post(path, data=DEFAULTS | options, files=files)

    def parse(self, **options):
        job_id = self.upload(**options).raise_for_status().json()["id"]
        self.finish(job_id)
        return job_id

    def finish(self, job_id):
        job = get_job(UUID(job_id))
        self.world.services.enqueue("fetch_source" if job.document.source else "check_budget", job_id=job.job_id)
        self.world.run_until(job)

    def get(self, job_id, path=""):
        return self.gateway.http.get(f"/api/parsing/job/{job_id}{path}").raise_for_status()

    def documents(self, job_id, kind="markdown", separator="\n---\n"):
        return self.get(job_id, f"/result/{kind}").json()[kind].split(separator)

    def await_webhooks(self, count):
        for _ in range(10):
            self.world.drain()
            if len(self.files.received) >= count:
                return
            self.world.ahead += timedelta(minutes=10)
            sweep(self.world.services)
        pytest.fail(f"{len(self.files.received)} of {count} webhooks arrived")

    def link(self, name):
        self.files.files[f"/{name}"] = name.encode()
        return {"presigned_url": f"{self.files.url}/{name}"}


@pytest.fixture
def reader(simulator, receiver, pdf, tmp_path):
    overrides = {}

    def override(exchange):
        if exchange.method == "GET" and exchange.path.startswith(f"{PARSE}/") and exchange.status == 200:
            exchange.response_json |= overrides

    allowed = {"PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}
    with (
        provider_proxy(simulator.base_url, on_response=override) as url,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=url, **allowed) as world,
        running_gateway(
            tmp_path / "store", settings=settings_of(PARSEGATE_SECRET_KEY=SECRET_KEY, **allowed), clock=world.now
        ) as gateway,
    ):
        gateway.client()
        yield Reader(gateway, world, receiver, pdf, overrides)


def test_translated_options_reach_the_provider(reader):
    job_id = reader.parse(path="/api/v1/parsing/upload", premium_mode="true", target_pages="0,2", language="de,fr")
    first, second = reader.documents(job_id)
    assert ("apple" in first, "cherry" in second) == (True, True)
    assert reader.world.stats()["credits_billed"] == 2 * 25


def test_formatting_is_kept_per_job_and_paid_once(reader):
    plain = reader.parse()
    framed = reader.parse(page_separator="\n=={page_number}==\n", page_prefix="[{page_number}] ")
    pages = reader.documents(plain, "text")
    expected = f"[1] {pages[0]}\n==2==\n[2] {pages[1]}\n==3==\n[3] {pages[2]}"
    assert reader.get(framed, "/result/text").json()["text"] == expected
    assert reader.world.stats()["credits_billed"] == 9


def test_a_retried_job_keeps_its_formatting(reader):
    job = get_job(UUID(reader.upload(page_separator="|").json()["id"]))
    now = reader.world.now()
    retry = create_retry(reader.world.cancel(job), initiator="test", token=None, now=now, due_at=now)
    reader.finish(str(retry.job_id))
    assert len(reader.documents(retry.job_id, separator="|")) == 3


def test_a_form_may_hold_every_option(reader):
    assert reader.upload(**dict.fromkeys(set(OPTIONS) - {"input_url"}, "")).status_code == 200


@pytest.mark.parametrize("encoding", ["url-encoded", "multipart"])
def test_a_url_is_parsed_under_its_decoded_name(reader, encoding):
    reader.files.files["/my%20file.pdf"] = reader.pdf.read_bytes()
    url = f"{reader.files.url}/my%20file.pdf"
    form = {"data": {"input_url": url}} if encoding == "url-encoded" else {"files": {"input_url": (None, url)}}
    job_id = reader.gateway.http.post("/api/parsing/upload", **form).raise_for_status().json()["id"]
    reader.finish(job_id)
    assert "banana" in reader.documents(job_id)[1]
    assert get_job(UUID(job_id)).document.filename == "my file.pdf"


def test_a_refused_upload_leaves_nothing_behind(reader):
    http, file = reader.gateway.http, {"file": ("a.txt", b"Words")}
    with decoy_server(SECOND_LOOPBACK) as decoy:
        answers = [
            reader.upload(input_url=decoy.url),
            reader.upload(webhook_url=decoy.url),
            reader.upload(input_url=reader.pdf.as_uri()),
            reader.upload(structured_output="true"),
            http.post("/api/parsing/upload", data=DEFAULTS),
            http.post("/api/parsing/upload", data={"input_url": reader.files.url}, files=file),
        ]
    assert [answer.status_code for answer in answers] == [422] * len(answers)
    url_encoded = {"Content-Type": "application/x-www-form-urlencoded"}
    for body in (b"input_url=%ff", b"page_prefix=%00"):
        assert http.post("/api/parsing/upload", content=body, headers=url_encoded).status_code == 400
    assert (Job.select().count(), reader.gateway.files()) == (0, set())


def test_bypassing_the_cache_parses_again_but_a_retry_does_not(reader):
    first = reader.parse(invalidate_cache="true")
    assert reader.upload(invalidate_cache="true").json()["id"] == first, "the reader has not seen the job yet"
    assert reader.get(first).json()["status"] == "SUCCESS"
    assert reader.parse(invalidate_cache="true") != first
    assert reader.world.stats()["credits_billed"] == 18


def test_pages_beyond_the_end_stop_a_partitioned_parse(reader):
    status = reader.get(reader.parse(target_pages="3-5")).json()
    assert (status["status"], status["error_code"]) == ("ERROR", "NO_DATA_FOUND_IN_FILE")


def test_a_free_text_error_is_the_message_and_not_the_code(reader):
    reader.world.faults(job_fails_free_text=1)
    status = reader.get(reader.parse()).json()
    assert (status["error_code"], reader.pdf.name in status["error_message"]) == ("UNKNOWN", True)


def test_json_has_the_providers_parts_under_v1s_names(reader):
    table = {"type": "table", "md": "| a |", "rows": [["a", 1.5]], "csv": "a,1.5", "html": "<table/>", "bbox": [BOX]}
    heading = {"type": "heading", "level": 2, "md": "é\nb", "value": "é b", "bbox": [BOX, BOX | {"x": 0, "y": 40}]}
    link = {"type": "link", "md": "[a](b)", "text": "a", "url": "b"}
    lines = [{"span": [0, 2], "bbox": BOX}, {"span": [3, 4], "bbox": BOX}]
    grounded = {"page_number": 1, "items": [link, heading | {"grounding": {"source": "md", "lines": lines}}]}
    size = {"page_width": 612, "page_height": 792}
    reader.overrides |= {
        "markdown": {"pages": [{"page_number": 1, "success": True, "markdown": "Body", "header": "H", "footer": "F"}]},
        "items": {"pages": [{"page_number": 1, "success": True, "items": [heading, table, link], **size}]},
        "metadata": {"pages": [{"page_number": 1, "confidence": 0.9, "printed_page_number": "iv", "later": 7}]},
        "result_content_metadata": {"grounded_items": reader.link("lines")},
    }
    reader.files.files["/lines"] = json.dumps(grounded).encode()
    (page,) = reader.get(reader.parse(max_pages="1"), "/result/json").json()["pages"]
    expected = {"page": 1, "md": "H\n\nBody\n\nF", "width": 612, "height": 792, "confidence": 0.9, "later": 7}
    expected |= {"printedPageNumber": "iv", "pageHeaderMarkdown": "H", "pageFooterMarkdown": "F"}
    assert page.items() >= (expected | {"links": [{"url": "b", "text": "a"}]}).items()
    first, second, _ = page["items"]
    assert (first["lvl"], first["bBox"]) == (2, {"x": 0, "y": 20, "w": 40, "h": 25})
    assert [(line["md"], line["startIndex"]) for line in first["lines"]] == [("é", 0), ("b", 2)]
    assert second == table | {"bBox": BOX}


def test_images_are_on_their_pages_and_files_are_downloadable(reader):
    names = ["page_3.jpg", "page_2_chart_1_v2.jpg", "img_p0_1.png", "img_p1_1.png", "linked.png", "unplaced.png"]
    images = [{"filename": name, "index": 0, "bbox": BOX, **reader.link(name)} for name in names]
    images.append({"filename": "page_1.jpg", "index": 0, "presigned_url": f"{reader.files.url}/missing"})
    pages = [{"page_number": n, "success": True, "markdown": "![a](linked.png)" * (n == 3)} for n in (1, 2, 3)]
    reader.overrides |= {
        "markdown": {"pages": pages},
        "images_content_metadata": {"images": images, "total_count": len(images)},
        "result_content_metadata": {"xlsx": reader.link("sheets"), "outputPDF": reader.link("copy")},
    }
    job_id = reader.parse()
    result = reader.get(job_id, "/result/json").json()
    assert [[image["name"] for image in page["images"]] for page in result["pages"]] == [
        ["img_p0_1.png", "unplaced.png"],
        ["page_2_chart_1_v2.jpg", "img_p1_1.png"],
        ["page_3.jpg", "linked.png"],
    ]
    assert [(chart["x"], chart["width"]) for page in result["pages"] for chart in page["charts"]] == [(10, 30)]
    assert len(result["job_metadata"]["warnings"]) == 1, "about the image that could not be downloaded"
    downloads = {f"image/{name}": name for name in names} | {"xlsx": "sheets", "raw/xlsx": "sheets", "pdf": "copy"}
    for prefix in ("/api/parsing", "/api/v1/parsing"):
        for path, content in downloads.items():
            assert reader.gateway.http.get(f"{prefix}/job/{job_id}/result/{path}").text == content
    assert reader.gateway.http.get(f"/api/parsing/job/{job_id}/result/image/tables.xlsx").status_code == 404
    stranger = reader.gateway.client(tenant="another")
    assert {stranger.get(f"/api/parsing/job/{job_id}/result/{path}").status_code for path in downloads} == {404}


def test_a_failed_page_keeps_its_position_and_is_reported(reader):
    make_pdf(reader.pdf, ["apple", None, "cherry"])
    job_id = reader.parse(page_error_tolerance="0.5")
    for kind in ("markdown", "text"):
        _, failed, last = reader.documents(job_id, kind)
        assert ('target_pages="1"' in failed, "cherry" in last) == (True, True)
    result = reader.get(job_id, "/result/json").json()
    assert [(page["page"], page["status"]) for page in result["pages"]] == [(1, "OK"), (2, "ERROR"), (3, "OK")]
    for report in (result["job_metadata"], reader.get(job_id).json()):
        assert (report["failed_pages"], bool(report["warnings"])) == ([2], True)


def test_a_truncated_result_says_so_and_is_not_served_for_the_next_upload(reader):
    reader.overrides["markdown"] = {"pages": [{"page_number": 1, "success": True, "markdown": "Only one"}]}
    job_id = reader.parse()
    (only,) = reader.documents(job_id)
    assert only.startswith("Only one\n\n[Parsegate:")
    assert reader.get(job_id, "/result/raw/markdown").text == only
    assert reader.get(job_id, "/result/json").json()["job_metadata"]["truncated"] is True
    assert reader.get(job_id).json()["truncated"] is True
    assert reader.upload().json()["id"] != job_id


@pytest.mark.parametrize("has_markdown", [True, False])
def test_fast_is_served_as_markdown(reader, has_markdown):
    if has_markdown:
        reader.overrides["markdown"] = {"pages": [{"page_number": 1, "success": True, "markdown": "# Fast"}]}
    else:
        reader.world.faults(fast_no_markdown=1)
    job_id = reader.parse(fast_mode="true", max_pages="1")
    assert reader.documents(job_id) == (["# Fast"] if has_markdown else reader.documents(job_id, "text"))


def test_a_local_result_has_pages_and_tables_but_no_files(reader):
    reader.world.mode = Mode.LOCAL
    reader.pdf = reader.pdf.with_name("sums.csv")
    reader.pdf.write_text("name,sum\na,1\n")
    job_id = reader.parse()
    (page,) = reader.get(job_id, "/result/json").json()["pages"]
    assert [item["rows"] for item in page["items"] if item["type"] == "table"] == [[["name", "sum"], ["a", "1"]]]
    assert (page["images"], page["width"]) == ([], None)
    with pytest.raises(httpx.HTTPStatusError, match="404"):
        reader.get(job_id, "/result/xlsx")


def test_the_webhook_gets_the_result_once_and_nothing_for_a_failure(reader):
    reader.overrides["images_content_metadata"] = {"images": [{"filename": "page_2.jpg", **reader.link("a")}]}
    reader.parse(webhook_url=reader.files.url, target_pages="7")
    job_id = reader.parse(webhook_url=reader.files.url, page_separator="|")
    reader.await_webhooks(1)
    (request,) = reader.files.received
    body = json.loads(request.body)
    assert (body["event_type"], body["data"]["job_id"], body["images"]) == ("parse.success", job_id, ["page_2.jpg"])
    assert body["md"].split("|") == [page["md"] for page in body["json"]] == reader.documents(job_id, separator="|")
    assert "banana" in body["txt"]


def test_the_webhook_waits_for_a_lost_result(reader):
    reader.files.statuses.append(500)
    job = get_job(UUID(reader.parse(webhook_url=reader.files.url)))
    reader.await_webhooks(1)
    (reader.gateway.folder / archive_path(job.document.user_id, job.document_id)).unlink()
    reader.await_webhooks(2)
    assert reader.files.received[0].body == reader.files.received[1].body
