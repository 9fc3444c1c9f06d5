"""What the provider's SDK adds after 2.21.0 (llama-parse-py at 1cbc3e0): `error_code`, and an option of `fast`."""

import pytest

from models.admin.tokens import TokenScope
from models.tables import Attempt
from tests.support.provider.proxy import provider_proxy
from tests.support.provider.scenarios import is_get
from tests.support.serving_site import site_of

FAST = {"tier": "fast", "version": "latest"}
PUNCTUATION = {"fast_options": {"preserve_typographic_punctuation": True}}


@pytest.fixture
def failure():
    """The fields of a failed job. While it is empty, the provider's jobs complete."""
    return {}


@pytest.fixture
def site(simulator, tmp_path, failure):
    def fail(call):
        if failure and is_get(call) and call.status == 200:
            call.response_json["job"] |= {"status": "FAILED", "usage": {"credits": 0}, **failure}

    with provider_proxy(simulator.base_url, on_response=fail) as url, site_of(simulator, tmp_path, url) as built:
        yield built


def get(site, path):
    return site.gateway.client(TokenScope.READ).get(path).raise_for_status().json()


@pytest.mark.parametrize(
    ("code", "message", "reason", "attempts"),
    [
        ("PDF_IS_PROTECTED", "The file is encrypted.", "PDF_IS_PROTECTED", 1),
        ("FILE_IS_CORRUPT", "Could not read TIMEOUT.pdf.", "FILE_IS_CORRUPT", 1),
        ("A_LATER_CODE", None, "A_LATER_CODE", 1),
        ("TIMEOUT", "Could not read PDF_IS_BROKEN.pdf in time.", "TIMEOUT", 2),
        (None, "PDF_IS_BROKEN: no trailer", "PDF_IS_BROKEN", 1),
        ("cancelled", "PDF_IS_BROKEN: no trailer", "PDF_IS_BROKEN", 1),
        (None, "Something went wrong.", "UNKNOWN", 1),
    ],
)
def test_the_error_code_decides_a_failure_and_reaches_the_caller(site, failure, code, message, reason, attempts):
    failure |= {"error_code": code, "error_message": message}
    job_id = site.parse(request=FAST)

    assert (get(site, f"/v1/documents/{job_id}")["reason"], Attempt.select().count()) == (reason, attempts)
    for job in (get(site, f"/api/v2/parse/{job_id}")["job"], *get(site, "/api/v2/parse")["items"]):
        assert job["error_code"] == (None if reason == "UNKNOWN" else reason)
        assert (message or code) in job["error_message"]
    assert get(site, f"/api/parsing/job/{job_id}")["error_code"] == reason


def test_an_unlisted_code_gets_the_advice_of_an_unknown_failure(site, failure):
    messages = []
    for code in (None, "WORKER_CRASH"):
        failure |= {"error_code": code, "error_message": "It failed."}
        messages.append(get(site, f"/v1/documents/{site.parse([f'About {code}.'], request=FAST)}")["message"])

    assert messages[0] == messages[1] != "It failed."


def test_a_fast_option_reaches_the_provider_and_its_pages_are_not_mixed_with_others(site):
    job_ids = [site.parse(request=request) for request in (FAST, FAST | PUNCTUATION, FAST | PUNCTUATION)]

    plain, with_option = site.world.simulator.simulator.jobs
    assert (plain.params.fast_options, with_option.params.fast_options.preserve_typographic_punctuation) == (None, True)
    assert [get(site, f"/api/v2/parse/{job_id}")["job"]["error_code"] for job_id in job_ids] == [None] * 3


def test_a_fast_option_has_a_known_price_and_must_be_a_flag(site):
    def quote(options):
        body = {"pages": 2, "tier": "fast", "options": options}
        return site.gateway.client(TokenScope.READ).post("/v1/quote", json=body)

    assert quote(PUNCTUATION).json()["is_upper_bound"]
    assert quote({"fast_options": {"preserve_typographic_punctuation": "curly"}}).status_code == 422
