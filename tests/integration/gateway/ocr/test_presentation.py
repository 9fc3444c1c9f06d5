"""What the OCR routes return: pages, blocks, tables, images, and the notices about what a result is not."""

from base64 import b64decode
from io import BytesIO

import docx
import pytest

from domain.money.budgets import GLOBAL_DAY
from domain.settings import Mode
from gateway import job_watcher
from gateway.ocr.responses import OcrResponse
from gateway.ocr.result import FALLBACK, SIMULATED, TRUNCATED, notice
from models.admin.runtime_settings import set_mode
from models.tables import Job
from tests.support.money import limit
from tests.support.ocr import error_of, illustrated_pdf, inline, ocr_site, pages_of
from tests.support.provider.simulator_control import make_pdf
from tests.support.waiting import until

CORNERS = ("top_left_x", "top_left_y", "bottom_right_x", "bottom_right_y")
TABLE = b"# Prices\n\nBefore.\n\n| Item | Price |\n| --- | --- |\n| Tea | 3 |\n\nSee [the shop](https://example.org/a)."


def box_of(block):
    return tuple(block[corner] for corner in CORNERS)


def block_with(page, text):
    (block,) = (block for block in page["blocks"] if text in block["content"])
    return block


def word_file():
    document = docx.Document()
    document.add_heading("Minutes", 1)
    document.add_paragraph("The meeting began at nine.")
    content = BytesIO()
    document.save(content)
    return content.getvalue()


@pytest.mark.parametrize(
    ("model", "routing", "provenance"),
    [("mistral-ocr-2505", "provider", "real"), ("local", "provider", "mock"), ("mistral-ocr-latest", "auto", "local")],
)
def test_every_page_of_a_pdf_has_blocks_with_real_boxes(simulator, tmp_path, model, routing, provenance):
    with ocr_site(simulator, tmp_path, PARSEGATE_ROUTING=routing) as site:
        pdf = site.pdf(2)
        response = site.ocr(inline(pdf), model=model, include_blocks=True, table_format="html")
        body = OcrResponse.model_validate(response.json())
        assert site.paid_pages() == (2 if provenance == "real" else 0)
    assert response.headers["Parsegate-Provenance"] == body.parsegate.provenance == provenance
    assert body.model == ("cost_effective" if provenance == "real" else "local")
    assert (body.usage_info.pages_processed, body.usage_info.doc_size_bytes) == (2, len(pdf))
    assert "[Parsegate" not in response.text
    for page in pages_of(response):
        left, top, right, bottom = box_of(block_with(page, f"Page number {page['index'] + 1} has"))
        assert page["dimensions"] == {"dpi": 72, "width": 596, "height": 842}
        assert 0 < left < right < 596
        assert 0 < top < bottom < 842


def test_an_office_file_without_a_name_has_blocks_without_boxes(site):
    (page,) = pages_of(site.ocr(inline(word_file(), "application/octet-stream"), model="local"))
    assert Job.get().document.filename == "document.docx"
    assert page["dimensions"] is None
    assert [(block["type"], block["content"], box_of(block)) for block in page["blocks"]] == [
        ("title", "# Minutes", (0, 0, 0, 0)),
        ("text", "The meeting began at nine.", (0, 0, 0, 0)),
    ]


def test_the_fast_tier_has_blocks_and_markdown_too(site):
    site.world.faults(fast_no_markdown=1)
    response = site.ocr(inline(site.pdf(1)), model="fast")
    (page,) = pages_of(response)
    assert response.json()["model"] == Job.get().tier == "fast"
    assert "Page number 1" in page["markdown"]
    assert block_with(page, "Page number 1")["type"] == "text"


def test_images_are_linked_by_id_and_limited_on_request(site):
    pdf = illustrated_pdf(2)
    document = inline(pdf)
    for page in pages_of(site.ocr(document, include_image_base64=True)):
        (image,) = page["images"]
        assert image["id"] == f"img-{page['index']}.png"
        assert page["markdown"].count("![") == page["markdown"].count(f"![{image['id']}]({image['id']})") == 1
        assert b64decode(image["image_base64"].removeprefix("data:image/png;base64,")).startswith(b"\x89PNG")
        (block,) = (block for block in page["blocks"] if block["type"] == "image")
        assert (block["image_id"], box_of(block)) == (image["id"], box_of(image))

    limited = pages_of(site.ocr(document, image_limit=1, include_blocks=False))
    assert [[image["image_base64"] for image in page["images"]] for page in limited] == [[None], []]
    assert limited[0]["blocks"] is None
    for options in ({"image_limit": 0}, {"image_min_size": 121}):
        response = site.ocr(document, **options)
        assert [page["images"] for page in pages_of(response)] == [[], []]
        assert ".png" not in response.text
    assert ".png" not in site.process(pdf).text


def test_headers_and_footers_stay_in_the_markdown_unless_they_are_extracted(site):
    document = inline(site.pdf(1))
    (kept,) = pages_of(site.ocr(document))
    (moved,) = pages_of(site.ocr(document, extract_header=True, extract_footer=True))
    assert (kept["header"], kept["footer"], moved["footer"]) == (None, None, "Page 1 of 1")
    assert kept["markdown"] == f"{moved['header']}\n\n{moved['markdown']}\n\n{moved['footer']}"
    assert block_with(moved, "Page 1 of 1")["type"] == "footer"
    assert block_with(moved, "Page 1 of 1")["content"] == "Page 1 of 1"


