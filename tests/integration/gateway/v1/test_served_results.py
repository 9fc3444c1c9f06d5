"""Stored results and their files on the LlamaCloud routes and on /v1."""

import hmac
import random
from datetime import timedelta
from hashlib import sha256

import httpx
import llama_cloud
import pytest

from domain.settings import Mode
from domain.wire.signatures import derive_key
from models.admin.tokens import TokenScope
from models.storage.store import CHUNK_BYTES
from models.tables import Job
from tests.support.gateway_harness import SECRET_KEY
from tests.support.provider.proxy import provider_proxy
from tests.support.provider.simulator_control import EFFECTIVE, FAST, body_of
from tests.support.serving_site import changing_results, site_of
from tests.support.system.raw_server import RawServer, reply


@pytest.fixture
def site(simulator, hooks, tmp_path):
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as url,
        site_of(simulator, tmp_path, url) as built,
    ):
        yield built
    assert hooks.failed == []


def image_link(site, job_id):
    return (
        site.sdk.parsing.get(job_id, expand=["images_content_metadata"]).images_content_metadata.images[0].presigned_url
    )


def parse_with_image(site, hooks, filename, content, content_type):
    def serve_file(conversation):
        conversation.read()
        conversation.send(reply(200, content, content_type, {"Connection": "close"}))

    with RawServer(serve_file) as files:
        images = {"images": [{"filename": filename, "index": 0, "presigned_url": f"{files.url}/0"}], "total_count": 1}
        hooks.on_response = changing_results(lambda result: result.update(images_content_metadata=images))
        return site.parse(request=EFFECTIVE)


def test_v1_serves_the_providers_items_metadata_forms_headers_and_footers(site):
    job_id = site.parse()
    expanded = site.http.get(f"/api/v2/parse/{job_id}?expand=items,metadata,forms,markdown").json()
    etags = set()
    for name in ("items", "metadata", "forms"):
        response = site.http.get(f"/v1/documents/{job_id}/result?format={name}")
        own = {"job_id": job_id, "provenance": "real", "truncated": False, "failed_pages": [], "warnings": []}
        assert response.json().items() >= (expanded[name] | own).items()
        etags.add(response.headers["ETag"])
    assert len(etags) == 3
    pages = site.http.get(f"/v1/documents/{job_id}/result?format=json").json()["pages"]
    assert [(page["header"], page["footer"]) for page in pages] == [
        (page["header"], page["footer"]) for page in expanded["markdown"]["pages"]
    ]


def test_a_format_that_was_not_requested_is_404(site):
    response = site.http.get(f"/v1/documents/{site.parse(request=EFFECTIVE)}/result?format=forms")
    assert (response.status_code, response.json()["type"]) == (404, "/problems/not_in_result")


def test_every_listed_artifact_downloads_with_its_size_and_hash(site):
    job_id = site.parse()
    listed = site.http.get(f"/v1/documents/{job_id}/artifacts").json()["artifacts"]
    assert {"page_1.png", "tables.xlsx", "output.pdf", "raw_words.jsonl"} <= {entry["name"] for entry in listed}
    for entry in listed:
        response = site.http.get(entry["url"])
        assert (len(response.content), sha256(response.content).hexdigest()) == (entry["size_bytes"], entry["sha256"])
        assert response.headers["Content-Type"] == entry["content_type"]
    for name in ("none.png", "manifest.json", "..%2Fmanifest.json", "%00"):
        assert site.http.get(f"/v1/documents/{job_id}/artifacts/{name}").status_code == 404


def test_artifacts_are_as_visible_as_the_result(site):
    job_id = site.parse()
    paths = [f"/v1/documents/{job_id}/{path}" for path in ("result", "artifacts", "artifacts/page_1.png")]

    def statuses(token):
        return {site.http.get(path, headers={"Authorization": f"Bearer {token}"}).status_code for path in paths}

    reader = site.gateway.token(TokenScope.READ)
    assert statuses(reader) == statuses(site.gateway.token(TokenScope.ADMIN, "other")) == {200}
    assert statuses(site.gateway.token(TokenScope.READ, "other")) == {404}
    assert statuses("none") == {401}
    site.sdk.parsing.delete(job_id)
    assert statuses(reader) == {410}


def test_a_link_opens_one_file_until_it_expires_or_the_document_is_deleted(site):
    job_id, other_id = site.parse(), site.parse(pages=["Another."])
    link = image_link(site, job_id)
    assert httpx.get(link).content.startswith(b"\x89PNG")
    for changed in (link.replace("page_1", "page_2"), link.replace(job_id, other_id), link.replace("ends=", "ends=9")):
        assert httpx.get(changed).status_code == 403
    site.world.ahead += timedelta(hours=2)
    assert httpx.get(link).status_code == 403
    link = image_link(site, job_id)
    site.sdk.parsing.delete(job_id)
    site.world.queue.clear()
    assert httpx.get(link).status_code == 404
    assert not site.world.queue


