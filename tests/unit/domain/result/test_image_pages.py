"""Which page an image is from."""

import pytest

from domain.job.page_sets import PageSet
from domain.result.artifacts import IMAGE, Artifact
from domain.result.image_pages import linking_pages, possible_pages


@pytest.mark.parametrize(
    ("names", "markdown", "expected"),
    [
        (["page_2.jpg", "page_3_image_1_v2.jpg"], "", ["2", "3"]),
        (["img_p0_1.png", "img_p2_1.png"], "", ["1", "3"]),
        (["img_p4_1.png", "img_p2_1.png"], "", ["4", "2"]),
        (["img_p2_1.png"], "", ["2-3"]),
        (["img_p1_1.png", "img_p3_1.png"], "![](img_p1_1.png)", ["2", "4"]),
        (["image_0.png", "image_1.png"], '<img src="image_0.png">', ["2", "1-4"]),
        (["page_1-17.png"], "", ["1-4"]),
    ],
)
def test_names_and_the_links_of_page_two_tell_the_page(names, markdown, expected):
    images = [Artifact(name, IMAGE, ()) for name in names]
    possible = possible_pages(images, PageSet.parse("1-4"), linking_pages(names, [(2, markdown)]))
    assert [str(possible[name]) for name in names] == expected


def test_a_recorded_page_outweighs_the_name():
    image = Artifact("page_1.png", IMAGE, (), pages="3")
    assert possible_pages([image], PageSet.parse("1-4"), {}) == {"page_1.png": PageSet.parse("3")}
