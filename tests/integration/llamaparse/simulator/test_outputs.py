"""Rich results: their shapes as the SDK defines them, the files behind the links, and their price."""

import io
import json

import docx
import httpx
import llama_cloud
import openpyxl
import pptx
import pypdfium2
import pytest
from llama_cloud.types import ParsingGetResponse
from PIL import Image

from tests.support.provider.simulator_control import (
    EVERY_EXPANSION,
    RICH,
    credits_of,
    finished,
    parse,
    rich_pdf,
    upload,
)

pytest_plugins = ["tests.support.provider.simulator_fixtures"]


@pytest.fixture
def report(tmp_path):
    return rich_pdf(tmp_path / "report.pdf")


def raw_result(sdk, path, **options):
    job = parse(sdk, upload(sdk, path), **options)
    assert finished(sdk, job).job.status == "COMPLETED"
    return sdk.parsing.with_raw_response.get(job, expand=EVERY_EXPANSION).http_response.json()


def take_files(result):
    """Download every link, and remove it from the result."""
    images = {image["filename"]: image for image in result["images_content_metadata"]["images"]}
    links = {name: entry.pop("presigned_url") for name, entry in (images | result["result_content_metadata"]).items()}
    with httpx.Client() as client:
        return {name: client.get(link).raise_for_status().content for name, link in links.items() if link}


def test_a_rich_result_passes_the_sdks_validation(sdk, report):
    raw = raw_result(sdk, report, **RICH)
    result = ParsingGetResponse.model_validate(raw)
    page = result.items.pages[0]
    kinds = ["header", "heading", "text", "table", "list", "link", "code", "image", "footer"]
    assert [item.type for item in page.items] == kinds
    assert page.items[3].rows == [["Item", "Price"], ["Apple", 1.5], ["007", None]]
    for box in (item.bbox[0] for item in page.items):
        assert 0 < box.x < box.x + box.w < page.page_width
        assert 0 < box.y < box.y + box.h < page.page_height
    assert result.markdown.pages[1].footer == "<page_number>Page 2 of 3</page_number>"
    assert result.text.pages[1].text.endswith("\nPage 2 of 3")
    assert [len(page.forms) for page in result.forms.pages] == [0, 1, 0]
    assert [field.value for field in result.forms.pages[1].forms[0].json_[0].items] == ["CL-1", True]
    scores = [page.confidence for page in result.metadata.pages]
    assert result.metadata.document.confidence_breakdown.min_page_score == min(scores)
    assert result.metadata.pages[2].printed_page_number == "3"
    assert "x_simulator" in raw
    assert all("x_simulator" in raw[name]["pages"][0] for name in ("markdown", "text", "items", "metadata", "forms"))


def test_linked_files_open_and_have_their_announced_size(sdk, report):
    result = raw_result(sdk, report, **RICH)
    files = take_files(result)
    for name, entry in result["result_content_metadata"].items():
        assert len(files[name]) == entry["size_bytes"]
    images = [content for name, content in files.items() if name.endswith(".png")]
    assert len(set(images)) == 9
    assert all(Image.open(io.BytesIO(content)).tobytes() for content in images)
    assert next(openpyxl.load_workbook(io.BytesIO(files["xlsx"])).active.values) == ("Item", "Price")
    with pypdfium2.PdfDocument(files["outputPDF"]) as pdf:
        assert "CL-1" in pdf[1].get_textpage().get_text_range()
    assert "Apple" in [json.loads(line)["text"] for line in files["raw_words"].splitlines()]
    heading = json.loads(files["grounded_items"].splitlines()[0])["items"][0]
    assert heading["md"][slice(*heading["grounding"]["lines"][0]["words"][1]["span"])] == "Report"
    assert files["concatenated_stripped_markdown"].startswith(b"Report\n\n")
    assert files["markdown_full"].decode() == result["markdown_full"]


