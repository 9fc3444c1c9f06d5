"""Submits jobs with routing, and reads where each page came from."""

from tests.support.page_ranges import result, submit
from tests.support.samples.mixed_pdfs import marker, mixed_pdf

LOCAL, PAID = ("local", "plain_text"), ("real", "table")


def routed(site, layout, tier="agentic", **fields):
    return submit(site, mixed_pdf(layout), tier=tier, routing="auto", **fields)


def origins(site, job_id):
    """Each page's provenance and reason, after checking that it has its own text."""
    pages = result(site, job_id)["pages"]
    assert all(marker(page["page_number"]) in page["text"] for page in pages)
    return [(page["provenance"], page["reason"]) for page in pages]
