"""``parsegate quote`` and ``compare --dry-run`` without a server, a token, a key or a budget."""

import json
import os
import re
from decimal import Decimal
from pathlib import Path

import pytest
from click.testing import CliRunner

from domain.errors import RequestRejected
from domain.job.page_classes import PageClass, PageReason
from domain.job.routing import Unrouted
from parsegate.cli import cli
from parsegate.cli.savings import estimate, pages
from parsegate.cli.savings.readers import Readers
from parsegate.cli.savings.report import REASONS
from tests.support.samples.documents import new_pdf
from tests.support.samples.local_parsing import saved, scan
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.routed_files import workbook


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in os.environ:
        if name.startswith(("PARSEGATE_", "LLAMA_")):
            monkeypatch.delenv(name)
    Path("in/sub").mkdir(parents=True)
    Path("in/a.pdf").write_bytes(mixed_pdf("ppTp"))
    Path("in/sub/b.pdf").write_bytes(mixed_pdf("Sp", "letter"))


def run(*arguments, status=0):
    result = CliRunner().invoke(cli, arguments, catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result.stdout


def quote(*arguments, status=0):
    return json.loads(run("quote", *arguments, "--json", status=status))


def prices(answer):
    """The credits at LlamaParse, with routing and saved, on the only tier."""
    [tier] = answer["tiers"]
    return tier["credits"], tier["routed_credits"], tier["saved_credits"]


def protected_pdf():
    pdf = new_pdf()
    pdf.add_page()
    pdf.set_encryption(owner_password="owner", user_password="reader")
    return bytes(pdf.output())


def test_a_folder_is_priced_on_every_tier_and_nothing_is_stored():
    before = sorted(Path().rglob("*"))
    output = run("quote", "in")
    assert re.search(r"agentic +\$0\.090* +\$0\.030* +\$0\.060* +67%", output)
    rows = re.findall(r"(\w+) +\$([\d.]+) +\$([\d.]+) +\$([\d.]+)", output)
    assert [tier for tier, *_ in rows] == ["fast", "cost_effective", "agentic", "agentic_plus"]
    assert all(Decimal(full) == Decimal(routed) + Decimal(saved) for _, full, routed, saved in rows)
    assert "\x1b" not in output
    assert sorted(Path().rglob("*")) == before


def test_image_files_have_a_row_in_the_text_but_not_in_the_json():
    assert not re.search("Image files|--exclude", run("quote", "in"))
    scan().save("in/logo.png")
    scan().save("in/fax.tif", save_all=True, append_images=[scan()])
    Path("in/letter.rtf").write_text(r"{\rtf1 Dear tenants}")

    output = run("quote", "in")

    assert re.search(r"Image files +3 +30%", output)
    assert re.search(r"not routed +1 +10%", output)
    assert "--exclude" in output
    assert quote("in")["paid_reasons"] == {"not_pdf": 4, "scan": 1, "table": 1}


def test_json_has_no_warning_about_a_pattern_beside_it():
    pattern = "*.tmp"
    arguments = ["quote", "in", "--exclude", pattern]
    assert pattern in CliRunner().invoke(cli, arguments).stderr
    assert json.loads(CliRunner().invoke(cli, [*arguments, "--json"]).output)["pages"] == 6


def test_copies_are_no_saving_and_files_without_a_price_are_named():
    original = Path("in/a.pdf").read_bytes()
    unusable = {
        "in/broken.pdf": b"%PDF-1.7",
        "in/empty.pdf": b"",
        "in/locked.pdf": protected_pdf(),
        "in/program.exe": b"MZ\0\1\2\3" * 50,
        "in/talk.mp3": b"ID3",
    }
    same_size = original.replace(b"%PDF-1.3", b"%PDF-1.7", 1)
    for name, content in {**unusable, "in/sub/copy.pdf": original, "in/other.pdf": same_size}.items():
        Path(name).write_bytes(content)
    answer = quote("in", "--tier", "agentic")
    assert (answer["documents"], answer["pages"], answer["local_pages"], answer["sample"]) == (3, 10, 7, None)
    assert answer["paid_reasons"] == {"table": 2, "scan": 1}
    assert [(tier["credits"], tier["saved_credits"]) for tier in answer["tiers"]] == [(100, 70)]
    assert answer["copies"] == [{"path": "in/sub/copy.pdf", "copy_of": "in/a.pdf"}]
    reasons = {file["path"]: file["reason"] for file in answer["left_out"]}
    assert reasons.keys() == unusable.keys()
    assert len(set(reasons.values())) == len(unusable) - 1, "only the two skipped types share a reason"


def test_a_file_that_stays_local_counts_at_its_estimated_pages():
    Path("texts").mkdir()
    Path("texts/long.txt").write_text("A line of a note that is estimated at ten pages.\n" * 500)
    Path("texts/page.html").write_text("<p>The rent</p><script>more()</script>")
    answer = quote("texts", "--tier", "agentic")
    assert (answer["pages"], answer["local_pages"], answer["paid_reasons"]) == (11, 10, {"script": 1})
    assert prices(answer) == (110, 10, 100)
    assert "can be too high" in run("quote", "texts")
    assert "can be too high" not in run("quote", "in")


def test_a_local_spreadsheet_counts_at_its_lowest_price_and_the_rest_is_named():
    Path("sheets").mkdir()
    book = workbook(["Region", "Sales"], *(["North", number] for number in range(1200)))
    book.create_sheet("Empty")
    Path("sheets/big.xlsx").write_bytes(saved(book))
    answer = quote("sheets", "--tier", "agentic")
    assert (answer["pages"], answer["local_pages"], prices(answer)) == (5, 5, (1, 0, 1))
    assert answer["tiers"][0]["spreadsheet_extra_credits"] == 49
    assert "$0.07 more on agentic" in run("quote", "sheets")


def test_a_variable_price_counts_at_its_highest_in_the_prices_and_its_lowest_in_the_saving():
    options = json.dumps({"processing_options": {"cost_optimizer": {"enable": True}}})
    arguments = ("in", "--tier", "agentic", "--options", options)
    assert prices(quote(*arguments)) == (60, 20, 12)
    assert re.search(r"agentic +\$0\.090* +\$0\.030* +\$0\.018 ", run("quote", *arguments))


def test_a_named_file_without_a_price_fails_the_command():
    Path("talk.mp3").write_bytes(b"ID3")
    assert quote("in/a.pdf", "talk.mp3", status=1)["pages"] == 4


def test_a_folder_with_nothing_to_price_is_an_error():
    Path("nothing").mkdir()
    with pytest.raises(RequestRejected):
        run("quote", "nothing")
    Path("nothing/empty.pdf").touch()
    with pytest.raises(RequestRejected, match=r"nothing/empty\.pdf"):
        run("quote", "nothing")


def test_the_page_selection_and_the_options_apply():
    assert quote("in", "--pages", "3-4")["paid_reasons"] == {"table": 1}
    prompted = quote("in", "--options", '{"agentic_options": {"custom_prompt": "Be brief."}}')
    assert (prompted["local_pages"], prompted["paid_reasons"]) == (0, {"provider_option": 6})


def test_many_pages_are_sampled_and_the_margin_covers_the_full_count(monkeypatch):
    Path("in/long.pdf").write_bytes(mixed_pdf("ppT" * 20))
    monkeypatch.setattr(pages, "FULL_COUNT_PAGES", 10)
    monkeypatch.setattr(pages, "SAMPLE_PAGES", 20)
    answer = quote("in")
    assert (answer["pages"], answer["sample"]["pages"]) == (66, 20)
    assert abs(answer["tiers"][0]["saved_percent"] - 100 * 44 / 66) < answer["sample"]["margin_points"] < 30
    assert not answer["sample"]["ran_out_of_time"]
    assert sum(answer["paid_reasons"].values()) == answer["paid_pages"]
    assert "±" in run("quote", "in")


def test_files_that_a_full_count_has_no_time_for_are_sampled(monkeypatch):
    monkeypatch.setattr(pages, "FULL_COUNT_LIMIT_S", 0)
    assert quote("in")["local_pages"] == 4


def test_pages_that_there_was_no_time_for_are_not_called_unreadable_or_useless_for_routing(monkeypatch):
    monkeypatch.setattr(pages, "FULL_COUNT_LIMIT_S", 0)
    monkeypatch.setattr(pages, "MIN_SAMPLE_S", 0)
    monkeypatch.setattr(estimate, "TIME_LIMIT_S", 0)
    answer = quote("in")
    assert answer["paid_reasons"] == {"unchecked": 6}
    assert (answer["sample"]["pages"], answer["sample"]["ran_out_of_time"]) == (0, True)
    output = run("quote", "in")
    assert ("Time ran out" in output, "save nothing" in output) == (True, False)


def test_a_sample_that_was_cut_short_is_given_with_its_real_size(monkeypatch):
    Path("in/long.pdf").write_bytes(mixed_pdf("T" * 20))
    run_all = Readers.run
    sizes = {"Checking": 1, "Sampling": 2}

    def run_some(readers, activity, work, items, **limits):
        return run_all(readers, activity, work, items[: sizes.get(activity.split()[0])], **limits)

    monkeypatch.setattr(Readers, "run", run_some)
    assert re.search(r"Time ran out.* sample of 4 pages, besides 4 ", run("quote", "in"))


def test_a_dry_run_of_compare_needs_no_key_and_no_report():
    assert "keep 4 of 6 pages" in run("compare", "in", "--dry-run")
    assert [path.name for path in Path().iterdir()] == ["in"]
    run("compare", "in", status=2)


def test_every_reason_to_pay_for_a_page_has_words():
    paid = {reason for reason in PageReason if not PageClass(1, reason).is_easy}
    assert paid | set(Unrouted) <= REASONS.keys()
