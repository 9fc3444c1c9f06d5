"""Provider behaviour that is unknown or disputed: each switch off, then on."""

import httpx
import llama_cloud
import pytest

from tests.support.provider.simulator_control import Clock, credits_of, finished, make_pdf, parse, until, upload

pytest_plugins = ["tests.support.provider.simulator_fixtures"]


def text_link(sdk, job):
    return finished(sdk, job, ["text_content_metadata"]).result_content_metadata["text"].presigned_url


def test_cache_returns_earlier_job(sdk, provider, pdf, tmp_path):
    first = parse(sdk, upload(sdk, pdf), user_metadata={"owner": "first"})
    finished(sdk, first)
    copy = tmp_path / "copy.pdf"
    copy.write_bytes(pdf.read_bytes())
    file = upload(sdk, copy)
    assert parse(sdk, file) != first
    provider.faults(cache_returns_earlier_job=1)
    again = sdk.parsing.create(file_id=file, tier="cost_effective", version="latest", user_metadata={"owner": "second"})
    assert (again.id, again.status, again.name) == (first, "COMPLETED", pdf.name)
    assert again.user_metadata == {"owner": "first"}
    stats = provider.stats()
    assert (stats["jobs_created"], stats["earlier_jobs_returned"], stats["credits_billed"]) == (2, 1, 9)
    sdk.parsing.delete(first)
    assert parse(sdk, file) != first


def test_cache_hit_unmarked(sdk, provider, pdf):
    file = upload(sdk, pdf)
    finished(sdk, parse(sdk, file))
    assert finished(sdk, parse(sdk, file), ["job_metadata"]).job_metadata["job_is_cache_hit"] is True
    provider.faults(cache_hit_unmarked=1)
    hit = finished(sdk, parse(sdk, file), ["job_metadata", "usage"])
    assert "job_is_cache_hit" not in hit.job_metadata
    assert hit.job.usage.credits == 0


def test_get_without_metadata(sdk, provider, pdf):
    job = parse(sdk, upload(sdk, pdf), user_metadata={"a": "b"})
    assert sdk.parsing.get(job).job.user_metadata == {"a": "b"}
    provider.faults(get_without_metadata=1)
    assert "user_metadata" not in sdk.parsing.get(job).job.model_fields_set
    assert [row.user_metadata for row in sdk.parsing.list()] == [{"a": "b"}]


def test_failure_usage_null(sdk, provider, pdf, tmp_path):
    locked = upload(sdk, make_pdf(tmp_path / "locked.pdf", ["secret"], password="x"))
    assert credits_of(sdk, parse(sdk, locked)) == 0
    provider.faults(failure_usage_null=1)
    assert credits_of(sdk, parse(sdk, locked)) is None
    assert credits_of(sdk, parse(sdk, upload(sdk, pdf))) == 9


def test_job_fails_free_text(sdk, provider, pdf):
    provider.faults(job_fails_free_text=1)
    job = finished(sdk, parse(sdk, upload(sdk, pdf))).job
    assert job.status == "FAILED"
    assert pdf.name in job.error_message


def test_fast_no_markdown(sdk, provider, pdf):
    job = parse(sdk, upload(sdk, pdf), tier="fast")
    assert "apple" in finished(sdk, job, ["markdown"]).markdown.pages[0].markdown
    with pytest.raises(llama_cloud.BadRequestError):
        sdk.parsing.get(job, expand=["items"])
    provider.faults(fast_no_markdown=1)
    for name in ("markdown", "markdown_full", "markdown_content_metadata"):
        with pytest.raises(llama_cloud.BadRequestError):
            sdk.parsing.get(job, expand=[name])
    assert "apple" in sdk.parsing.get(job, expand=["text_full"]).text_full


def test_document_forbidden(sdk, provider, pdf, tmp_path):
    other = upload(sdk, make_pdf(tmp_path / "other.pdf", ["other"]))
    job = parse(sdk, other)
    for rate in (1, 0):
        provider.faults(document_forbidden=rate)
        with pytest.raises(llama_cloud.PermissionDeniedError):
            parse(sdk, upload(sdk, pdf))
        with pytest.raises(llama_cloud.PermissionDeniedError):
            sdk.parsing.get(job)
    assert finished(sdk, parse(sdk, other)).job.status == "COMPLETED"


def test_strict_expand(sdk, provider, pdf):
    job = parse(sdk, upload(sdk, pdf), output_options={"save_output_pdf": True})
    optional = ["forms", "xlsx_content_metadata", "raw_words_content_metadata", "images_content_metadata"]
    finished(sdk, job, optional)
    provider.faults(strict_expand=1)
    for name in optional:
        with pytest.raises(llama_cloud.BadRequestError):
            sdk.parsing.get(job, expand=[name])
    assert sdk.parsing.get(job, expand=["items", "output_pdf_content_metadata"]).items.pages


