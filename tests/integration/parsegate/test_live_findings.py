"""`live-check` and `doctor` against the simulator: findings with each switch off and on, cost and secrets."""

import json
import re

import pytest
from click.testing import CliRunner

from parsegate.cli.commands.doctor import doctor
from parsegate.cli.commands.live_check import live_check as command
from parsegate.doctor import live_check
from tests.support.provider.proxy import PARSE, provider_proxy

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

KEY = "llx-SecretLiveKey123"


@pytest.fixture
def run(provider, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(live_check, "MIN_SETTLE_S", 0.05)
    monkeypatch.setattr("parsegate.cli.commands.live_check.configure_logs", lambda *_: None)
    monkeypatch.setattr("parsegate.cli.commands.doctor.configure_logs", lambda *_: None)

    def invoke(*arguments, url=provider.base_url, key=KEY, what=command):
        environment = {"LLAMA_CLOUD_BASE_URL": url, "LLAMA_CLOUD_API_KEY": key, "PARSEGATE_DAILY_BUDGET_USD": "1"}
        return CliRunner().invoke(what, arguments, env=environment, catch_exceptions=False)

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
        "fast Markdown": "available",
        "link": "downloaded",
        "same file": "free_marked",
        "failed job": "free",
        "spreadsheet": "as_estimated",
    }
    assert differing(found) == []
    assert expected.items() <= found["observed"].items()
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
        (["download_fails"], {"link": "failed"}, ["link"]),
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


def test_rate_limits_are_waited_out(run, provider):
    provider.faults(too_many_requests=0.25)
    assert differing(report(run)) == []
    stats = provider.stats()
    assert stats["answers_429"] > 0
    assert (stats["jobs_created"], stats["files"]) == (5, 0)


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
        if each.path.startswith(f"{PARSE}/") and each.response_json.get("job", {}).get("status") == "FAILED":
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


def test_live_check_stops_at_a_wrong_key(run):
    assert report(run, key="llx-wrong")["observed"] == {"key": "credential_refused"}
