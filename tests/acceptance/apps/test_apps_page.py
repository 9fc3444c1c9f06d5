"""Runs the Python examples of docs/guides/apps.md, and compares the versions that it names with the tested ones."""

import os
import re
from pathlib import Path

import pytest

from tests.acceptance.apps.model_server import ANSWER, model_server
from tests.support.docs.markdown import blocks_of
from tests.support.system.servers import ROOT

pytestmark = pytest.mark.timeout(900)  # the first test may install the clients

PAGE = Path("docs/guides/apps.md")
EXAMPLES = [text for _, kind, text in blocks_of(PAGE) if kind == "python"]
RISK = "Flooding remains our largest risk."
"""On page 5 of the sample that the examples read."""


def run_example(apps, library, tmp_path, **variables):
    (code,) = (text for text in EXAMPLES if re.search(rf"^(from|import) {library}", text, re.MULTILINE))
    code = code.replace("http://127.0.0.1:8080", apps.site.url)
    code = code.replace("parsegate/samples/", f"{ROOT}/parsegate/samples/")
    # Only the client is importable, as after `pip install ./parsegate_client`.
    (tmp_path / "parsegate_client").symlink_to(ROOT / "parsegate_client")
    variables["PYTHONPATH"] = os.pathsep.join([str(tmp_path), os.environ["PYTHONPATH"]])
    return apps.run("-c", code, PARSEGATE_URL=apps.site.url, PARSEGATE_TOKEN=apps.site.token, **variables)


@pytest.mark.parametrize("library", ["mistralai", "litellm"])
def test_ocr_example_prints_the_document(apps, library, tmp_path):
    assert RISK in run_example(apps, library, tmp_path)


@pytest.mark.parametrize("library", ["llama_index", "langchain_core"])
def test_rag_example_cites_the_page_that_has_the_answer(apps, library, tmp_path):
    with model_server() as (url, prompts):
        output = run_example(apps, library, tmp_path, OPENAI_API_KEY="unused", OPENAI_BASE_URL=url, OPENAI_API_BASE=url)
    assert output.splitlines()[:2] == [ANSWER, "[1] annual-report.pdf, page 5"]
    (prompt,) = prompts
    assert RISK in prompt


def test_the_page_has_no_other_example_and_names_the_tested_versions():
    assert len(EXAMPLES) == 4
    locks = (ROOT / "requirements/apps.txt").read_text() + (ROOT / "requirements/open-webui.txt").read_text()
    for package in ("mistralai", "litellm", "open-webui"):
        version = re.search(rf"^{package}==(\S+)", locks, re.MULTILINE)[1]
        assert f"`{package}` {version}" in (ROOT / PAGE).read_text()


@pytest.mark.parametrize("path", [PAGE, "docs/guides/go-live.md"], ids=str)
def test_the_setup_turns_routing_on(path):
    assert re.search(r"^(export )?PARSEGATE_ROUTING=auto\b", (ROOT / path).read_text(), re.MULTILINE)


def test_ragflow_gets_the_address_in_its_environment_before_it_gets_the_token():
    steps = re.findall(r"^\d\. .*", (ROOT / PAGE).read_text().partition("## RAGFlow")[2], re.MULTILINE)
    assert "environment" in steps[0]
    assert "MISTRAL_OCR_BASE_URL=" in steps[0]
    assert "token" in steps[1]
