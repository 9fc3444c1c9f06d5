"""The provider's HTML and LaTeX reach every result format as they came, between local pages."""

from dataclasses import replace

from llamaparse.simulator.formats import documents
from tests.support.page_ranges import result, run, submit
from tests.support.samples.mixed_pdfs import marker, mixed_pdf
from tests.support.samples.provider_markdown import FORMULAS, PAGE


def test_provider_markup_passes_through_a_merged_result(site, monkeypatch):
    page_class = documents.Page
    monkeypatch.setattr(documents, "Page", lambda *a, **k: replace(page_class(*a, **k), markdown=PAGE, text=PAGE))
    job_id = submit(site, mixed_pdf("pTp"), tier="agentic", routing="auto")
    assert run(site, job_id)["provenance"] == "mixed"
    assert result(site, job_id)["pages"][1]["markdown"] == PAGE
    sdk = site.sdk.parsing.get(job_id, expand=["markdown", "markdown_full", "items"])
    assert sdk.markdown.pages[1].markdown == PAGE
    assert FORMULAS[1] in [item.md for item in sdk.items.pages[1].items]
    route = f"/v1/documents/{job_id}/result"
    for whole in (sdk.markdown_full, *(site.http.get(route, params={"format": f}).text for f in ("markdown", "text"))):
        before, found, after = whole.partition(PAGE + "\n\n")
        assert (marker(1) in before, bool(found), marker(3) in after) == (True, True, True)
