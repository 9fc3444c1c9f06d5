"""The job page in a real browser. ``--screenshots FOLDER`` keeps its pictures."""

import json
import re
from io import BytesIO

import pytest
from fpdf import FPDF
from PIL import Image
from playwright.sync_api import expect

from domain.job.documents import ParsedPage
from domain.job.states import Provenance
from models.admin.tokens import TokenScope
from models.tables import Job
from tests.browser.day import NOON
from tests.support.browser_cases import BOTH_WAYS, LOOKS, PHONE_AND_DESKTOP
from tests.support.gateway_harness import complete
from tests.support.samples.hostile_markdown import hostile_markdown
from tests.support.samples.provider_markdown import FORMULAS, PAGE

ROWS = [
    ("Region", "Orders", "Revenue"),
    ("North", "1,204", "$96,320"),
    ("South", "987", "$78,960"),
    ("Total", "2,191", "$175,280"),
]
INTRODUCTION = "Revenue grew by 12% over the second quarter. Both regions shipped more orders, and returns fell."
TABLE = "\n".join("| " + " | ".join(row) + " |" for row in (ROWS[0], ("---", "--:", "--:"), *ROWS[1:]))
REPORT = f"# Third quarter report\n\n{INTRODUCTION}\n\n## Sales by region\n\n{TABLE}"


def report_pdf(pages=1):
    pdf = FPDF(format=(210, 148))
    for _ in range(pages):
        pdf.add_page()
        for size, text in ((24, "Third quarter report"), (13, INTRODUCTION), (17, "Sales by region")):
            pdf.set_font("Times", size=size)
            pdf.multi_cell(0, text=text, padding=(4, 0), new_x="LMARGIN")
        pdf.set_font("Times", size=13)
        with pdf.table(ROWS, text_align=("LEFT", "RIGHT", "RIGHT")):
            pass
    return bytes(pdf.output())


def open_job(visit, content, pages=None, name="third-quarter.pdf", **fields):
    files = {"file": (name, content)}
    job_id = visit.gateway.client().post("/v1/documents", files=files, data=fields).json()["job_id"]
    if pages:
        complete(visit.gateway, job_id, pages)
    page = visit.log_in(TokenScope.SUBMIT)
    page.goto(f"{visit.gateway.url}/dashboard/jobs/{job_id}")
    return page


def wait_for_image(image):
    image.scroll_into_view_if_needed()
    expect(image).not_to_have_js_property("naturalWidth", 0, timeout=30_000)


@pytest.mark.parametrize("visit", LOOKS, indirect=True)
def test_document_is_shown_with_its_result(visit, request, node_modules):
    pages = [ParsedPage(1, REPORT, "", True), ParsedPage(2, "", "", False, "The page timed out.")]
    ids = {"document_id": "report-2026-q3", "user_id": "auth0|maria", "metadata": json.dumps({"case": "A-1042"})}
    page = open_job(visit, report_pdf(2), pages, **ids)
    paid = {"provenance": "real", "parsed_pages": 2, "failed_pages": [2], "estimate": 6000, "cost": 6000}
    Job.update(**paid).where(Job.job_id == page.url.rpartition("/")[2]).execute()
    page.reload()
    expect(page.get_by_role("note")).to_contain_text('only the pages "2"')
    expect(page.locator(".summary")).to_contain_text("6 credits")
    for image in page.locator(".preview img").all():
        wait_for_image(image)
    expect(page.locator("#page-1").get_by_role("cell", name="$96,320")).to_have_css("text-align", "right")
    expect(page.locator("#page-2")).to_contain_text("The page timed out.")
    for text in ("report-2026-q3", "auth0|maria", "A-1042"):
        expect(page.get_by_text(text)).to_be_visible()
    expect(page.locator(".story")).to_be_hidden()
    original, result = (page.locator(f"#page-1 {part}").bounding_box() for part in (".original", ".parsed"))
    assert (result["x"] > original["x"]) == (page.viewport_size["width"] > 800)
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    page.evaluate((node_modules / "axe-core" / "axe.min.js").read_text())
    assert page.evaluate("axe.run()")["violations"] == []
    if folder := request.config.getoption("--screenshots"):
        page.evaluate("scrollTo(0, 0)")
        folder.mkdir(parents=True, exist_ok=True)
        picture = Image.open(BytesIO(page.screenshot(full_page=True))).convert("RGB")
        picture.quantize(256, Image.Quantize.MAXCOVERAGE).save(folder / f"result-{request.node.callspec.id}.png")


