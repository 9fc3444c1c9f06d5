"""Output names, and the links to images."""

import os
import unicodedata

import pytest
from hypothesis import given
from hypothesis import strategies as st

from parsegate.cli.parse.results.file_names import FILES_SUFFIX, FORMATS, Namer
from parsegate.cli.parse.results.writer import relink


def names(folder, labels, taken=()):
    namer = Namer(folder, taken, labels)
    return [namer.name(label) for label in labels]


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        (["a.pdf", "sub/a.pdf", "README"], ["a", "sub/a", "README"]),
        (["a.pdf", "a.docx"], ["a.pdf", "a.docx"]),
        (["a.pdf", "A.PDF", "a.pdf"], ["a.pdf", "A.PDF-2", "a.pdf-3"]),
        (["a.pdf", "a.items.pdf"], ["a", "a.items.pdf"]),
        (["a.pdf", "a_files/b.pdf", "c.pdf", "c.md/d.pdf"], ["a.pdf", "a_files/b", "c.pdf", "c.md/d"]),
        (
            [os.fsdecode(b"caf\xe9.pdf"), "line\nbreak.pdf", "..", ".parsegate/x.pdf"],
            ["caf_", "line_break", "_.", "_parsegate/x"],
        ),
    ],
)
def test_names(tmp_path, labels, expected):
    assert names(tmp_path, labels) == expected


def test_earlier_names_and_existing_files_are_avoided(tmp_path):
    (tmp_path / "notes.md").write_text("mine")
    assert names(tmp_path, ["a.docx", "notes.md"], taken=["A"]) == ["a.docx", "notes.md"]


def test_long_names_fit_and_stay_distinct(tmp_path):
    found = names(tmp_path, [f"{'語' * 83}{digit}.pdf" for digit in "12"])
    assert len(set(found)) == 2
    for name in found:
        (tmp_path / f"{name}-99.metadata.json").touch()  # Raises if the name is too long.


PIECES = st.sampled_from(["a", "A", "é", "e\u0301", ".pdf", ".md", ".items", "_files", "-2", "\udce9", "_"])


@given(st.lists(st.lists(st.lists(PIECES, min_size=1, max_size=3).map("".join), min_size=1, max_size=2).map("/".join)))
def test_no_two_inputs_share_a_path(tmp_path_factory, labels):
    found = names(tmp_path_factory.getbasetemp() / "absent", labels)
    paths = [name + suffix for name in found for suffix in (*FORMATS.values(), FILES_SUFFIX)]
    assert len({unicodedata.normalize("NFD", path).lower() for path in paths}) == len(paths)


@pytest.mark.parametrize(
    "template",
    ["![x]({})", '![x](<{}> "title")', "[![x]({0})]({0})", '<img alt="x" src="{}">', "<img src='{}'>", "[1]: <{}>"],
)
@pytest.mark.parametrize("target", ["p 1 (a).png", "p%201%20(a).png", "./p 1 (a).png"])
def test_links_to_images_are_rewritten(template, target):
    assert relink(template.format(target), {"p 1 (a).png": "a_files/p.png"}) == template.format("a_files/p.png")


def test_other_text_and_links_are_kept():
    text = "See p.png, ![](https://example.org/p.png), ![](other.png) and ![](data:image/png;base64,AAAA)."
    assert relink(f"{text}\n[1]: p.png", {"p.png": "a_files/p.png"}) == f"{text}\n[1]: a_files/p.png"
