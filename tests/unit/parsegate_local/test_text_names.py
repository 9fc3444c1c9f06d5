"""What a text file's name means for its result and for routing."""

import io

import pytest

from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.local_parsing import one_page

MARKDOWN = "# Fees\n\n> Pay soon.\n\n```bash\nfee\n```"
MAIL = "MIME-Version: 1.0\nSubject: Fees\n\nPay soon."


def classify(text, name):
    return classify_file(io.BytesIO(text.encode()), name)


@pytest.mark.parametrize("name", ["a.rst", "a.yaml", "a.py", "a.adoc", "a.tex"])
def test_routing_keeps_plain_text_that_would_be_uploaded_as_txt(name):
    text = "%!TEX program\n# Fees\n"
    assert classify(text, name).file_reason == "plain_text"
    [page], [as_txt] = (classify(text, each).pages for each in (name, "a.txt"))
    assert (page.text, page.reason) == (as_txt.text, as_txt.reason)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.json", '{"fee": 14}'),
        ("a.xsd", '<?xml version="1.0"?><fee/>'),
        ("a.vue", "<html><p>Fees</p></html>"),
        ("a.dat", MAIL),
        ("a.mbox", f"From - Mon Mar  2 08:00:00 2026\n{MAIL}"),
        ("a.mhtml", f"A damaged header\n{MAIL}"),
        ("a.emlx", f"44\n{MAIL}"),
        ("a.ps", "(Fees) show"),
        ("a.ai", "%!PS-Adobe-3.0\n(Fees) show"),
    ],
)
def test_routing_pays_for_text_in_another_format(name, text):
    assert classify(text, name).file_reason == "not_pdf"


@pytest.mark.parametrize("name", ["a.mdx", "a.qmd", "a.Rmd", "a.mdx.txt"])
def test_a_dialect_of_markdown_is_read_as_markdown(name):
    assert one_page(MARKDOWN, name).markdown == MARKDOWN
    assert classify(MARKDOWN, name) == classify(MARKDOWN, "a.md")
