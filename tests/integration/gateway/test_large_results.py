"""A child process builds the responses of a large result, and they are the same as a thread's."""

import asyncio
import os
import signal
import socket
import subprocess
from functools import partial
from hashlib import sha256
from uuid import uuid4

import httpx
import pytest

from gateway import job_watcher
from gateway.http import result_bodies, result_child
from gateway.v1.results import resource
from models.storage.store import CHUNK_BYTES, Store
from models.tables import Document, Job
from tests.support.dashboard import dashboard_page
from tests.support.ocr import error_of, illustrated_pdf, inline, ocr_site
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.waiting import until

CSV = ("name,note\n" + "".join(f"row {number},größer 😀 {number}\n" for number in range(20_000))).encode()
ROUTES = (
    *(f"/v1/documents/{{}}/result?format={name}" for name in ("text", "json", "items")),
    "/api/v2/parse/{}?expand=markdown,items,markdown_full,job_metadata,usage",
    "/api/parsing/job/{}/result/json",
    "/api/parsing/job/{}/result/raw/markdown",
)


@pytest.fixture
def site(simulator, tmp_path, monkeypatch):
    monkeypatch.setattr(job_watcher, "POLL_INTERVAL_S", 0.005)
    with ocr_site(simulator, tmp_path) as opened:
        yield opened


@pytest.fixture
def children(monkeypatch):
    """The processes that were started for responses."""
    started = []

    class Recorded(subprocess.Popen):
        def __init__(self, command, **options):
            super().__init__(command, **options)
            if result_child.__name__ in command:
                started.append(self)

    monkeypatch.setattr(subprocess, "Popen", Recorded)
    return started


@pytest.fixture
def as_large(monkeypatch):
    """Call it to make every result count as large."""
    return partial(monkeypatch.setattr, result_bodies, "LARGE_BYTES", -1)


def local_csv(site):
    return site.process(CSV, "rows.csv").raise_for_status().headers["Parsegate-Job-Id"]


def test_every_route_gives_the_same_response_from_a_child(site, children, as_large):
    job_id = local_csv(site)

    def responses():
        found = [site.http.get(route.format(job_id)) for route in ROUTES]
        found += [site.process(CSV, "rows.csv"), site.ocr(inline(CSV, "text/csv"), model="local", table_format="html")]
        return [(response.raise_for_status().headers["Content-Type"], response.content) for response in found]

    from_threads = responses()
    assert children == []
    as_large()

    assert responses() == from_threads
    assert len(children) == len(from_threads)


def test_a_paid_result_has_its_images_links_and_pages_from_a_child(site, children, as_large):
    document = inline(illustrated_pdf(2))
    from_thread = site.ocr(document, include_image_base64=True)
    job_id = from_thread.headers["Parsegate-Job-Id"]
    as_large()

    assert site.ocr(document, include_image_base64=True).content == from_thread.content
    expanded = site.site.sdk.parsing.get(job_id, expand=["items", "images_content_metadata"])
    assert httpx.get(expanded.images_content_metadata.images[0].presigned_url).content.startswith(b"\x89PNG")
    assert "Page number 2 has some words." in dashboard_page(site.gateway, f"jobs/{job_id}")
    assert len(children) == 3


def test_a_signed_link_and_a_partial_result_are_read_in_a_child(site, children, as_large):
    job_id = local_csv(site)
    files = site.site.sdk.parsing.get(job_id, expand=["text_content_metadata"]).result_content_metadata
    daily_budget(site.site, 10)
    split = submit(site.site, 15, split="true")
    run(site.site, split)
    as_large()

    assert len(httpx.get(files["text"].presigned_url, timeout=60).content) == files["text"].size_bytes
    assert len(site.http.get(f"/v1/documents/{split}/result?format=json").json()["pages"]) == 10
    assert len(children) == 2


def test_a_child_reads_from_an_object_store(s3, tmp_path):
    s3.write("files/a.md", b"Stored text.")
    document = Document(document_id=uuid4())
    job = Job(
        document=document, job_id=uuid4(), parsed_path="files/a.md", parsed_sha256=sha256(b"Stored text.").hexdigest()
    )
    with (tmp_path / "body").open("w+b") as file:
        asyncio.run(result_child.write_in_child(partial(resource._pieces, job, "markdown", {}), Store(s3.url), file))
    assert (tmp_path / "body").read_bytes() == b"Stored text."


def test_markdown_ranges_and_status_polls_need_no_child(site, children, as_large):
    job_id = local_csv(site)
    as_large()
    path = f"/v1/documents/{job_id}/result"
    whole = site.http.get(path).content
    last = CHUNK_BYTES + 100

    assert site.http.get(path, headers={"Range": f"bytes=7-{last}"}).content == whole[7 : last + 1]
    assert len(whole) > last + 1
    assert site.site.sdk.parsing.get(job_id, expand=["usage"]).job.status == "COMPLETED"
    assert children == []


def test_a_childs_errors_keep_their_status_and_a_lost_result_is_fetched_again(site, as_large):
    pdf = site.pdf(1)
    job_id = site.process(pdf).headers["Parsegate-Job-Id"]
    as_large()

    missing = site.http.get(f"/v1/documents/{job_id}/result?format=forms")
    assert (missing.status_code, missing.json()["type"]) == (404, "/problems/not_in_result")
    site.site.archive_file().unlink()
    assert error_of(site.http.put("/process", content=pdf, headers={"X-Filename": "letter.pdf"})) == (
        503,
        "result_gone",
    )
    site.world.drain()
    assert site.process(pdf).status_code == 200
    assert site.paid_pages() == 1


def test_a_child_that_is_killed_gives_a_503_and_one_whose_client_left_is_ended(site, children, as_large):
    job_id = local_csv(site)
    (pages,) = (site.site.folder / "store").rglob("parsed/*.json")
    pages.unlink()
    os.mkfifo(pages)  # Reading it waits forever.
    as_large()
    path = f"/v1/documents/{job_id}/result?format=text"

    request = site.start("GET", path)
    until(lambda: children)[0].kill()
    assert request.result().status_code == 503

    address = site.http.base_url
    with socket.create_connection((address.host, address.port)) as client:
        token = site.http.headers["Authorization"]
        client.sendall(f"GET {path} HTTP/1.1\r\nHost: {address.host}\r\nAuthorization: {token}\r\n\r\n".encode())
        until(lambda: len(children) == 2)
    until(lambda: children[1].returncode == -signal.SIGKILL)
