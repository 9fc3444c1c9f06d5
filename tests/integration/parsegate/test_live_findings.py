"""`live-check` and `doctor` against the simulator: findings with each switch off and on, cost and secrets."""

import json
import re
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from urllib.parse import parse_qs
from uuid import uuid4

import pytest
from click.testing import CliRunner

from parsegate.cli.commands.doctor import doctor
from parsegate.cli.commands.live_check import live_check as command
from parsegate.doctor import live_check, live_routing, live_text
from tests.support.provider.proxy import FILES, PARSE, provider_proxy
from tests.support.samples.mixed_pdfs import mixed_pdf

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

KEY = "llx-SecretLiveKey123"


@pytest.fixture
def run(provider, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(live_check, "MIN_SETTLE_S", 0.05)
    monkeypatch.setattr("parsegate.cli.commands.live_check.configure_logs", lambda *_: None)
    monkeypatch.setattr("parsegate.cli.commands.doctor.configure_logs", lambda *_: None)

    def invoke(*arguments, url=provider.base_url, key=KEY, what=command, **settings):
        environment = {"LLAMA_CLOUD_BASE_URL": url, "LLAMA_CLOUD_API_KEY": key, "PARSEGATE_DAILY_BUDGET_USD": "1"}
        return CliRunner().invoke(what, arguments, env=environment | settings, catch_exceptions=False)

    return invoke


def report(run, *arguments, **options):
    done = run("--yes", "--json", *arguments, **options)
    found = json.loads(done.stdout)
    assert done.exit_code == (0 if found["ok"] else 1)
    return found | {"observed": {check["name"]: check["observed"] for check in found["checks"]}}


def differing(found):
    return [check["name"] for check in found["checks"] if not check["well"]]


def test_default_run_stays_within_the_stated_cost_and_cleans_up(run, provider):
    found = report(run)
    expected = {
        "metadata": "returned",
        "long poll": "met",
        "fast Markdown": "available",
        "link": "downloaded",
        "routed job": "as_expected",
        "same file": "free_marked",
        "failed job": "free",
        "spreadsheet": "as_estimated",
        "Markdown picture": "as_text",
        "long sheet": "cut",
    }
    assert differing(found) == []
    assert expected.items() <= found["observed"].items()
    assert found["max_credits"] * 0.0015 < 0.10
    stats = provider.stats()
    assert 0 < stats["credits_billed"] == found["reported_credits"] <= found["max_credits"]
    assert (stats["files"], stats["jobs_deleted"]) == (0, stats["jobs_created"])
    assert (stats["downloads"], stats["downloads_with_authorization"]) == (1, 0)


@pytest.mark.parametrize(
    ("faults", "expected", "differs"),
    [
        (
            ["cache_returns_earlier_job", "get_without_metadata", "failure_usage_null", "fast_no_markdown"],
            {
                "same file": "earlier_job",
                "metadata": "omitted_by_get",
                "failed job": "usage_null",
                "fast Markdown": "refused",
            },
            [],
        ),
        (
            ["cache_hit_unmarked", "download_redirect", "strict_expand", "short_result_keys"],
            {"same file": "free_unmarked", "link": "downloaded"},
            [],
        ),
        (["download_fails", "long_poll_missing"], {"link": "failed", "long poll": "refused"}, ["link"]),
        (["download_truncated"], {"link": "failed"}, ["link"]),
    ],
)
def test_findings_follow_the_switches(run, provider, faults, expected, differs):
    provider.faults(**dict.fromkeys(faults, 1))
    found = report(run)
    assert expected.items() <= found["observed"].items()
    assert differing(found) == differs


def test_a_provider_without_a_cache_and_with_few_metadata_entries(run, start):
    found = report(run, url=start(cache_hours=0, metadata_max_entries=4).base_url)
    assert (found["observed"]["same file"], found["observed"]["metadata"]) == ("billed_again", "refused")
    assert differing(found) == ["metadata"]


def test_a_billed_failure_an_expensive_spreadsheet_and_shortened_metadata_are_noticed(run, provider):
    def rewrite_response(each):
        job = (each.response_json or {}).get("job", {})
        if "usage" in job:
            bills = {"live-check-broken.pdf": 1, "live-check.xlsx": 6}
            job["usage"]["credits"] = bills.get(job["name"], job["usage"]["credits"])
        if job:
            job["user_metadata"].pop("parsegate_order")
            each.response_json.pop("result_content_metadata", None)

    with provider_proxy(provider.base_url, on_response=rewrite_response) as url:
        found = report(run, url=url)
    expected = {"failed job": "billed", "spreadsheet": "above_estimate", "metadata": "altered", "link": "none"}
    assert expected.items() <= found["observed"].items()
    assert differing(found) == ["metadata", "spreadsheet"]


def test_no_further_job_is_created_once_a_page_costs_more_than_stated(run, provider):
    provider.faults(usage_wrong=1)
    found = report(run)
    assert differing(found) == ["price"]
    assert found["observed"]["spreadsheet"] == "skipped"
    assert provider.stats()["jobs_created"] == 1


def test_an_unknown_price_says_to_leave_the_untested_routing_off(run, provider):
    provider.faults(usage_zero=1, range_billed_as_whole=1)
    found = report(run, "--wait", "3")
    assert (differing(found), found["observed"]["routed job"]) == (["price"], "skipped")
    assert any("PARSEGATE_ROUTING=provider" in check["mend"] for check in found["checks"])


def text_observations(found):
    """The answers about a picture and a long sheet, after checking that each has advice and that nothing failed."""
    checks = [check for check in found["checks"] if check["name"] in {"Markdown picture", "long sheet"}]
    assert differing(found) == []
    assert all(check["mend"] for check in checks)
    assert found["reported_credits"] <= found["max_credits"]
    return [check["observed"] for check in checks]


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, ["as_text", "cut"]),
        ({"faults": {"markdown-pictures-drawn": 1, "long-page-whole": 1}}, ["not_as_text", "whole"]),
        ({"faults": {"markdown-refused": 1}}, ["refused", "cut"]),
        ({"faults": {"long-page-refused": 1}}, ["as_text", "refused"]),
        ({"faults": {"fast-no-markdown": 1}}, ["as_text", "cut"]),
        ({"max_page_text_bytes": 150}, ["text_missing", "cut_without_warning"]),
    ],
    ids=str,
)
def test_each_answer_about_a_picture_and_a_long_sheet_is_an_observation(run, start, settings, expected):
    assert text_observations(report(run, url=start(**settings).base_url)) == expected


