"""How a benchmark writes its table into the manual."""

import pytest

from bench import kit

MACHINE = {"version": "99.0.0", "python": "3.15.1", "cores": 2, "processor": "Z80"}


@pytest.fixture(autouse=True)
def copied_pages(tmp_path, monkeypatch):
    for name in ("REPORT", "QUALITY_REPORT"):
        original = getattr(kit, name)
        copy = tmp_path / original.name
        copy.write_text(original.read_text())
        monkeypatch.setattr(kit, name, copy)


@pytest.mark.parametrize(("name", "page_name"), [("webhooks", "REPORT"), ("quality", "QUALITY_REPORT")])
def test_a_table_names_its_version_and_machine(name, page_name):
    kit.put_into_report(kit.Table(name, ["rate"], [["7"]], {}), MACHINE)

    caption = "Version 99.0.0 with Python 3.15, on 2 cores of Z80."
    published = f"<!-- {name} -->\n\n| rate |\n| --- |\n| 7 |\n\n{caption}\n\n<!-- end -->"
    assert published in getattr(kit, page_name).read_text()


def test_a_table_without_a_place_is_refused():
    with pytest.raises(ValueError, match="0 places"):
        kit.put_into_report(kit.Table("unknown", ["rate"], [["7"]], {}), MACHINE)
