"""Names that the provider chose are made safe, and links are found only where the provider describes files."""

import pytest

from domain.result.artifacts import IMAGES_PART, describe, find_links, has_links, safe_name


@pytest.mark.parametrize("name", ["image_0.png", "page 1 (full).jpg", "схема-1.png"])
def test_ordinary_names_are_kept(name):
    assert safe_name(name) == name


@pytest.mark.parametrize(
    "name", ["../../x.png", "/etc/x", "..", "", "a\\b.png", "a\0b", "a\r\nb", "C:x", ".hidden", "é" * 500, "\ud800"]
)
def test_any_name_becomes_one_short_path_segment(name):
    safe = safe_name(name)
    assert 0 < len(safe.encode()) <= 200
    assert not safe.startswith(".")
    assert not set(safe) & set("/\\:\0\r\n")


def test_duplicate_names_are_made_unique_ignoring_case():
    used = set()
    names = [
        describe((IMAGES_PART, "images", index), {"filename": filename}, used).name
        for index, filename in enumerate(["a.png", "A.PNG", "a.png", "a-2.png"])
    ]
    assert names[0] == "a.png"
    assert len({name.lower() for name in names}) == 4


def test_links_are_found_at_any_depth():
    part = {"a": {"presigned_url": "one"}, "b": [{"presigned_url": None}, {"c": {"presigned_url": "two"}}]}
    assert [pointer for pointer, _ in find_links(part, ("p",))] == [("p", "a"), ("p", "b", 1, "c")]


def test_parsed_content_has_no_links():
    assert [part for part in ("items", "markdown", "forms", "metadata", IMAGES_PART) if has_links(part)] == [
        IMAGES_PART
    ]
