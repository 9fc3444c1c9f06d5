"""The real `mistralai` SDK, LiteLLM and Open WebUI's two loaders, against `parsegate up` and the simulator."""

from uuid import uuid4

import pytest

from tests.acceptance.apps.pages import FRUIT, fruit_in, markdown_of
from tests.acceptance.apps.replays import librechat
from tests.support.ocr import illustrated_pdf
from tests.support.provider.simulator_control import rich_pdf

pytestmark = pytest.mark.timeout(900)  # the first test may install the clients


@pytest.mark.parametrize("send", ["inline", "link", "file_id"])
def test_mistral_sdk_reads_a_document(apps, site, send):
    result = apps.call("mistral_sdk", site.new_pdf(FRUIT), send=send)
    assert fruit_in(markdown_of(result)) == FRUIT
    assert [page["index"] for page in result["pages"]] == [0, 1, 2]
    assert result["usage_info"]["pages_processed"] == 3


def test_mistral_sdk_gets_the_pages_tables_and_images_that_it_orders(apps, site):
    options = {"pages": [0, 2], "table_format": "html"}
    first, last = apps.call("mistral_sdk", rich_pdf(site.folder / "rich.pdf"), **options)["pages"]
    assert (first["index"], last["index"]) == (0, 2)
    (table,) = first["tables"]
    assert "<table" in table["content"]
    assert table["id"] in first["markdown"]
    assert {"title", "text", "table"} <= {block["type"] for block in first["blocks"]}

    illustrated = site.folder / "illustrated.pdf"
    illustrated.write_bytes(illustrated_pdf(1))
    (page,) = apps.call("mistral_sdk", illustrated, include_image_base64=True)["pages"]
    assert page["images"][0]["image_base64"].startswith("data:image/")


def test_mistral_sdk_lists_a_model_that_costs_nothing(apps, site):
    path = site.new_pdf(FRUIT)
    assert {"local", "agentic", "mistral-ocr-latest"} <= set(apps.call("mistral_models", path))
    before = site.billed()
    assert fruit_in(markdown_of(apps.call("mistral_sdk", path, model="local"))) == FRUIT
    assert site.billed() == before


def test_mistral_sdk_raises_with_the_name_of_a_refused_option(apps, site):
    outcome = apps.attempt("mistral_sdk", site.new_pdf(FRUIT), document_annotation_prompt="Find the total.")
    assert 400 <= outcome["status"] < 500
    assert "document_annotation_prompt" in outcome["error"]


def test_litellm_reads_a_document_but_has_no_price_for_the_tier(apps, site):
    result = apps.call("litellm", site.new_pdf(FRUIT), model="agentic")
    assert (result["model"], fruit_in(markdown_of(result))) == ("agentic", FRUIT)
    assert result["usage_info"]["pages_processed"] == 3
    assert result["booked_usd"] == 0


def test_litellm_books_a_configured_price_even_for_a_free_result(apps, site):
    path = site.new_pdf(FRUIT)
    librechat(site.url, site.token, path)
    before = site.billed()
    assert apps.call("litellm", path, ocr_cost_per_page=0.5)["booked_usd"] == 1.5
    assert site.billed() == before


@pytest.mark.parametrize(
    ("client", "options"),
    [("open_webui_external", {}), ("open_webui_mistral", {}), ("open_webui_mistral", {"use_base64": True})],
    ids=["external", "mistral", "mistral-base64"],
)
def test_open_webui_gets_one_document_for_each_page(apps, site, client, options):
    documents = apps.call(client, site.new_pdf(FRUIT), **options)
    assert fruit_in(document["text"] for document in documents) == FRUIT
    assert [document["metadata"]["page"] for document in documents] == [0, 1, 2]


def test_open_webui_files_and_users_are_shown_by_their_names(apps, site):
    user_id = "5d1f2a34-8c1b-4f6e-a1b2-3c4d5e6f7081"
    path = site.new_pdf(FRUIT)
    stored = path.rename(path.with_name(f"{uuid4()}_{path.name}"))
    first, *_ = apps.call("open_webui_external", stored, user_id=user_id)
    job = site.http.get(f"/v1/documents/{first['metadata']['parsegate_job_id']}").json()
    assert (job["filename"], job["user_email"]) == (path.name, "zoe@example.org")
    apps.call("open_webui_mistral", stored)
    assert site.http.get("/v1/documents").json()["items"][0]["filename"] == path.name
    rows = site.http.get("/v1/usage", params={"by": "user"}).raise_for_status().json()["rows"]
    assert [(row["user_name"], row["pages"]) for row in rows if row["key"] == user_id] == [("Zoë Example", 3)]


def test_open_webui_stores_every_simulated_page_as_simulated(apps, site):
    documents = apps.call("open_webui_external", site.new_pdf(FRUIT))
    assert [document["metadata"]["parsegate_simulated"] for document in documents] == [True] * 3


def test_open_webui_chooses_the_parser_with_a_header(apps, site):
    before = site.billed()
    documents = apps.call("open_webui_external", site.new_pdf(FRUIT), headers={"Parsegate-Model": "local"})
    assert fruit_in(document["text"] for document in documents) == FRUIT
    assert site.billed() == before


def test_open_webui_source_file_costs_nothing(apps, site):
    path = site.folder / "script.py"
    path.write_text("def greet():\n    print('Grüße')\n")
    before = site.billed()
    (document,) = apps.call("open_webui_external", path)
    assert document["text"].strip() == path.read_text().strip()
    assert site.billed() == before


def test_without_budget_every_client_fails_but_open_webuis_mistral_engine_stores_the_error(apps, site):
    token, path = site.new_token(budget_usd=0), site.new_pdf(FRUIT)
    before = site.billed()
    for client in ("mistral_sdk", "litellm", "open_webui_external"):
        assert "budget" in apps.attempt(client, path, token=token)["error"], client
    shown = apps.attempt("open_webui_external", path, token=token)["error"]
    assert 'Error loading document: 402 {"message": "There is no budget' in shown
    (document,) = apps.call("open_webui_mistral", path, token=token)
    assert document["metadata"]["error"] == "processing_failed"
    assert site.billed() == before
