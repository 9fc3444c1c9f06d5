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
from tests.support.samples import local_parsing
from tests.support.samples.encoded_text import priced_as_ordinary_text
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.routed_files import paragraph, run, word_file, workbook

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

    unknown_rate = 2 * PAGE_USD - PAGE_USD / 3  # `quote` counts the workbook at 1 credit.
    assert usd("Quote:", parse(site, "--dry-run")) == full + unknown_rate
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


def test_the_rest_of_a_file_that_is_longer_than_estimated_has_no_quote(site):
    Path("in/a.txt").write_bytes(long_file("txt"))
    with priced_as_ordinary_text(), site.budget(6):
        assert "1 deferred" in site.run("parse", "in", "-o", "out").output
    [job] = site.jobs()
    assert (job["parsed_pages"], job["estimate_credits"]) == (2, None)

    before = site.billed()
    outcome = site.run("parse", "in", "-o", "out")
    assert (outcome.status, "Quote:" in outcome.output) == (0, False)
    assert "No quote for 1 document: the price is unknown" in outcome.output
    assert site.billed() - before > 3


def long_file(kind):
    lines = [f"Clause {number} says that the tenant pays {uuid4().hex} each month." for number in range(400)]
    match kind:
        case "txt":
            return "\n".join(lines).encode()
        case "html":
            return "".join(f"<p>{line}</p>" for line in lines).encode()
        case "docx":
            return word_file(*(paragraph(run(line)) for line in lines))
        case _:
            return local_parsing.saved(workbook(*([line, 1, 2, 3, 4, 5] for line in lines)))


@pytest.mark.parametrize("kind", ["txt", "html", "docx", "xlsx"])
def test_a_long_file_has_one_estimate_that_is_near_its_bill(site, kind):
    Path("in", f"long.{kind}").write_bytes(long_file(kind))
    [tier] = json.loads(site.run("quote", "in", "--tier", "cost_effective", "--json").output)["tiers"]
    dry_run = site.run("parse", "in", "-o", "out", "--dry-run")
    before = site.billed()
    real_run = site.run("parse", "in", "-o", "out")

    assert dry_run.price >= (site.billed() - before) * 2 / 3 > 0
    assert dry_run.output.splitlines()[0] == real_run.output.splitlines()[0]
    assert "discrepanc" not in real_run.output
    assert tier["credits"] + tier["spreadsheet_extra_credits"] == dry_run.price


@pytest.mark.parametrize(
    ("arguments", "documents"),
    [((), 4), (("--options", json.dumps({"disable_cache": True})), 6), (("--pages", "2"), 4)],
    ids=["plain", "no cache", "selection"],
)
def test_quote_a_dry_run_and_a_real_run_count_and_price_the_same_documents(site, arguments, documents):
    write("a.pdf", "pT")
    write(".hidden.pdf", "T")
    shutil.copy("in/a.pdf", "in/copy.pdf")
    shutil.copy("in/a.pdf", "in/copy.pdf.bak")
    text = uuid4().hex.encode()
    others = {"b.txt": text, "b.md": text, "empty.pdf": b"", "broken.pdf": b"%PDF-1.7", "broken.docx": b"PK\3\4"}
    for name, content in {**others, "skipped.exe": b"MZ\0\1" * 50, "named.exe": b"MZ\0\2" * 50}.items():
        Path("in", name).write_bytes(content)
    arguments = ("in", "in/named.exe", "--tier", "cost_effective", *arguments)

    answer = json.loads(site.run("quote", *arguments, "--json").output)
    routed, dry_run, real_run = (
        site.run("parse", *arguments, "-o", "out", *flags) for flags in (("--dry-run", *ROUTED), ("--dry-run",), ())
    )
    assert answer["documents"] == documents
    for outcome in (routed, dry_run, real_run):
        assert f"Quote: {documents} documents, about {answer['pages']} pages" in outcome.output
        assert "No quote for 2 documents" in outcome.output
    assert dry_run.price == real_run.price == answer["tiers"][0]["credits"]
    assert routed.price == answer["tiers"][0]["routed_credits"]


def test_the_same_bytes_under_another_type_save_only_once(site):
    text = uuid4().hex
    Path("in/a.txt").write_text(text)
    Path("in/a.md").write_text(text)
    (_, _, saving), _ = quoted(site)
    assert saving == usd("Saved:", parse(site, *ROUTED)) == PAGE_USD


def test_a_resumed_routed_run_says_that_its_price_is_without_routing(site):
    write("a.pdf", "pTT")
    write("b.pdf", "pTT")
    with site.budget(6):
        assert site.run("parse", "in", "-o", "out", *ROUTED).status == 1
        write("new.pdf", "p")
        assert re.search(r"without routing for 1 unfinished job", parse(site, *ROUTED, "--dry-run"))
        Path("in/new.pdf").unlink()
    assert re.search(r"Quote: 1 unfinished job.* without routing", parse(site, *ROUTED))


def test_no_rejection_is_announced_for_a_file_that_fits_the_budget_with_routing(site):
    name = uuid4().hex
    user = ("--user-id", name)
    assert site.run("budget", "set", "4credits", "--budget", f"user:{name}/day").status == 0
    write("a.pdf", "pppT")

    assert "rejected" in parse(site, *user, "--dry-run")
    assert "budget" not in parse(site, *user, "--dry-run", *ROUTED)
    output = parse(site, *user, *ROUTED)
    assert ("1 parsed" in output, "rejected" in output) == (True, False)


@pytest.mark.parametrize(("reuse_seconds", "billed_copies"), [(None, 1), (3600, 1), (0, 3)])
def test_copies_are_in_the_price_only_if_reuse_is_off(site, monkeypatch, reuse_seconds, billed_copies):
    for settings in (site.gateway.dependencies.settings, site.world.services.settings):
        monkeypatch.setitem(vars(settings), "reuse_seconds", reuse_seconds)
    write("a.pdf", "TTTT")
    for name in ("b.pdf", "c.pdf"):
        shutil.copy("in/a.pdf", Path("in", name))
    price = billed_copies * 4 * PAGE_USD

    assert usd("Quote:", parse(site, "--dry-run", *ROUTED)) == price
    output = parse(site)
    assert usd("Quote:", output) == usd("Cost:", output) == price
    if reuse_seconds is not None:
        monkeypatch.setenv("PARSEGATE_REUSE_SECONDS", str(reuse_seconds))
    (_, routed, _), _ = quoted(site)
    assert routed == price
