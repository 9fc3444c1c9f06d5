"""A refused request for a result is narrowed to what the provider accepts, losing as little as possible."""

import pytest

from llamaparse.expansions import Expansions, ResultRequest

XLSX = {"output_options": {"tables_as_spreadsheet": {"enable": True}}}


def negotiate(expansions, request, refuses, message):
    """The accepted expansions, and the number of calls that it took."""
    for calls in range(1, 20):
        expand = expansions.choose(request)
        if not (refused := sorted(name for name in expand if refuses(name))):
            expansions.forget(request)
            return expand, calls
        if not expansions.narrow(request, expand, message.format(", ".join(refused))):
            return None, calls
    raise AssertionError("narrowing has no end")


def test_fast_keeps_markdown_when_only_items_are_refused():
    request = ResultRequest("a", "fast", {})
    message = "Markdown and items are not available for FAST tier jobs. Use text."
    expand, _ = negotiate(Expansions(), request, lambda name: "items" in name, message)
    assert {"markdown", "markdown_full", "text_content_metadata"} <= expand
    assert request.lacking(expand) == []


def test_expansions_missing_on_fast_tier_are_learned_once_per_version():
    expansions, message = Expansions(), "Markdown expansion is not available for FAST tier jobs."

    def refuses(name):
        return "items" in name or "markdown" in name

    calls = [
        negotiate(expansions, ResultRequest(job, "fast", {"version": version}), refuses, message)[1]
        for job, version in [("a", "2025-12-11"), ("b", "2025-12-11"), ("c", "latest")]
    ]
    assert calls == [3, 1, 3]
    assert "markdown" in expansions.choose(ResultRequest("d", "agentic", {"version": "2025-12-11"}))


def test_only_the_named_values_are_dropped():
    request, expansions = ResultRequest("a", "agentic", {}), Expansions()
    everything = expansions.choose(request)
    expand, _ = negotiate(expansions, request, lambda name: name == "forms", "Invalid expand values: {}")
    assert everything - expand == {"forms", "forms_content_metadata"}


@pytest.mark.parametrize("message", ["Bad request", "Valid values: text, markdown, items, metadata"])
def test_an_unhelpful_refusal_keeps_what_the_options_asked_for(message):
    request = ResultRequest("a", "agentic", XLSX)
    expand, _ = negotiate(Expansions(), request, lambda name: name.startswith("forms"), message)
    assert {"items", "metadata", "images_content_metadata", "xlsx_content_metadata"} <= expand


def test_a_refusal_about_one_job_is_reported_and_does_not_affect_the_next():
    expansions, request = Expansions(), ResultRequest("a", "agentic", XLSX)
    expand, _ = negotiate(expansions, request, lambda name: name.startswith("xlsx"), "No {} for this job")
    assert request.lacking(expand) == ["xlsx_content_metadata"]
    assert "xlsx_content_metadata" in expansions.choose(ResultRequest("b", "agentic", XLSX))


def test_narrowing_ends_when_everything_is_refused():
    assert negotiate(Expansions(), ResultRequest("a", "fast", XLSX), lambda name: True, "no")[0] is None


def test_a_refusal_of_forms_on_fast_keeps_markdown():
    request = ResultRequest("a", "fast", {})
    message = "Forms expansion is not available for FAST tier jobs."
    expand, _ = negotiate(Expansions(), request, lambda name: name.startswith("forms"), message)
    assert {"markdown", "items", "text_content_metadata"} <= expand


@pytest.mark.parametrize("tier", ["fast", "agentic"])
@pytest.mark.parametrize("message", ["Invalid expand values: {}. Valid: text, markdown, items, forms", "Bad request"])
def test_a_provider_without_the_full_texts_loses_nothing_else(tier, message):
    request = ResultRequest("a", tier, {})
    expand, _ = negotiate(Expansions(), request, lambda name: "_full" in name, message)
    assert {"markdown", "items", "metadata", "images_content_metadata", "xlsx_content_metadata"} <= expand
    assert request.lacking(expand) == []
