"""Every interface reports that a result is incomplete."""

import json
from concurrent.futures import ThreadPoolExecutor
from html import unescape

import pytest

from domain.settings import Mode
from models.tables import Job
from tests.support.commands.in_process import run
from tests.support.dashboard_visitor import visit
from tests.support.provider.proxy import provider_proxy
from tests.support.provider.simulator_control import EFFECTIVE, body_of, make_pdf
from tests.support.samples import drawn_pages
from tests.support.serving_site import changing_results, site_of
from tests.support.waiting import until

PAGES = ("One.", "Two.", "Three.")


@pytest.fixture
def site(simulator, hooks, tmp_path):
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as url,
        site_of(simulator, tmp_path, url) as built,
    ):
        yield built


def fail_page_two(result):
    for part in ("markdown", "items"):
        if result.get(part):
            result[part]["pages"][1] = {"page_number": 2, "success": False, "error": "Unreadable."}


def drop_last_page(result):
    for part in ("markdown", "items", "text"):
        if result.get(part):
            result[part]["pages"].pop()


def break_image_link(result):
    image = {"filename": "a.png", "index": 0, "presigned_url": "unusable"}
    result["images_content_metadata"] = {"images": [image], "total_count": 1}


@pytest.mark.parametrize(
    ("fault", "truncated", "failed_pages"),
    [(drop_last_page, True, []), (fail_page_two, False, [2]), (break_image_link, False, [])],
)
def test_every_interface_reports_what_the_result_lacks(site, hooks, fault, truncated, failed_pages):
    hooks.on_response = changing_results(fault)
    full_metadata = {f"key{number}": "value" for number in range(16)}
    job_id = site.parse(PAGES, request=EFFECTIVE, user_metadata=full_metadata)
    path = f"/v1/documents/{job_id}"
    (warning,) = site.http.get(path).json()["warnings"]
    expected = {"truncated": truncated, "failed_pages": failed_pages, "warnings": [warning]}

    sdk_job = site.sdk.parsing.get(job_id).job
    assert sdk_job.user_metadata == full_metadata
    surfaces = {
        "SDK job": sdk_job.to_dict(),
        "SDK list": site.sdk.parsing.list().items[0].to_dict(),
        "job": site.http.get(path).json(),
        "list": site.http.get("/v1/documents").json()["items"][0],
        "pages": site.http.get(f"{path}/result?format=json").json(),
        "items": site.http.get(f"{path}/result?format=items").json(),
        "artifacts": site.http.get(f"{path}/artifacts").json(),
        "event": json.loads(dict(site.world.events)["document.parsed"])["data"],
        "progress": json.loads(site.http.get(f"{path}/events").text.rpartition("data: ")[2]),
    }
    for name, shown in surfaces.items():
        assert {key: shown[key] for key in expected} == expected, name

    for route in (f"{path}/result", f"{path}/result?format=text", f"/api/v2/parse/{job_id}"):
        headers = site.http.get(route).headers
        assert json.loads(headers["Parsegate-Warnings"]) == [warning]
        assert headers.get("Parsegate-Truncated") == ("true" if truncated else None)
        assert headers.get("Parsegate-Failed-Pages") == ("2" if failed_pages else None)

    for command in (
        ("result", job_id),
        ("result", job_id, "--list-artifacts"),
        ("jobs", "show", job_id),
        ("jobs", "list"),
    ):
        output = run(site, *command)
        assert (output.exit_code, warning in output.stderr, warning in output.stdout) == (0, True, False), command

    for visitor in visit(site.gateway):
        visitor.log_in(site.sdk.api_key)
        assert warning in unescape(visitor.http.get(f"/dashboard/jobs/{job_id}").text)
        label = "incomplete" if truncated or failed_pages else "warning"
        assert f'class="tag incomplete">{label.capitalize()}<' in visitor.http.get("/dashboard/jobs").text


def test_an_unverified_local_page_has_a_warning_but_is_not_incomplete(site):
    site.world.mode = Mode.LOCAL
    overprinted = drawn_pages.paragraph(60, 200, drawn_pages.LEASE) + drawn_pages.text(60, 200, "-" * 30)
    job_id = site.http.post("/v1/documents", files={"file": ("a.pdf", drawn_pages.pdf(overprinted))}).json()["job_id"]
    path = f"/v1/documents/{job_id}"
    site.wait(job_id)

    job = site.http.get(path).json()
    (warning,) = job["warnings"]
    assert (job["truncated"], job["failed_pages"], site.http.get(f"{path}/result").status_code) == (False, [], 200)
    for visitor in visit(site.gateway):
        visitor.log_in(site.sdk.api_key)
        page = visitor.http.get(f"/dashboard/jobs/{job_id}").text
        assert (warning in page, ">incomplete<" in page, "Retry missing pages" in page) == (True, False, False)


def test_a_complete_result_has_no_warning(site):
    job_id = site.parse(PAGES, request=EFFECTIVE)
    job = site.http.get(f"/v1/documents/{job_id}").json()
    assert (job["truncated"], job["failed_pages"], job["warnings"]) == (False, [], [])
    assert "Parsegate-Warnings" not in site.http.get(f"/v1/documents/{job_id}/result").headers
    assert site.sdk.parsing.get(job_id).job.model_extra == {"error_code": None}
    assert run(site, "result", job_id).stderr == ""


def test_a_failed_page_keeps_its_position(site, hooks):
    hooks.on_response = changing_results(fail_page_two)
    job_id = site.parse(PAGES, request=EFFECTIVE)
    result = site.sdk.parsing.get(job_id, expand=["markdown"])
    assert result.job.user_metadata["parsegate_warning"] == result.job.warnings[0]
    formats = [site.http.get(f"/v1/documents/{job_id}/result?format={name}").json() for name in ("json", "items")]
    for shown in (result.markdown.to_dict(), *formats):
        assert [(page["page_number"], page["success"]) for page in shown["pages"]] == [(1, True), (2, False), (3, True)]


def test_submit_warns_and_can_ask_for_the_missing_pages(site, hooks, tmp_path):
    path = str(make_pdf(tmp_path / "three.pdf", PAGES))

    def submit(*options):
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(run, site, "submit", path, "--wait", "--json", *options)
            until(lambda: site.world.queue or running.done(), what="the job")
            site.wait(site.world.queue[0].kwargs["job_id"])
            return running.result()

    hooks.on_response = changing_results(fail_page_two)
    first = submit()
    assert json.loads(first.stdout)[0]["warnings"][0] in first.stderr
    hooks.on_response = changing_results(lambda result: None)
    (job,) = json.loads(submit("--target-pages", "2").stdout)
    assert body_of(site.http.get(f"/v1/documents/{job['job_id']}/result?format=text").text) == "Two."
    assert json.loads(submit("--max-pages", "2").stdout)[0]["parsed_pages"] == 2


def test_failed_pages_stored_by_the_first_release_still_warn(site, hooks):
    hooks.on_response = changing_results(fail_page_two)
    job_id = site.parse(PAGES, request=EFFECTIVE)
    Job.update(archive_bytes=None, failed_pages=None, warnings=None).execute()
    (job,) = site.http.get("/v1/documents").json()["items"]
    assert (job["failed_pages"], len(job["warnings"])) == (None, 1)
    assert site.sdk.parsing.get(job_id).job.warnings == job["warnings"]
    assert site.http.get(f"/v1/documents/{job_id}/result?format=json").json()["failed_pages"] == [2]