@pytest.mark.parametrize("part", ["text", "markdown"])
def test_a_long_sheet_is_not_whole_if_one_format_lacks_its_last_cell(run, start, part):
    def drop_last_cell(each):
        body = each.response_json or {}
        body.pop("result_content_metadata", None)  # its links would lead to the proxy
        for page in (body.get(part) or {}).get("pages", []):
            page[part] = page[part].replace(f"EndOfCell{live_text.LONG_CELLS}", "")

    provider = start(faults={"long-page-whole": 1})
    with provider_proxy(provider.base_url, on_response=drop_last_cell) as url:
        assert report(run, url=url)["observed"]["long sheet"] == "cut_without_warning"


def is_text_upload(each):
    is_upload = (each.method, each.path) == ("POST", FILES)
    return is_upload and (b"live-check.md" in each.sent or b"live-check-long.xlsx" in each.sent)


@pytest.mark.parametrize("status", [400, 413, 415, 422])
def test_a_refused_upload_of_either_file_is_an_observation(run, provider, status):
    def refuse(each):
        if is_text_upload(each):
            each.status, each.response_json = status, {"detail": "Not this file."}

    with provider_proxy(provider.base_url, on_request=refuse, **without_links()) as url:
        assert text_observations(report(run, url=url)) == ["refused", "refused"]


def test_either_job_may_never_end(run, provider):
    def stall(each):
        if is_text_upload(each):
            provider.faults(job_stuck=1)

    with provider_proxy(provider.base_url, on_request=stall, **without_links()) as url:
        assert text_observations(report(run, "--wait", "3", url=url)) == ["timeout", "timeout"]
    assert provider.stats()["jobs"]["PENDING"] == 0


def test_the_printed_report_has_the_advice_of_an_observation(run):
    (line,) = (line for line in run("--yes").stdout.splitlines() if line.startswith("long sheet: ok"))
    assert "--mode local" in line


@pytest.mark.parametrize(("credits", "expected"), [(8, "cut"), (9, "skipped")])
def test_the_long_sheet_is_sent_only_if_the_small_workbook_kept_to_its_share(run, provider, credits, expected):
    def bill(each):
        job = (each.response_json or {}).get("job", {})
        if job.get("name") == "live-check.xlsx":
            job["usage"] = {"credits": credits}

    with provider_proxy(provider.base_url, on_response=bill) as url:
        assert report(run, url=url)["observed"]["long sheet"] == expected


def without_links():
    return answering_with(lambda body: None)


def routed_check(found):
    (check,) = (check for check in found["checks"] if check["name"] == "routed job")
    return check


def test_a_range_that_is_billed_as_the_whole_file_fails_within_the_stated_cost(run, provider):
    provider.faults(range_billed_as_whole=1)
    found = report(run)
    assert (differing(found), found["observed"]["routed job"]) == (["routed job"], "above_estimate")
    assert "PARSEGATE_ROUTING=provider" in routed_check(found)["mend"]
    assert provider.stats()["credits_billed"] == found["reported_credits"] <= found["max_credits"]


