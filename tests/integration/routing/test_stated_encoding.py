"""A stated encoding with routing wins over the paid result of a text whose encoding the provider had to guess."""

import pytest

from tests.support.page_ranges import billed, result, run

TABLE = "name;city\nWiśniewska;Łódź\nBąk;Świnoujście\n"
LATIN_2 = TABLE.encode("iso-8859-2")
ROUTED = {"tier": "cost_effective", "routing": "auto"}


def parse(site, content, content_type="text/csv", **fields):
    response = site.http.post("/v1/documents", files={"file": ("a.csv", content, content_type)}, data=ROUTED | fields)
    return run(site, response.raise_for_status().json()["job_id"])


@pytest.mark.parametrize("stated", [{"encoding": "iso-8859-2"}, {"content_type": "text/csv; charset=iso-8859-2"}])
def test_a_bought_text_is_read_again_with_its_encoding_for_free(site, stated):
    parse(site, LATIN_2, routing="provider")
    before = billed(site)

    job = parse(site, LATIN_2, **stated)

    assert (job["provenance"], job["warnings"], billed(site)) == ("local", [], before)
    assert "Świnoujście" in result(site, job["job_id"])["pages"][0]["markdown"]


@pytest.mark.parametrize(
    ("content", "fields"),
    [
        (LATIN_2, {}),
        (LATIN_2, {"content_type": "text/csv; charset=utf-8"}),
        (LATIN_2, {"encoding": "iso-8859-2", "routing": "provider"}),
        (TABLE.encode(), {"encoding": "iso-8859-2"}),
    ],
    ids=["no encoding", "a client's default", "every page", "Unicode"],
)
def test_otherwise_the_paid_result_is_reused(site, content, fields):
    parse(site, content, routing="provider")
    before = billed(site)

    assert (parse(site, content, **fields)["provenance"], billed(site)) == ("cached", before)


def test_the_quote_says_that_the_text_is_read_locally(site):
    parse(site, LATIN_2, routing="provider")

    data = ROUTED | {"encoding": "iso-8859-2"}
    quote = site.http.post("/v1/quote", files={"file": ("a.csv", LATIN_2)}, data=data).json()

    assert (quote["credits"], quote["local_pages"] > 0, "reused_pages" in quote) == (0, True, False)


@pytest.mark.parametrize("tier", ["fast", "agentic"])
def test_a_text_is_never_bought_again_for_its_encoding(site, tier):
    parse(site, LATIN_2, tier=tier, routing="provider")
    before = billed(site)

    job = parse(site, LATIN_2, tier=tier, encoding="iso-8859-2")

    assert (job["provenance"], billed(site)) == ("local", before)
