"""What routing saves, in quotes and usage, and routed results through the LlamaCloud-compatible API."""

import csv
import io
from datetime import timedelta

import httpx
import pytest
from llama_cloud import APIStatusError

from parsegate.cli.money_tables import quote_notes
from parsegate_client import Client
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.samples.mixed_pdfs import marker, mixed_pdf
from tests.support.serving_site import site_of


def test_a_quote_shows_the_paid_pages_and_the_saving(site):
    daily_budget(site, 20)
    # As with curl, the fields come after the files.
    files = [("file", (name, mixed_pdf(layout))) for name, layout in (("a.pdf", "pTppT"), ("b.pdf", "pp"))]
    fields = [("tier", (None, "agentic")), ("routing", (None, "auto"))]
    quote = site.http.post("/v1/quote", files=files + fields).raise_for_status().json()
    totals = [quote[name] for name in ("pages", "paid_pages", "local_pages", "credits", "saved_credits", "fits")]
    assert totals == [7, 2, 5, 20, 50, True]
    assert [(file["paid_pages"], file["credits"]) for file in quote["files"]] == [(2, 20), (0, 0)]
    assert any("50 credits" in note for note in quote_notes(quote))
    assert [file.pop("easy_page_ranges") for file in quote["files"]] == ["1,3-4", "1-2"]
    counts = [{name: file[name] for name in ("filename", "pages", "kind", "local_pages")} for file in quote["files"]]
    request = {"documents": counts, "tier": "agentic", "routing": "auto"}
    assert site.http.post("/v1/quote", json=request).json() == quote
    assert site.http.post("/v1/quote", json={**request, "routing": "provider"}).json()["credits"] == 70
    daily_budget(site, 0)
    starts = site.http.post("/v1/quote", json={**request, "split": True}).json()["files"]
    assert [file["fits"] for file in starts] == [False, True]


def test_a_quote_says_why_it_prices_every_page(site):
    with Client(site.gateway.url, site.http.headers["Authorization"].split()[1]) as client:
        screenshots = {"output_options": {"images_to_save": ["screenshot"]}}
        quote = client.quote(mixed_pdf("pT"), filename="a.pdf", routing="auto", options=screenshots)
        assert (quote.paid_pages, "images_to_save" in quote.files[0].routing_note) == (2, True)
        selected = client.quote(mixed_pdf("pTp"), routing="auto", options={"page_ranges": {"target_pages": "2-3"}})
        assert (selected.pages, selected.paid_pages, selected.files[0].routing_note) == (2, 1, None)
        assert client.quote(pages=3, routing="auto").files[0].routing_note is not None


def test_usage_adds_the_savings_of_routing_and_of_copies(site):
    for layout in ("pTp", "pTp", "p"):
        site.world.ahead += timedelta(days=3)
        run(site, submit(site, mixed_pdf(layout), tier="agentic", routing="auto"))
    usage = site.http.get("/v1/usage?by=tier").json()
    assert (usage["credits"], usage["saved_credits"], usage["routing_saved_credits"]) == (10, 60, 50)
    [row] = csv.DictReader(io.StringIO(site.http.get("/v1/usage?by=tier&format=csv").text))
    assert (row["pages"], row["saved_credits"]) == ("7", "60")


@pytest.mark.slow
def test_the_sdk_gets_routing_from_the_setting(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ROUTING="auto", PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:

        def create(layout):
            return site.sdk.parsing.create(upload_file=("a.pdf", mixed_pdf(layout)), tier="agentic", version="latest")

        daily_budget(site, 10)
        job_id = create("pTp").id
        site.wait(job_id)
        parts = ["markdown", "text", "items", "metadata", "markdown_full", "job_metadata", "usage"]
        got = site.sdk.parsing.get(job_id, expand=parts)
        for part in (got.markdown, got.text, got.items, got.metadata):
            assert [page.page_number for page in part.pages] == [1, 2, 3]
        assert all(marker(number) in got.markdown_full for number in (1, 2, 3))
        assert (got.job.usage.credits, got.job_metadata["job_pages"]) == (10, 3)
        assert got.job.user_metadata == {"parsegate_provenance": "mixed"}
        files = site.sdk.parsing.get(job_id, expand=[f"{name}_content_metadata" for name in parts[:4]])
        for name in parts[:4]:
            linked = httpx.get(files.result_content_metadata[name].presigned_url).json()
            assert [page["page_number"] for page in linked["pages"]] == [1, 2, 3], name
        assert site.wait(create("pp").id).provenance == "local"
        with pytest.raises(APIStatusError) as refused:
            create("Tp")
        assert refused.value.status_code == 402

        form = {"files": {"file": ("a.pdf", mixed_pdf("ppp"))}, "data": {"language": "en"}}
        reader_id = site.http.post("/api/v1/parsing/upload", **form).raise_for_status().json()["id"]
        assert site.wait(reader_id).provenance == "local"
        pages = site.http.get(f"/api/v1/parsing/job/{reader_id}/result/json").json()["pages"]
        assert [(marker(page["page"]) in page["md"], bool(page["items"])) for page in pages] == [(True, True)] * 3