def test_equal_input_gives_equal_bytes_under_any_name_and_seed(start, report, tmp_path):
    copy = tmp_path / "copy.pdf"
    copy.write_bytes(report.read_bytes())
    runs = []
    for seed, path in enumerate((report, copy)):
        with start(seed=seed).sdk() as sdk:
            result = raw_result(sdk, path, **RICH)
        del result["job"]
        runs.append((take_files(result), result))
    assert runs[0] == runs[1]


def test_optional_outputs_exist_only_on_request(sdk, report):
    result = raw_result(sdk, report)
    assert set(take_files(result)) == {"text", "markdown", "items", "metadata", "text_full", "markdown_full"}
    assert (result["forms"], result["metadata"]["document"]) == (None, None)


def test_grounded_items_need_no_expansion_and_images_can_be_filtered(sdk, report):
    job = parse(sdk, upload(sdk, report), **RICH)
    assert list(finished(sdk, job).result_content_metadata) == ["grounded_items"]
    found = sdk.parsing.get(job, expand=["images_content_metadata"], image_filenames="page_2.png,none.png")
    assert [(image.filename, image.index) for image in found.images_content_metadata.images] == [("page_2.png", 3)]


@pytest.mark.parametrize(
    ("tier", "tables", "expected"),
    [
        ("cost_effective", {}, "| Item  | Price |\n|-------|-------|\n| Apple | 1.5   |"),
        ("cost_effective", {"output_tables_as_markdown": False}, "<tr><td>Apple</td><td>1.5</td></tr>"),
        ("agentic", {}, "<tr><th>Item</th><th>Price</th></tr>"),
        ("agentic", {"output_tables_as_markdown": True, "compact_markdown_tables": True}, "| Apple | 1.5 |"),
    ],
)
def test_table_styles(sdk, report, tier, tables, expected):
    result = raw_result(sdk, report, tier=tier, output_options={"markdown": {"tables": tables}})
    assert expected in result["markdown_full"]


def test_large_images_are_valid_and_of_the_set_size(start, pdf):
    with start(image_bytes=1_000_000).sdk() as sdk:
        files = take_files(raw_result(sdk, pdf, output_options={"images_to_save": ["screenshot"]}))
    assert len(files["page_1.png"]) == 1_000_000
    Image.open(io.BytesIO(files["page_1.png"])).verify()


def test_speaker_notes_and_word_headers_come_from_the_file(sdk, tmp_path):
    show = pptx.Presentation()
    slide = show.slides.add_slide(show.slide_layouts[0])
    slide.shapes.title.text = "Title"
    slide.notes_slide.notes_text_frame.text = "Speak slowly."
    show.save(tmp_path / "a.pptx")
    assert raw_result(sdk, tmp_path / "a.pptx")["metadata"]["pages"][0]["speaker_notes"] == "Speak slowly."
    document = docx.Document()
    document.add_paragraph("Body")
    document.sections[0].header.paragraphs[0].text = "Contract 7"
    document.save(tmp_path / "a.docx")
    assert raw_result(sdk, tmp_path / "a.docx")["markdown"]["pages"][0]["header"] == "Contract 7"


@pytest.mark.parametrize(
    ("option", "credits", "tier_without_it"),
    [
        ({"forms": "enrich"}, 10 + 20 + 10, "fast"),
        ({"cost_optimizer": {"enable": True}}, 10 + 10 + 3, "cost_effective"),
    ],
)
def test_forms_and_the_cost_optimizer_are_billed_by_page(sdk, report, option, credits, tier_without_it):
    file = upload(sdk, report)
    assert credits_of(sdk, parse(sdk, file, tier="agentic", processing_options=option)) == credits
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        parse(sdk, file, tier=tier_without_it, processing_options=option)


def test_a_spreadsheet_is_billed_by_sheets_and_cells_whatever_the_page_limit(sdk, tmp_path):
    book = openpyxl.Workbook()
    book.active.append(["small"])
    large = book.create_sheet()
    for row in range(1001):
        large.append([row, None, "x"])
    book.save(tmp_path / "a.xlsx")
    assert credits_of(sdk, parse(sdk, upload(sdk, tmp_path / "a.xlsx"), page_ranges={"max_pages": 1})) == 3 * (2 + 4)