def test_short_result_keys(sdk, provider, pdf):
    file = upload(sdk, pdf)
    names = ["markdown_content_metadata", "text_full_content_metadata"]
    assert list(finished(sdk, parse(sdk, file), names).result_content_metadata) == ["markdown", "text_full"]
    provider.faults(short_result_keys=1)
    assert list(finished(sdk, parse(sdk, file), names).result_content_metadata) == ["md", "fullText"]


def test_download_fails(sdk, provider, pdf):
    link = text_link(sdk, parse(sdk, upload(sdk, pdf)))
    assert httpx.get(link, headers={"Authorization": "Bearer llx-a"}).status_code == 200
    provider.faults(download_fails=1)
    assert httpx.get(link).status_code == 500
    stats = provider.stats()
    assert (stats["downloads"], stats["downloads_with_authorization"]) == (2, 1)


def test_download_truncated(sdk, provider, pdf):
    link = text_link(sdk, parse(sdk, upload(sdk, pdf)))
    provider.faults(download_truncated=1)
    with pytest.raises(httpx.RemoteProtocolError, match="complete message body"):
        httpx.get(link)


def test_download_no_ranges(sdk, provider, pdf):
    link = text_link(sdk, parse(sdk, upload(sdk, pdf)))
    content = httpx.get(link).content
    rest = httpx.get(link, headers={"Range": "bytes=5-"})
    assert (rest.status_code, rest.content) == (206, content[5:])
    assert rest.headers["Content-Range"] == f"bytes 5-{len(content) - 1}/{len(content)}"
    provider.faults(download_no_ranges=1)
    whole = httpx.get(link, headers={"Range": "bytes=5-"})
    assert (whole.status_code, whole.content) == (200, content)


def test_job_expires(sdk, provider, pdf):
    provider.faults(job_expires=1)
    job = finished(sdk, parse(sdk, upload(sdk, pdf))).job
    assert (job.status, job.error_message) == ("FAILED", "JOB_EXPIRE")


@pytest.mark.parametrize(
    "control",
    [
        {"timeouts": {"extra_time_per_page_in_seconds": 0}},
        {"job_failure_conditions": {"allowed_page_failure_ratio": 0}},
    ],
)
def test_a_processing_control_of_zero_is_refused(sdk, pdf, control):
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        parse(sdk, upload(sdk, pdf), processing_control=control)


def test_download_redirect(sdk, provider, pdf):
    link = text_link(sdk, parse(sdk, upload(sdk, pdf)))
    content = httpx.get(link).content
    provider.faults(download_redirect=1)
    moved = httpx.get(link, follow_redirects=True)
    assert ([step.status_code for step in moved.history], moved.content) == ([302], content)


def test_links_expire_and_a_new_get_gives_new_ones(start, pdf):
    clock = Clock()
    provider = start(clock=clock, link_lifetime_s=60)
    with provider.sdk() as sdk:
        job = parse(sdk, upload(sdk, pdf))
        old = text_link(sdk, job)
        clock.now += 59
        newer = text_link(sdk, job)
        assert httpx.get(old).status_code == 200
        clock.now += 1
        assert [httpx.get(link).status_code for link in (old, newer)] == [403, 200]
        provider.expire_links()
        assert [httpx.get(link).status_code for link in (newer, text_link(sdk, job))] == [403, 200]


def test_forgotten_jobs_lose_their_links_and_their_cache_entry(sdk, provider, pdf):
    file = upload(sdk, pdf)
    job = parse(sdk, file)
    link = text_link(sdk, job)
    provider.forget_jobs()
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.parsing.get(job)
    assert (httpx.get(link).status_code, list(sdk.parsing.list())) == (404, [])
    assert credits_of(sdk, parse(sdk, file)) == 9
    assert (provider.stats()["credits_billed"], provider.stats()["jobs_deleted"]) == (18, 0)


def test_jobs_beyond_the_running_limit_queue_in_order(start, pdf):
    provider = start(max_running_jobs=2, latency_s=1000)
    with provider.sdk() as sdk:
        file = upload(sdk, pdf)
        jobs = [parse(sdk, file, disable_cache=True) for _ in range(4)]

        def states():
            return [sdk.parsing.get(job).job.status for job in jobs]

        until(lambda: states() == ["RUNNING", "RUNNING", "PENDING", "PENDING"], "two jobs running")
        sdk.parsing.cancel(jobs[0])
        until(lambda: states() == ["CANCELLED", "RUNNING", "RUNNING", "PENDING"], "the third job running")
        sdk.parsing.delete(jobs[0])
    stats = provider.stats()
    assert (stats["max_jobs_running"], stats["cancel_requests"], stats["delete_requests"]) == (2, 1, 1)


def test_the_versions_need_no_key(provider):
    assert httpx.get(f"{provider.base_url}/api/v2/parse/versions").status_code == 200
    assert httpx.get(f"{provider.base_url}/api/v2/parse").status_code == 401
