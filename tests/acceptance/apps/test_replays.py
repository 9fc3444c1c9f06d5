"""LibreChat's and RAGFlow's calls, replayed against `parsegate up` and the simulator."""

import httpx
import pytest
from PIL import Image, ImageDraw

from tests.acceptance.apps.pages import FRUIT, fruit_in
from tests.acceptance.apps.replays import librechat, ragflow
from tests.support.provider.simulator_control import rich_pdf


def test_librechat_reads_the_pages_in_order(site):
    pages = librechat(site.url, site.token, site.new_pdf(FRUIT))
    assert fruit_in(pages) == FRUIT


def test_librechat_reads_an_image(site):
    """With the local parser, because the simulator reads no images."""
    path = site.folder / "photo.png"
    image = Image.new("RGB", (900, 200), "white")
    ImageDraw.Draw(image).text((40, 60), "One Banana for the road", fill="black", font_size=60)
    image.save(path)
    assert fruit_in(librechat(site.url, site.token, path, model="local")) == ["Banana"]


def test_librechat_finds_the_message_of_an_error(site):
    with pytest.raises(httpx.HTTPStatusError) as failure:
        librechat(site.url, site.new_token(budget_usd=0), site.new_pdf(FRUIT))
    assert "budget" in failure.value.response.json()["message"]


@pytest.mark.parametrize("is_large", [False, True])
def test_ragflow_finds_text_and_tables_in_blocks_that_lie_on_their_page(site, is_large):
    sections = ragflow(site.url, site.token, rich_pdf(site.folder / "rich.pdf"), is_large=is_large)
    assert {section.page_index for section in sections} == {0, 1, 2}
    assert any("A paragraph." in section.text for section in sections)
    (table,) = (section for section in sections if section.kind == "table")
    assert "<table" in table.text
    assert "Apple" in table.text
    for section in sections:
        left, top, right, bottom = section.box
        assert 0 <= left < right <= 1, section
        assert 0 <= top < bottom <= 1, section


def test_ragflow_tasks_get_their_own_pages_and_pay_for_each_page_once(site):
    path = site.new_pdf(FRUIT)
    _, credits_before = site.billed()
    for pages in ([0, 1], [2], [1, 2]):
        sections = ragflow(site.url, site.token, path, pages=pages)
        found = {(section.page_index, name) for section in sections for name in FRUIT if name in section.text}
        assert found == {(index, FRUIT[index]) for index in pages}
    assert site.billed()[1] - credits_before == 3 * len(FRUIT)
