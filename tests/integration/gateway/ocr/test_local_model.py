"""Every way of asking for the local parser keeps the file from the provider, and counts as a request for the tag."""

from hashlib import sha256

import pytest

from tests.support.ocr import error_of, inline

NOTES = b"Some notes.\n"
LOCAL = [
    {"headers": {"Parsegate-Model": "local"}},
    {"params": {"model": "local"}},
    {"params": {"Model": "LOCAL"}},
    {"params": {"parsegate-model": "local"}},
    {"params": {"model": ["mistral-ocr-latest", "local"]}},
]


def call(site, route, content, model="mistral-ocr-latest", **arguments):
    if route == "/process":
        return site.finish(site.start("PUT", route, content=content, **arguments))
    return site.finish(site.start("POST", route, json={"model": model, "document": inline(content)}, **arguments))


def count_protected(site, content, path="/v1/local-only/search"):
    return len(site.http.post(path, json={"sha256": [sha256(content).hexdigest()]}).json()["documents"])


@pytest.mark.parametrize("route", ["/process", "/v1/ocr"])
def test_the_local_model_is_honoured_in_the_header_and_the_query(site, route):
    for pages, arguments in enumerate(LOCAL, start=1):
        content = site.pdf(pages)
        assert call(site, route, content, **arguments).headers["Parsegate-Provenance"] == "mock", arguments
        assert count_protected(site, content) == 1
    assert site.paid_pages() == 0


def test_models_that_disagree_or_are_unknown_are_refused(site):
    content = site.pdf()
    responses = [
        call(site, "/v1/ocr", content, model="agentic", headers={"Parsegate-Model": "local"}),
        call(site, "/v1/ocr", content, model="local", params={"model": "agentic"}),
        call(site, "/v1/ocr", content, headers=[("Parsegate-Model", "local"), ("Parsegate-Model", "fast")]),
        call(site, "/v1/ocr", content, params={"model": "locale"}),
    ]
    assert {error_of(response) for response in responses} == {(422, "invalid_model")}
    assert (
        call(site, "/process", content, params={"model": "local"}, headers={"Parsegate-Model": "fast"}).status_code
        == 422
    )
    assert site.paid_pages() == 0


def test_a_text_files_automatic_tag_counts_only_once_it_is_requested(site):
    site.process(NOTES, "notes.txt").raise_for_status()
    assert count_protected(site, NOTES) == 0
    assert count_protected(site, NOTES, "/v1/local-only") == 1
    assert count_protected(site, NOTES) == 1


def test_a_text_file_that_is_sent_again_for_the_local_model_counts(site):
    site.process(NOTES, "notes.txt").raise_for_status()
    site.process(NOTES, "notes.txt", {"Parsegate-Model": "local"}).raise_for_status()
    assert count_protected(site, NOTES) == 1