def test_a_refused_sixth_metadata_entry_fails(run, start):
    found = report(run, url=start(metadata_max_entries=5).base_url)
    assert (differing(found), found["observed"]["routed job"]) == (["routed job"], "refused")
    assert "PARSEGATE_ROUTING=provider" in routed_check(found)["mend"]


def is_routed_job(each):
    return (each.response_json or {}).get("job", {}).get("name") == "live-check-routed.pdf"


def asking_for(target_pages):
    def on_request(each):
        if "target_pages" in (each.request_json or {}).get("page_ranges", {}):
            each.request_json["page_ranges"]["target_pages"] = target_pages

    return {"on_request": on_request}


def answering_with(change):
    def on_response(each):
        if is_routed_job(each):
            change(each.response_json)
        (each.response_json or {}).pop("result_content_metadata", None)  # its links would lead to the proxy

    return {"on_response": on_response}


def numbered(number):
    def change(body):
        for part in filter(None, (body.get("markdown"), body.get("text"))):
            part["pages"][0]["page_number"] = number

    return answering_with(change)


def costing(credits):
    return answering_with(lambda body: body["job"].update(usage={"credits": credits}))


@pytest.mark.parametrize(
    ("hooks", "observed", "is_ok"),
    [
        pytest.param(asking_for("1-3"), "wrong_pages", False, id="the range is ignored"),
        pytest.param(asking_for("1"), "wrong_pages", False, id="another page"),
        pytest.param(numbered(3), "wrong_pages", False, id="another number"),
        pytest.param(numbered(1), "renumbered", True, id="numbered from 1"),
        pytest.param(answering_with(lambda body: body.pop("markdown", None)), "unreadable", False, id="no Markdown"),
        pytest.param(
            answering_with(lambda body: body["job"]["user_metadata"].pop("parsegate_pages")),
            "altered",
            False,
            id="the sixth entry is dropped",
        ),
        pytest.param(costing(None), "timeout", False, id="no usage"),
        pytest.param(costing(0), "timeout", False, id="zero usage"),
        pytest.param(costing(2), "below_estimate", False, id="a lower price"),
    ],
)
def test_the_routed_job_is_judged_by_its_page_and_its_bill(run, provider, hooks, observed, is_ok):
    wait_s = "3" if observed == "timeout" else "60"
    with provider_proxy(provider.base_url, **hooks) as url:
        check = routed_check(report(run, "--wait", wait_s, url=url))
    assert (check["observed"], check["well"], not check["mend"]) == (observed, is_ok, is_ok)


def test_no_further_job_is_created_once_the_routed_job_costs_more_than_its_file(run, provider):
    with provider_proxy(provider.base_url, **costing(10)) as url:
        found = report(run, url=url)
    assert (differing(found), provider.stats()["jobs_created"]) == (["routed job"], 2)


def test_usage_that_arrives_late_is_in_the_total(run, provider):
    def on_response(each):
        job = (each.response_json or {}).get("job", {})
        if job.get("name") == "live-check.xlsx":
            is_last_job_created.append(True)
        if job.get("name") == "live-check-broken.pdf" and "usage" in job:
            job["usage"] = {"credits": 1 if is_last_job_created else None}

    is_last_job_created = []
    with provider_proxy(provider.base_url, on_response=on_response) as url:
        found = report(run, url=url)
    assert found["reported_credits"] == provider.stats()["credits_billed"] + 1


def paths_in(value, path):
    """The path of each field in a JSON value, and each string in a list."""
    if isinstance(value, dict):
        return {found for name, child in value.items() for found in paths_in(child, f"{path}.{name}")}
    if isinstance(value, list):
        names = {f"{path}={child}" for child in value if isinstance(child, str)}
        return names.union(*(paths_in(child, path) for child in value))
    return {path}


def fields_of(each):
    """What an upload, a create call or a read of a job sends."""
    if (each.method, each.path) == ("POST", FILES):
        return {f"upload.{name.decode()}" for name in re.findall(rb'form-data; name="(\w+)"', each.sent)}
    if (each.method, each.path) == ("POST", PARSE):
        return paths_in(each.request_json, "create")
    if each.method == "GET" and each.path.startswith(f"{PARSE}/"):
        return paths_in(parse_qs(each.query), "get")
    return set()


