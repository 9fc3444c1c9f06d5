"""`parsegate live-check` against a healthy simulator, and with each assumption about the provider broken in turn."""

import json
import re
import subprocess
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import httpx
import pytest

from tests.support.provider.proxy import Exchange, Hook, provider_proxy
from tests.support.system.processes import Program, environment_without_settings
from tests.support.system.servers import free_port

CHECKS: Final = (
    *("key", "wrong key", "create", "list", "metadata", "long poll", "result", "price", "webhook"),
    *("fast Markdown", "link"),
    *("end is final", "routed job", "cancel", "unknown job", "same file", "failed job", "spreadsheet"),
    *("Markdown picture", "long sheet"),
)
NEVER: Final = frozenset({"list_lag", "usage_never", "webhook_lost"})
"""Faults that make a check wait until it times out."""
Settings = dict[str, str]


@pytest.fixture(scope="module")
def settings(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Settings]:
    """Those of an embedded installation that runs, and reaches a simulator."""
    folder, port = tmp_path_factory.mktemp("live"), free_port()
    with Program("simulator", "--port", "0", "--latency", "0.2", folder=folder) as simulator:
        env = {
            "LLAMA_CLOUD_BASE_URL": simulator.ready_url(),
            "LLAMA_CLOUD_API_KEY": "llx-live",
            "PARSEGATE_PUBLIC_URL": f"http://127.0.0.1:{port}",
            "PARSEGATE_DAILY_BUDGET_USD": "1",
            "PARSEGATE_DATA_DIR": str(folder / "data"),
        }
        with Program("up", "--port", str(port), folder=folder, environment=env) as up:
            up.ready_url()
            yield env


def check(settings: Settings, *arguments: str, said: str = "") -> subprocess.CompletedProcess[str]:
    command = [str(Path(sysconfig.get_path("scripts")) / "parsegate"), "live-check", *arguments]
    environment = environment_without_settings() | settings
    return subprocess.run(
        command, env=environment, input=said, capture_output=True, text=True, timeout=120, check=False
    )


def found(settings: Settings, wait_s: int = 60, **faults: float) -> dict[str, Any]:
    """Run the checks with these faults and this timeout, and return the results by name."""
    simulator, named = settings["LLAMA_CLOUD_BASE_URL"], {name.replace("_", "-"): rate for name, rate in faults.items()}
    httpx.put(f"{simulator}/_sim/faults", json=named).raise_for_status()
    try:
        done = check(settings, "--yes", "--json", "--wait", str(wait_s))
    finally:
        httpx.put(f"{simulator}/_sim/faults", json=dict.fromkeys(named, 0)).raise_for_status()
    answer = json.loads(done.stdout)
    assert (done.returncode == 0) == answer["ok"]
    return {one["name"]: one for one in answer["checks"]}


def test_all_checks_pass_within_the_stated_cost(settings: Settings) -> None:
    simulator = settings["LLAMA_CLOUD_BASE_URL"]
    before = httpx.get(f"{simulator}/_sim/stats").json()
    checks = found(settings)
    assert [name for name, one in checks.items() if not one["well"]] == []
    assert tuple(checks) == CHECKS
    after = httpx.get(f"{simulator}/_sim/stats").json()
    assert after["jobs_created"] - before["jobs_created"] == 8
    assert after["credits_billed"] - before["credits_billed"] <= 48


def test_nothing_is_billed_without_confirmation(settings: Settings) -> None:
    simulator = settings["LLAMA_CLOUD_BASE_URL"]
    before = httpx.get(f"{simulator}/_sim/stats").json()["jobs_created"]
    done = check(settings, said="n\n")
    assert (done.returncode, done.stdout) == (130, "")
    assert re.search(r"48 credits \(\$0\.072\).*\[y/N\]", done.stderr)
    assert httpx.get(f"{simulator}/_sim/stats").json()["jobs_created"] == before


