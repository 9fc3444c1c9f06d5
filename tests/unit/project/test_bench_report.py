"""How a benchmark writes its table into the manual."""

import re

import pytest

from bench import kit


@pytest.fixture(autouse=True)
def copied_pages(tmp_path, monkeypatch):
    for name in ("REPORT", "QUALITY_REPORT"):
        original = getattr(kit, name)
        copy = tmp_path / original.name
        copy.write_text(original.read_text())
        monkeypatch.setattr(kit, name, copy)


def described_machine(page):
    version = re.search(r"The figures describe version (\S+),", page.read_text())[1]
    cores, processor = re.search(r"was measured on (\d+) cores of (.+)\.\n", kit.REPORT.read_text()).groups()
    return {"version": version, "cores": cores, "processor": processor}


@pytest.mark.parametrize(("name", "page_name"), [("webhooks", "REPORT"), ("quality", "QUALITY_REPORT")])
@pytest.mark.parametrize(
    ("differences", "caption"),
    [
        ({}, ""),
        ({"version": "99.0.0"}, "Version 99.0.0.\n\n"),
        ({"cores": 2, "processor": "Z80"}, "On 2 cores of Z80.\n\n"),
        ({"version": "99.0.0", "cores": 2, "processor": "Z80"}, "Version 99.0.0. On 2 cores of Z80.\n\n"),
    ],
)
def test_a_table_names_its_version_and_machine_only_if_they_differ(name, page_name, differences, caption):
    page = getattr(kit, page_name)

    kit.put_into_report(kit.Table(name, ["rate"], [["7"]], {}), described_machine(page) | differences)

    assert f"<!-- {name} -->\n\n| rate |\n| --- |\n| 7 |\n\n{caption}<!-- end -->" in page.read_text()


def test_a_table_without_a_place_is_refused():
    with pytest.raises(ValueError, match="0 places"):
        kit.put_into_report(kit.Table("unknown", ["rate"], [["7"]], {}), described_machine(kit.REPORT))