def test_it_sends_every_field_that_a_default_or_routed_job_sends(run, world, hooks, receiver, monkeypatch):
    settings = world.services.settings.model_copy(update={"public_url": receiver.url})
    world.services = replace(world.services, settings=settings)
    real, rehearsed = set(), set()
    hooks.on_request = lambda each: real.update(fields_of(each))
    (world.folder / "long.pdf").write_bytes(mixed_pdf(20 * "p" + "T" + 21 * "p"))
    for job in (world.submit_sample(), world.submit_file(world.folder / "long.pdf", routing="auto")):
        assert world.run_until(job).state == "completed"

    hooks.on_request = lambda each: rehearsed.update(fields_of(each))
    monkeypatch.setenv("PARSEGATE_PUBLIC_URL", receiver.url)
    monkeypatch.setenv("PARSEGATE_SECRET_KEY", settings.secret_key[0].get_secret_value())
    monkeypatch.setattr("parsegate.cli.commands.live_check.existing_database", lambda settings: nullcontext())
    monkeypatch.setattr(live_check, "rejections_for_job", lambda job_id: [SimpleNamespace(reason="unknown_job")])
    report(run, url=settings.base_url)

    samples = {
        "upload.external_file_id",
        "create.page_ranges.target_pages",
        "create.webhook_configurations.webhook_url",
    }
    assert samples | {"get.expand=items"} <= real
    assert real - rehearsed == set()


def test_routing_chooses_the_same_page_of_the_sample(world, hooks):
    sample = live_routing.routed_sample(uuid4())
    (world.folder / sample.name).write_bytes(sample.content)
    created = []
    hooks.on_request = lambda each: created.extend(filter(None, [each.request_json]))
    world.run_until(world.submit_file(world.folder / sample.name, routing="auto"))
    assert [body["page_ranges"] for body in created] == [{"target_pages": str(sample.hard_page)}]


def test_rate_limits_are_waited_out(run, provider):
    provider.faults(too_many_requests=0.25)
    assert differing(report(run)) == []
    stats = provider.stats()
    assert stats["answers_429"] > 0
    assert (stats["jobs_created"], stats["files"]) == (8, 0)


def test_hourly_limit_is_kept(run, start):
    provider = start(total_limit="12/1")
    found = report(run, url=provider.base_url, PARSEGATE_HOURLY_LIMIT="1000/60,12/1")
    assert differing(found) == []
    assert provider.stats()["answers_429"] == 0


def test_report_says_whether_the_simulator_answered(run, provider):
    provider.faults(unauthorized=1)
    assert report(run)["provider"] == "the simulator"
    assert "ran against the simulator" in run("--yes").stdout


def test_another_provider_is_not_called_the_simulator(run, provider, monkeypatch):
    provider.faults(unauthorized=1)
    monkeypatch.setattr("llamaparse.identity.SIMULATOR_HEADER", "Not-Sent")
    assert "simulator" not in run("--yes").output


def test_a_job_that_never_ends_is_cancelled(run, provider):
    provider.faults(job_stuck=1)
    assert differing(report(run, "--wait", "1")) == ["result"]
    assert provider.stats()["jobs"]["CANCELLED"] == 1


@pytest.mark.parametrize("arguments", [(), ("--json",)])
def test_the_report_has_no_secrets_even_if_the_provider_quotes_them(run, provider, arguments):
    def rewrite_response(each):
        each.response_json = json.loads(
            re.sub(r'"project_id": "[^"]+"', '"project_id": "acme_prod"', json.dumps(each.response_json))
        )
        if each.path.startswith(f"{PARSE}/") and (each.response_json or {}).get("job", {}).get("status") == "FAILED":
            each.response_json["job"]["error_message"] = (
                f"Cannot read https://store.test/a?signature=abc of acme_prod ({KEY})"
            )
        (each.response_json or {}).pop("result_content_metadata", None)

    with provider_proxy(provider.base_url, on_response=rewrite_response) as url:
        output = run("--yes", *arguments, url=url).output
    assert "Cannot read" in output
    assert [secret for secret in (KEY, "signature", "acme_prod", "127.0.0.1") if secret in output] == []


@pytest.mark.parametrize(("key", "accepted"), [(KEY, True), (KEY.replace("llx", "lx"), False), ("llx-wrong", False)])
def test_doctor_tests_the_key(run, key, accepted):
    checks = json.loads(run("--json", key=key, what=doctor).stdout)["checks"]
    assert [check["ok"] for check in checks if check["name"] == "provider"] == [accepted]


def test_doctor_prints_its_verdicts_before_the_settings(run):
    verdicts, settings = run(what=doctor).stdout.split("\n\n")
    assert verdicts.startswith("settings: ok")
    assert all(re.match(r"[A-Z_]+=", line) for line in settings.splitlines())


def test_live_check_stops_at_a_wrong_key(run):
    assert report(run, key="llx-wrong")["observed"] == {"key": "credential_refused"}