@pytest.mark.parametrize("visit", [{}, {"bypass_csp": True}], ids=["with-csp", "without-csp"], indirect=True)
def test_hostile_markdown_runs_nothing_and_loads_nothing(visit, decoy):
    markdown = hostile_markdown(decoy.url, visit.gateway.url)
    pages = [ParsedPage(1, markdown, "", True), ParsedPage(2, "", "", False, markdown)]
    page = open_job(visit, report_pdf(2), pages, metadata=json.dumps({"note": f'<img src="{decoy.url}/m">'}))
    address, requests = page.url, []
    page.on("request", lambda request: requests.append(request.url))
    page.reload()
    for text in ("htmx", "mixed", "Last line {{ 7919 * 7927 }}"):
        page.locator(".rendered").get_by_text(text).first.click()
    page.locator("#timeline summary").click()
    page.wait_for_load_state("networkidle")
    assert (page.url, page.evaluate("window.owned")) == (address, None)
    assert [url for url in requests if not url.startswith(address) and "/dashboard/static/" not in url] == []
    expect(page.locator(".rendered :is([id], [class], [name], [style], [src], form, input, button)")).to_have_count(0)
    expect(page.locator("main #figures #result #page-2")).to_be_visible()
    assert decoy.connections == 0


def test_provider_markup_is_rendered_and_stays_in_its_place(visit):
    page = open_job(visit, report_pdf(2), [ParsedPage(1, PAGE, "", True), ParsedPage(2, "Second page.", "", True)])
    first = page.locator("#page-1 .rendered")
    expect(first.locator("sup")).to_have_css("vertical-align", "super")
    expect(first.locator("sub")).to_have_css("vertical-align", "sub")
    expect(first.locator("s")).to_have_css("text-decoration-line", "line-through")
    assert first.locator("pre").inner_text() == "if a < b:\n\n    print('$x_1$ <u>')\n"
    for formula in FORMULAS:
        assert formula in first.inner_text()
    expect(first.get_by_role("cell", name="Iris")).to_be_visible()
    expect(first.locator("> p").last).to_have_text("The last paragraph.")
    expect(page.locator("#page-2 .rendered > p")).to_have_text("Second page.")


@BOTH_WAYS
def test_long_document_is_paged_and_its_original_downloads(visit):
    content = report_pdf(25)
    page = open_job(visit, content, [ParsedPage(number, f"Text {number}.", "", True) for number in range(1, 26)])
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Next pages").first)
    expect(page.locator(".sheet").first).to_contain_text("Text 11.")
    user.write(page.get_by_label("Page number"), "25")
    user.press(page.get_by_role("button", name="Go"))
    expect(page.locator(".rendered")).to_have_text(["Text 25."])
    wait_for_image(page.get_by_alt_text("Page 25 of the original"))
    with page.expect_download() as download:
        user.press(page.get_by_role("link", name="Original").first)
    assert (download.value.suggested_filename, download.value.path().read_bytes()) == ("third-quarter.pdf", content)


@BOTH_WAYS
def test_a_handbook_is_stepped_through_by_its_paid_pages(visit, request):
    paid = range(7, 232, 7)
    origins = dict.fromkeys(range(1, 233), Provenance.ROUTED) | dict.fromkeys(paid, Provenance.REAL)
    pages = [ParsedPage(number, f"Text {number}.", provenance=origin) for number, origin in origins.items()]
    page = open_job(visit, b"Not previewed", pages)
    user = visit.driver(page)

    def press_and_see(role, name, numbers):
        user.press(page.get_by_role(role, name=name).first)
        expect(page.locator(".rendered")).to_have_text([f"Text {number}." for number in numbers])

    press_and_see("link", "Paid pages (33)", paid[:10])
    press_and_see("link", "Next pages", paid[10:20])
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    if folder := request.config.getoption("--screenshots"):
        page.screenshot(path=folder / f"paid-{request.node.callspec.id}.png")
    user.write(page.get_by_label("Page number"), "215")
    press_and_see("button", "Go", paid[30:])
    press_and_see("link", "Previous pages", paid[20:30])
    press_and_see("link", "All pages (232)", range(1, 11))


def test_damaged_pdf_shows_a_note_instead_of_a_broken_image(visit):
    visit.expected.append("status of 404")
    page = open_job(visit, b"%PDF-1.7 damaged")
    expect(page.locator(".original .empty")).to_be_visible(timeout=30_000)
    expect(page.locator(".preview")).to_be_hidden()


def test_table_with_a_title_for_a_header_shows_every_cell(visit):
    markdown = "| Sales |\n| --- |\n| North | 1,204 | $96,320 |\n| South | 987 |"
    page = open_job(visit, report_pdf(), [ParsedPage(1, markdown, "", True)])
    expect(page.locator(".rendered tbody td")).to_have_text(["North", "1,204", "$96,320", "South", "987", ""])


