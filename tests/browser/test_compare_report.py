"""The report of ``parsegate compare`` in a real browser."""

import subprocess

import pytest
from playwright.sync_api import expect

from tests.support.commands.parse import PARSEGATE
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.processes import environment_without_settings

NAME = "<img src=x onerror=owned=1>"


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    folder = tmp_path_factory.mktemp("compare")
    (folder / f"{NAME}.pdf").write_bytes(mixed_pdf("p", "</pre><script>owned=1</script> <img src=y> list"))
    command = [PARSEGATE, "compare", ".", "-o", "report.html", "--simulator"]
    subprocess.run(command, cwd=folder, env=environment_without_settings(), timeout=120, check=True)
    return folder / "report.html"


@pytest.mark.parametrize(("width", "scheme"), [(1400, "light"), (360, "dark")])
def test_the_report_is_self_contained_escaped_and_accessible(browser, report, node_modules, width, scheme):
    with browser.new_context(viewport={"width": width, "height": 900}, color_scheme=scheme, bypass_csp=True) as context:
        page, requests = context.new_page(), []
        page.on("request", lambda request: requests.append(request.url))
        page.goto(report.as_uri())
        expect(page.get_by_role("note")).to_contain_text("simulator")
        expect(page.locator("article h2")).to_contain_text(NAME)
        expect(page.locator("article pre").last).to_contain_text("<script>owned=1</script>")
        expect(page.locator("img")).not_to_have_js_property("naturalWidth", 0)
        assert (requests, page.evaluate("window.owned")) == ([report.as_uri()], None)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        page.evaluate((node_modules / "axe-core" / "axe.min.js").read_text())
        assert page.evaluate("axe.run()")["violations"] == []


def test_plain_text_keeps_its_signs_on_both_sides(browser, tmp_path):
    text = "The box measures 120*80*60 cm, *not* __more__, says <name>."
    (tmp_path / "box.txt").write_text(text)
    command = [PARSEGATE, "compare", ".", "-o", "report.html", "--simulator"]
    subprocess.run(command, cwd=tmp_path, env=environment_without_settings(), timeout=120, check=True)
    with browser.new_context() as context:
        page = context.new_page()
        page.goto((tmp_path / "report.html").as_uri())
        expect(page.locator("article .text")).to_have_text([text, text])


def test_a_sheet_keeps_its_signs_on_both_sides(browser, tmp_path):
    (tmp_path / "files.csv").write_text("Path,Size\n__init__.py,1\n")
    command = [PARSEGATE, "compare", ".", "-o", "report.html", "--simulator"]
    subprocess.run(command, cwd=tmp_path, env=environment_without_settings(), timeout=120, check=True)
    with browser.new_context() as context:
        page = context.new_page()
        page.goto((tmp_path / "report.html").as_uri())
        expect(page.locator("article .text")).to_have_text(["Path Size __init__.py 1"] * 2)