def test_process_returns_a_page_between_its_header_and_footer(site):
    (page,) = site.process(site.pdf(1)).json()
    assert page["page_content"] == "Simulated header\n\nPage number 1 has some words.\n\nPage 1 of 1"


def test_tables_move_out_of_the_markdown_only_with_a_format(site):
    document = inline(TABLE, "text/markdown")
    (plain,) = pages_of(site.ocr(document, model="local"))
    (moved,) = pages_of(site.ocr(document, model="local", table_format="html"))
    html = "<table><tr><th>Item</th><th>Price</th></tr><tr><td>Tea</td><td>3</td></tr></table>"
    assert (plain["markdown"], plain["tables"], plain["hyperlinks"]) == (TABLE.decode(), [], ["https://example.org/a"])
    assert moved["tables"] == [{"id": "tbl-0.html", "content": html, "format": "html"}]
    assert "Before.\n\n[tbl-0.html](tbl-0.html)\n\nSee" in moved["markdown"]
    block = block_with(moved, "Tea")
    assert (block["type"], block["content"], block["table_id"]) == ("table", html, "tbl-0.html")


def test_process_returns_one_entry_for_each_page(site):
    entries = site.process(site.pdf(2), "Prüfung 1.pdf").json()
    assert [(entry["metadata"]["page"], entry["metadata"]["page_label"]) for entry in entries] == [(0, "1"), (1, "2")]
    assert "Page number 2" in entries[1]["page_content"]
    assert Job.get().document.filename == "Prüfung 1.pdf"


@pytest.mark.parametrize("name", ["main.py", "index.mts", "notes.txt", "README.md", "data.json", "Makefile", ""])
def test_text_sent_to_process_is_free_and_unchanged(site, name):
    limit(GLOBAL_DAY, 0)
    source = "# A comment\ndef main():\n    return [1] * 2  # größer"
    (entry,) = site.process(source.encode(), name, {"Content-Type": "application/octet-stream"}).json()
    assert entry["page_content"] == source
    assert site.world.stats()["credits_billed"] == Job.get().cost == 0


def test_process_takes_its_model_from_a_header(site):
    assert site.process(site.pdf(1), headers={"Parsegate-Model": "agentic"}).status_code == 200
    assert Job.get().tier == "agentic"


def test_a_fallback_is_marked_in_the_text_and_replaced_by_a_repeat(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="mock") as site:
        limit(GLOBAL_DAY, 1)
        pdf = site.pdf(2)
        response = site.ocr(inline(pdf))
        assert response.json()["model"] == "local"
        for page in pages_of(response):
            assert page["markdown"].endswith(notice(FALLBACK))
            assert page["blocks"][-1]["content"] == notice(FALLBACK)
        assert all(entry["page_content"].endswith(notice(FALLBACK)) for entry in site.process(pdf).json())
        limit(GLOBAL_DAY, 100)
        assert "[Parsegate" not in site.ocr(inline(pdf)).text
        assert site.paid_pages() == 2


def test_the_local_parser_is_the_default_in_mode_mock_but_a_fallback_for_a_tier(site):
    site.world.mode = Mode.LOCAL
    set_mode(Mode.LOCAL, configured=Mode.REAL, initiator="test", now=site.world.now())
    assert "[Parsegate" not in pages_of(site.ocr(inline(site.pdf(1))))[0]["markdown"]
    assert notice(FALLBACK) in pages_of(site.ocr(inline(site.pdf(1)), model="cost_effective"))[0]["markdown"]


def test_a_simulated_result_is_marked_in_the_text(site):
    pdf = site.pdf(1)
    site.process(pdf)
    Job.update(simulated=True).execute()
    response = site.ocr(inline(pdf))
    assert response.json()["parsegate"]["simulated"] is True
    assert pages_of(response)[0]["markdown"].endswith(notice(SIMULATED))
    assert site.process(pdf).json()[0]["page_content"].endswith(notice(SIMULATED))
    assert [entry["metadata"]["parsegate_simulated"] for entry in site.process(pdf).json()] == [True] * len(
        pages_of(response)
    )


def test_a_truncated_result_is_marked_in_the_text_and_headers(site, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(job_watcher, "progress_of", lambda job_ids: {})
        call = site.start("POST", "/v1/ocr", json={"document": inline(site.pdf(2))})
        until(lambda: site.world.queue)
        site.world.run_until(Job.get())
        Job.update(truncated=True).execute()
    response = call.result()
    assert response.headers["Parsegate-Truncated"] == "true"
    assert [notice(TRUNCATED) in page["markdown"] for page in pages_of(response)] == [False, True]


def test_a_failed_page_keeps_its_position_and_says_so(site, tmp_path):
    pdf = make_pdf(tmp_path / "a.pdf", ["One.", None, *["More."] * 19]).read_bytes()
    response = site.ocr(inline(pdf))
    pages = pages_of(response)
    assert response.headers["Parsegate-Failed-Pages"] == "2"
    assert [page["index"] for page in pages if "could not be parsed" in page["markdown"]] == [1]
    assert "could not be parsed" in pages[1]["blocks"][-1]["content"]
    assert "could not be parsed" in site.process(pdf).json()[1]["page_content"]
    assert error_of(site.ocr(inline(pdf), pages=[1]))[0] == 422