def test_text_file_is_shown_as_it_was_written_unless_the_parser_gave_it_structure(visit):
    text = "120*80*60 cm, *not* __more__\n<name>   [1]"
    pages = [ParsedPage(1, text, f"{text}\n1"), ParsedPage(2, "# Sizes", "Sizes")]
    page = open_job(visit, text.encode(), pages, name="box.txt")
    assert page.locator("#page-1 .parsed pre").inner_text() == f"{text}\n1"
    expect(page.locator("#page-2 .rendered h1")).to_have_text("Sizes")


@pytest.mark.parametrize("name", ['He said "yes".pdf', "Größe 100%22.pdf"])
def test_uploaded_file_keeps_its_name(visit, name):
    page = visit.log_in(TokenScope.SUBMIT)
    page.goto(f"{visit.gateway.url}/dashboard/upload")
    page.get_by_label("Files").set_input_files({"name": name, "mimeType": "application/pdf", "buffer": report_pdf()})
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text(name)


SIGNS = ("__init__.py", r"\\nas\share\_old", "*a* <b>c</b> &amp; `d`")


def change_job(page, **columns):
    Job.update(**columns).where(Job.job_id == page.url.rpartition("/")[2]).execute()
    page.reload()


@PHONE_AND_DESKTOP
@pytest.mark.parametrize("name", ["files.csv", "files.txt"])
def test_a_paid_text_file_or_sheet_shows_every_sign(visit, capture, name):
    table = "\n".join(f"| {cell} |" for cell in ("Path", "---", *SIGNS))
    markdown = f"# Files\n\n{table}\n\n# see __main__.py\n  > 2*x*y"
    page = open_job(visit, "\n".join(SIGNS).encode(), [ParsedPage(1, markdown, "", True)], name=name)
    change_job(page, provenance="real", parsed_pages=1)

    expect(page.locator(".rendered td")).to_have_text(SIGNS)
    assert page.locator(".rendered pre").text_content() == "# see __main__.py\n  > 2*x*y"
    capture(page, f"signs-{name}-{page.viewport_size['width']}")


@PHONE_AND_DESKTOP
def test_a_pages_reason_is_no_verdict_on_its_result(visit, capture):
    page = open_job(visit, report_pdf(), [ParsedPage(1, REPORT, "", True, reason="garbled")])
    change_job(page, provenance="real", parsed_pages=1)
    expect(page.locator("#page-1 > h3")).to_contain_text("Sent because: The file's own text")
    capture(page, f"reason-{page.viewport_size['width']}")


@pytest.mark.parametrize("reason", ["PDF_IS_PROTECTED", "PDF_IS_BROKEN"])
def test_a_file_that_cannot_be_drawn_gets_no_advice_to_reload(visit, reason):
    visit.expected.append("404")
    page = open_job(visit, b"%PDF-1.7 nothing more")
    change_job(page, state="failed", reason=reason, message="It failed.", due_at=None, finished_at=NOON)
    page.locator(".original").scroll_into_view_if_needed()
    expect(page.locator(".original")).to_contain_text(re.compile("password|protected or damaged"), use_inner_text=True)
    assert "Reload" not in page.locator("#result").inner_text()


def test_a_preview_that_fails_for_the_moment_gets_the_advice_to_reload(visit):
    visit.expected.append("503")
    visit.context.route("**/pages/1", lambda route: route.fulfill(status=503))
    page = open_job(visit, report_pdf())
    page.locator(".original").scroll_into_view_if_needed()
    expect(page.locator(".original")).to_contain_text("Reload the page", use_inner_text=True)


def test_an_unknown_failure_of_the_provider_comes_with_advice(visit):
    page = open_job(visit, report_pdf())
    change_job(page, state="failed", reason="UNKNOWN", message="INTERNAL_ERROR", due_at=None, finished_at=NOON)
    expect(page.locator(".when")).to_contain_text("INTERNAL_ERROR. Retry the job.")


def test_upload_takes_an_encoding_and_refuses_an_unknown_one(visit):
    page = visit.log_in(TokenScope.SUBMIT)
    page.goto(f"{visit.gateway.url}/dashboard/upload")

    def upload(encoding):
        file = {"name": "a.csv", "mimeType": "text/csv", "buffer": "Jörg;Köln".encode("cp850")}
        page.get_by_label("Files").set_input_files(file)
        page.get_by_label("Encoding").fill(encoding)
        page.get_by_role("button", name="Upload and parse").click()

    visit.expected.append("status of 422")
    jobs = Job.select().count()
    upload("dos-9")
    expect(page.get_by_label("Encoding")).to_have_attribute("aria-invalid", "true")
    assert Job.select().count() == jobs

    upload("IBM850")
    expect(page.get_by_role("heading", level=1)).to_contain_text("a.csv")
    assert Job.get_by_id(page.url.partition("?")[0].rpartition("/")[2]).document.encoding == "cp850"