@pytest.mark.parametrize(
    ("fault", "name", "words"),
    [
        ("unauthorized", "key", "401"),
        ("payment_required", "create", "credits"),
        ("list_lag", "list", "4 s"),
        ("job_fails", "result", "FAILED"),
        ("usage_wrong", "price", "2 credits"),
        ("usage_never", "price", "4 s"),
        ("range_billed_as_whole", "routed job", "9 credits"),
        ("webhook_lost", "webhook", "4 s"),
        ("webhook_badly_signed", "webhook", "signature_"),
    ],
)
def test_failed_check_is_reported_with_a_fix(settings: Settings, fault: str, name: str, words: str) -> None:
    one = found(settings, 4 if fault in NEVER else 60, **{fault: 1})[name]
    assert not one["well"]
    assert words in one["words"]
    assert one["mend"]


PARSE: Final = "/api/v2/parse"
_seen: list[dict[str, Any]] = []


def jobs_in(said: Any) -> Iterator[dict[str, Any]]:
    """The job objects in a response body."""
    if isinstance(said, dict):
        if "user_metadata" in said:
            yield said
        for part in said.values():
            yield from jobs_in(part)
    elif isinstance(said, list):
        for part in said:
            yield from jobs_in(part)


def accept_any_key(each: Exchange) -> None:
    each.headers["Authorization"] = "Bearer llx-live"


def ignore_page_ranges(each: Exchange) -> None:
    if each.request_json is not None:
        each.request_json.pop("page_ranges", None)


def drop_job_metadata(each: Exchange) -> None:
    if (each.method, each.path) != ("GET", PARSE):
        for job in jobs_in(each.response_json):
            job["user_metadata"] = None


def drop_list_metadata(each: Exchange) -> None:
    if (each.method, each.path) == ("GET", PARSE):
        for job in jobs_in(each.response_json):
            job["user_metadata"] = None


def return_wrong_text(each: Exchange) -> None:
    if each.method == "GET" and each.response_json.get("text"):
        each.response_json["text"]["pages"][0]["text"] = "Another document."


def allow_cancel_after_finish(each: Exchange) -> None:
    _seen.extend(jobs_in(each.response_json))
    if each.path.endswith("/cancel") and each.status >= 400:
        job_id = each.path.removesuffix("/cancel").rpartition("/")[2]
        each.status, each.response_json = 200, next(job for job in _seen if job["id"] == job_id)


def report_cancelled_as_failed(each: Exchange) -> None:
    for job in jobs_in(each.response_json):
        job["status"] = "FAILED" if job["status"] == "CANCELLED" else job["status"]


def never_return_404(each: Exchange) -> None:
    _seen.extend(jobs_in(each.response_json))
    if each.method == "GET" and each.status == 404:
        each.status, each.response_json = 200, {"job": _seen[0] | {"id": each.path.rpartition("/")[2]}}


@pytest.mark.parametrize(
    ("twist", "name", "words"),
    [
        (accept_any_key, "wrong key", "accepted"),
        (ignore_page_ranges, "result", "page"),
        (drop_job_metadata, "create", "user_metadata"),
        (drop_list_metadata, "list", "user_metadata"),
        (return_wrong_text, "result", "'Another document.'"),
        (allow_cancel_after_finish, "end is final", "cancelled"),
        (report_cancelled_as_failed, "cancel", "FAILED"),
        (never_return_404, "unknown job", "unknown"),
    ],
    ids=lambda value: getattr(value, "__name__", None),
)
def test_changed_provider_behaviour_is_detected(settings: Settings, twist: Hook, name: str, words: str) -> None:
    alters_request = twist in {accept_any_key, ignore_page_ranges}
    on_request, on_response = (twist, lambda each: None) if alters_request else (lambda each: None, twist)
    with provider_proxy(settings["LLAMA_CLOUD_BASE_URL"], on_request, on_response) as url:
        done = check(settings | {"LLAMA_CLOUD_BASE_URL": url}, "--yes", "--json", "--wait", "60")
    [one] = [one for one in json.loads(done.stdout)["checks"] if one["name"] == name]
    assert (done.returncode, one["well"]) == (1, False)
    assert words in one["words"]
    assert one["mend"]
