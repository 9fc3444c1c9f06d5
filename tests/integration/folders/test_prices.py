"""The price that ``parse`` shows, beside ``quote``'s and the bill."""

import json
import re
import shutil
from decimal import Decimal
from importlib.resources import files
from pathlib import Path
from uuid import uuid4

import pytest

from gateway.v1.money import local_pages
from parsegate.cli.savings import pages
from parsegate_local.pool import ParserPool
from tests.support.samples.mixed_pdfs import mixed_pdf

ROUTED = ("--routing", "auto")
PAGE_USD = Decimal("0.00375")


@pytest.fixture(autouse=True)
def folder(history, site, monkeypatch):
    monkeypatch.setenv("PARSEGATE_PLAN", "pro")  # as on the server
    Path("in").mkdir()


def write(name, kinds):
    Path("in", name).write_bytes(mixed_pdf(kinds, uuid4().hex))


def parse(site, *arguments, output="out"):
    outcome = site.run("parse", "in", "-o", output, *arguments)
    assert outcome.status == 0, outcome.output
    return outcome.output


def usd(label, output):
    """The first amount after a label, on the label's line. Zero if there is none."""
    found = re.search(rf"{label}[^$\n]*\$(\d[\d,]*\.\d+)", output)
    return Decimal(found[1].replace(",", "")) if found else 0


def quoted(site):
    """The price at LlamaParse, the price with routing and the saving, as ``quote`` prints them, and its output."""
    output = site.run("quote", "in", "--tier", "cost_effective").output
    return [
        Decimal(amount) for amount in re.search(r"cost_effective +\$(\S+) +\$(\S+) +\$(\S+)", output).groups()
    ], output


def test_the_headroom_of_estimated_files_is_not_in_the_price(site):
    for name in ("minutes.docx", "inventory.xlsx", "claims-guide.html"):
        shutil.copy(files("parsegate") / "samples" / name, "in")
    (full, routed, saved), _ = quoted(site)

    assert usd("Quote:", parse(site, "--dry-run")) == full
    dry_run = parse(site, "--dry-run", *ROUTED)
    assert (usd("Quote:", dry_run), usd("saves", dry_run)) == (routed, saved)
    output = parse(site)
    assert usd("Quote:", output) == usd("Cost:", output) == 4 * PAGE_USD


def test_a_dry_run_gives_the_estimate_of_quote_even_if_the_server_has_no_time_to_classify(site, monkeypatch):
    monkeypatch.setattr(local_pages, "TIME_LIMIT_S", 0)
    write("a.pdf", "ppTp")
    write("b.pdf", "pT")
    shutil.copy("in/a.pdf", "in/copy.pdf")
    Path("in/broken.pdf").write_bytes(b"%PDF-1.7")
    (_, routed, saved), _ = quoted(site)

    dry_run = parse(site, "--dry-run", *ROUTED)
    Path("in/broken.pdf").unlink()
    output = parse(site, *ROUTED)
    assert usd("Quote:", dry_run) == routed == usd("Cost:", output) == 2 * PAGE_USD
    assert usd("saves", dry_run) == saved == usd("Saved:", output) == 4 * PAGE_USD


def test_a_dry_run_and_quote_draw_the_same_sample(site, monkeypatch):
    monkeypatch.setattr(pages, "FULL_COUNT_PAGES", 5)
    monkeypatch.setattr(pages, "SAMPLE_PAGES", 10)
    write("a.pdf", "ppT" * 8)
    write("b.pdf", "Tp" * 4)
    (_, routed, saved), output = quoted(site)

    dry_run = parse(site, "--dry-run", *ROUTED)
    assert (usd("Quote:", dry_run), usd("saves", dry_run)) == (routed, saved)
    assert re.search(r".*±.*", output)[0] in dry_run


def test_a_real_run_classifies_each_page_once_and_opens_with_the_price_without_routing(site, monkeypatch):
    classified = []
    classify = ParserPool.classify

    def record(pool, *arguments, **named):
        answer = classify(pool, *arguments, **named)
        classified.extend(page.page_number for page in answer.classes)
        return answer

    monkeypatch.setattr(ParserPool, "classify", record)
    write("handbook.pdf", "pppT")
    output = parse(site, *ROUTED)
    assert classified == [1, 2, 3, 4]
    assert (usd("Quote:", output), usd("Cost:", output)) == (4 * PAGE_USD, PAGE_USD)
    assert "without routing" in output


def test_a_dry_run_leaves_out_the_very_pages_that_the_server_has(site):
    write("a.pdf", "ppTTTp")
    parse(site, "--pages", "2-4", output="first")

    dry_run = parse(site, "--dry-run", *ROUTED)
    output = parse(site, *ROUTED)
    assert usd("Quote:", dry_run) == usd("Cost:", output) == PAGE_USD
    assert usd("saves", dry_run) == usd("Saved:", output) == 5 * PAGE_USD


def test_a_dry_run_claims_no_saving_for_what_the_providers_cache_would_serve(site):
    write("easy.pdf", "pp")
    write("mixed.pdf", "pT")
    write("hard.pdf", "T")
    parse(site, *ROUTED, output="first")

    dry_run = parse(site, "--dry-run", *ROUTED)
    assert (usd("Quote:", dry_run), usd("saves", dry_run)) == (0, 0)
    assert "Cost: $0.00. Saved: $0.00." in parse(site, *ROUTED)


def test_another_tenant_is_not_told_that_a_request_is_a_repeat(site):
    write("a.pdf", "T")
    parse(site)

    def is_repeat(**fields):
        upload = {"file": ("a.pdf", Path("in/a.pdf").read_bytes())}
        return site.http.post("/v1/quote", files=upload, data=fields).json()["files"][0].get("is_repeat")

    assert (is_repeat(), is_repeat(tenant="other")) == (True, None)


@pytest.mark.parametrize("dry_run", [(), ("--dry-run",)], ids=["real", "dry"])
def test_copies_are_priced_once_unless_each_is_paid_for(site, dry_run):
    write("a.pdf", "TT")
    shutil.copy("in/a.pdf", "in/copy.pdf")
    fresh = ("--options", json.dumps({"disable_cache": True}))
    assert usd("Quote:", parse(site, *dry_run, *ROUTED)) == 2 * PAGE_USD
    assert usd("Quote:", parse(site, *dry_run, *ROUTED, *fresh, output="fresh")) == 4 * PAGE_USD


def test_a_stopped_split_job_is_priced_for_all_of_its_missing_pages(site):
    write("a.pdf", "T" * 30)
    with site.budget(36):
        first = site.run("parse", "in", "-o", "out", "--split")
        assert first.status == 1
        dry_run = parse(site, "--split", "--dry-run")
    before = site.billed()
    parse(site, "--split")
    assert usd("Quote:", dry_run) == (site.billed() - before) / 3 * PAGE_USD == 18 * PAGE_USD


def test_no_rejection_is_announced_for_a_file_that_fits_the_budget_with_routing(site):
    name = uuid4().hex
    user = ("--user-id", name)
    assert site.run("budget", "set", "4credits", "--budget", f"user:{name}/day").status == 0
    write("a.pdf", "pppT")

    assert "rejected" in parse(site, *user, "--dry-run")
    assert "budget" not in parse(site, *user, "--dry-run", *ROUTED)
    output = parse(site, *user, *ROUTED)
    assert ("1 parsed" in output, "rejected" in output) == (True, False)
