"""The adapter between the `Provider` protocol and LlamaParse's wire format."""

from contextlib import closing, contextmanager
from datetime import UTC, datetime
from uuid import uuid4

import pytest

from domain.errors import CredentialRefused, ParsegateError
from domain.ratelimit.policy import EndpointGroup
from llamaparse.adapter import LlamaParseProvider, decode_tags, encode_tags
from llamaparse.client import LlamaParseClient
from llamaparse.provider import Forbidden, Missing, Tags
from tests.support.provider.client_calls import JOB, KEY
from tests.support.system.raw_server import RawServer, answering, reply

ATTEMPT = uuid4()
OURS = Tags("here", uuid4(), ATTEMPT, uuid4(), "fingerprint")
REFUSAL = {"detail": "no"}


@contextmanager
def provider_answering(*responses):
    """Yields the provider, and what its gate saw of each request: route, whether it is a listing, and error type."""
    seen = []

    @contextmanager
    def gate(route, is_listing):
        try:
            yield
        except ParsegateError as error:
            seen.append((route, is_listing, type(error)))
            raise
        seen.append((route, is_listing, None))

    with (
        RawServer(answering(*responses)) as server,
        closing(LlamaParseProvider(LlamaParseClient(server.url, KEY), gate=gate)) as provider,
    ):
        yield provider, seen


def test_tags_keep_the_keys_that_released_versions_sent():
    metadata = {
        "parsegate_instance": "here",
        "parsegate_job": str(OURS.job_id),
        "parsegate_attempt": str(ATTEMPT),
        "parsegate_document": str(OURS.document_id),
        "parsegate_order": "fingerprint",
    }
    assert (encode_tags(OURS), decode_tags(metadata)) == (metadata, OURS)


@pytest.mark.parametrize(
    ("metadata", "matches", "contradicts"),
    [
        (lambda ours: ours, True, False),
        (lambda ours: ours | {"added_by_provider": "x"}, True, False),
        (lambda ours: {}, False, False),
        (lambda ours: {"parsegate_instance": "here"}, False, False),
        (lambda ours: {"customer": "x"}, False, True),
        (lambda ours: ours | {"parsegate_instance": "there"}, False, True),
        (lambda ours: ours | {"parsegate_attempt": str(uuid4())}, False, True),
        (lambda ours: ours | {"parsegate_attempt": "not an id"}, False, True),
    ],
)
def test_missing_tags_neither_match_nor_contradict(metadata, matches, contradicts):
    tags = decode_tags(metadata(encode_tags(OURS)))
    assert (tags.match("here", ATTEMPT), tags.contradict("here", ATTEMPT)) == (matches, contradicts)


def test_every_page_of_a_listing_passes_the_gate_and_cancelling_does_not():
    pages = reply(200, {"items": [JOB], "next_page_token": "2"}), reply(200, {"items": [JOB | {"id": "pjb-2"}]})
    with provider_answering(*pages, reply(200, JOB)) as (provider, seen):
        assert [job.id for job in provider.iter_jobs(datetime.now(UTC))] == ["pjb-1", "pjb-2"]
        provider.cancel("pjb-1")
    assert seen == [(EndpointGroup.READ, True, None)] * 2


@pytest.mark.parametrize(
    ("listing", "list_error"), [(reply(200, {"items": []}), None), (reply(403, REFUSAL), CredentialRefused)]
)
def test_a_403_blames_the_key_only_if_the_job_list_is_forbidden_too(listing, list_error):
    with provider_answering(reply(403, REFUSAL), listing) as (provider, seen), pytest.raises(list_error or Forbidden):
        provider.get("pjb-1")
    assert seen == [(EndpointGroup.READ, False, Forbidden), (EndpointGroup.READ, True, list_error)]


def test_a_404_keeps_its_reason_code():
    with provider_answering(reply(404, REFUSAL)) as (provider, _), pytest.raises(Missing) as raised:
        provider.get("pjb-1")
    assert raised.value.reason == "http_404"


@pytest.mark.parametrize(("status", "deleted"), [(200, True), (404, False), (410, False)])
def test_deleting_reports_whether_the_job_existed(status, deleted):
    with provider_answering(reply(status, JOB | REFUSAL)) as (provider, _):
        assert provider.delete("pjb-1") is deleted


def test_downloads_of_different_results_share_a_connection():
    with RawServer(answering(*[reply(200, b"text", "text/plain")] * 2)) as files:
        links = {"text": {"presigned_url": f"{files.url}/text"}}
        result = reply(200, {"job": JOB, "result_content_metadata": links})
        with (
            RawServer(answering(result, result)) as api,
            closing(LlamaParseProvider(LlamaParseClient(api.url, KEY), private_hosts=["127.0.0.1"])) as provider,
        ):
            for _ in range(2):
                fetched = provider.fetch_result("pjb-1", "agentic", {})
                with fetched.download(*fetched.files) as download:
                    assert b"".join(download.chunks) == b"text"
        assert files.connections == 1