def test_a_result_and_a_link_of_the_first_release_still_open(site):
    job_id = site.parse(request=EFFECTIVE)
    site.archive_file().unlink()
    Job.update(archive_bytes=None, failed_pages=None, warnings=None).execute()
    result = site.sdk.parsing.get(job_id, expand=["items", "forms", "images_content_metadata", "text_content_metadata"])
    assert (result.items.pages[1].items[0].value, result.forms) == ("Page two.", None)
    assert result.images_content_metadata.total_count == 0
    assert site.http.get(f"/v1/documents/{job_id}/artifacts").json()["artifacts"] == []
    assert len(site.http.get(f"/v1/documents/{job_id}/result?format=items").json()["pages"]) == 2
    ends, key = int(site.world.now().timestamp()) + 60, derive_key(bytes.fromhex(SECRET_KEY), "parsegate-links")
    signature = hmac.new(key, f"text:{job_id}:{ends}".encode(), sha256).hexdigest()
    released = f"{site.gateway.url}/downloads/text/{job_id}?ends={ends}&signature={signature}"
    for link in (released, result.result_content_metadata["text"].presigned_url):
        assert body_of(httpx.get(link).json()["pages"][0]["text"]) == "Page one."


@pytest.mark.parametrize("content_type", ["text/html", "image/svg+xml"])
def test_active_content_is_served_as_a_plain_download(site, hooks, content_type):
    job_id = parse_with_image(site, hooks, '../Größe "1".html', b"<script>alert(1)</script>", content_type)
    (entry,) = [
        each
        for each in site.http.get(f"/v1/documents/{job_id}/artifacts").json()["artifacts"]
        if each["kind"] == "image"
    ]
    for response in (site.http.get(entry["url"]), httpx.get(image_link(site, job_id))):
        assert response.content == b"<script>alert(1)</script>"
        assert response.headers["Content-Type"] == "application/octet-stream"
        assert response.headers["X-Content-Type-Options"] == "nosniff"
        assert response.headers["Content-Disposition"].startswith("attachment;")
        assert "/" not in response.headers["Content-Disposition"]


def test_damage_late_in_a_download_aborts_it_and_the_file_is_fetched_again(site, hooks):
    content = random.Random(1).randbytes(3 * CHUNK_BYTES)
    job_id = parse_with_image(site, hooks, "large.png", content, "image/png")
    link, stored = image_link(site, job_id), site.archive_file().read_bytes()
    assert httpx.get(link).content == content
    site.archive_file().write_bytes(stored.replace(content[-40:-20], bytes(20)))
    with pytest.raises(httpx.RemoteProtocolError):
        httpx.get(link)
    assert [message.actor_name for message in site.world.queue] == ["refetch_result"]


def test_a_lost_archive_leaves_the_status_readable_and_is_fetched_again(site):
    job_id = site.parse()
    site.archive_file().unlink()
    assert site.sdk.parsing.get(job_id, expand=["usage"]).job.status == "COMPLETED"
    path = f"/v1/documents/{job_id}/artifacts/page_1.png"
    assert site.http.get(path).json()["type"] == "/problems/result_gone"
    site.world.drain()
    assert site.http.get(path).content.startswith(b"\x89PNG")


def test_nothing_about_another_job_or_parsegates_own_request_is_shown(site, hooks):
    echo = {
        "name": "private.pdf",
        "fileName": "private.pdf",
        "job_id": "pjb-private",
        "source_url": "https://example.org/private.pdf",
        "requests": [{"user_metadata": {"a": "private"}, "webhook_url": "private", "parsegate_attempt": "private"}],
        "model": {"name": "vision"},
    }
    extra = {"job_metadata": echo, "raw_parameters": echo, "user_metadata": {"a": "private"}, "later": {"name": "kept"}}
    hooks.on_response = changing_results(lambda result: result.update(extra))
    job_id = site.parse(request=EFFECTIVE)
    response = site.http.get(f"/api/v2/parse/{job_id}?expand=job_metadata")
    assert "private" not in response.text
    shown = {"name": "letter.pdf", "fileName": "letter.pdf", "job_id": job_id, "requests": [{}], "model": echo["model"]}
    released = {"job_pages": 2, "job_is_cache_hit": False, **EFFECTIVE, "parsegate_provenance": "real"}
    assert (response.json()["raw_parameters"], response.json()["job_metadata"]) == (shown, shown | released)
    assert response.json()["later"] == extra["later"]


def test_the_providers_short_keys_come_with_their_expansion(site):
    site.provider.faults(short_result_keys=1)
    job_id = site.parse(request=EFFECTIVE)

    def keys(name):
        return set(site.sdk.parsing.get(job_id, expand=[f"{name}_content_metadata"]).result_content_metadata)

    assert (keys("markdown"), keys("text_full"), keys("text")) == ({"md", "markdown"}, {"fullText"}, {"text"})


def test_fast_is_refused_markdown_only_once_the_provider_has_not_delivered_it(site):
    site.provider.faults(fast_no_markdown=1)
    job_id = site.sdk.parsing.create(upload_file=("a.txt", b"Some text."), **FAST).id
    assert site.sdk.parsing.get(job_id, expand=["markdown"]).markdown is None
    site.wait(job_id)
    with pytest.raises(llama_cloud.BadRequestError):
        site.sdk.parsing.get(job_id, expand=["markdown"])


def test_the_local_engine_serves_markdown_on_fast(site):
    site.world.mode = Mode.LOCAL
    assert "Page two." in site.sdk.parsing.get(site.parse(request=FAST), expand=["markdown_full"]).markdown_full


def test_a_free_text_error_reaches_the_sdk(site):
    site.provider.faults(job_fails_free_text=1)
    job = site.sdk.parsing.get(site.parse(request=EFFECTIVE)).job
    (failed,) = site.world.simulator.simulator.jobs
    assert job.status == "FAILED"
    assert failed.error_message in job.error_message
