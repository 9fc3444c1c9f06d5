"""How a benchmark writes its table into the benchmarks page."""

import pytest

from bench import kit


@pytest.mark.parametrize(
    ("is_same_version", "caption"), [(True, "On 2 cores of Z80."), (False, "Version 99.0.0. On 2 cores of Z80.")]
)
def test_a_table_names_its_version_only_if_the_page_describes_another(tmp_path, monkeypatch, is_same_version, caption):
    page = tmp_path / "benchmarks.md"
    page.write_text(kit.REPORT.read_text())
    monkeypatch.setattr(kit, "REPORT", page)
    described = page.read_text().partition("The figures describe version ")[2].partition(",")[0]
    machine = {"version": described if is_same_version else "99.0.0", "cores": 2, "processor": "Z80"}

    kit.put_into_report(kit.Table("webhooks", ["rate"], [["7"]], {}), machine)

    assert f"<!-- webhooks -->\n\n| rate |\n| --- |\n| 7 |\n\n{caption}\n\n<!-- end -->" in page.read_text()
