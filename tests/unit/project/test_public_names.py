"""The Python names in `docs/public-interface.md` exist."""

import importlib
import re

import pytest

from tests.support.system.servers import ROOT

SECTION = (ROOT / "docs/public-interface.md").read_text().partition("## Python names")[2]
ROWS = re.findall(r"^\| `([\w.]+)` \| (.+) \|$", SECTION, re.MULTILINE)


def test_the_table_is_found():
    assert "parsegate_client" in dict(ROWS)


@pytest.mark.parametrize(("module_name", "cell"), ROWS, ids=[name for name, _ in ROWS])
def test_documented_names_exist(module_name, cell):
    module = importlib.import_module(module_name)
    names = re.findall(r"`(\w+)`", cell)
    if "__all__" in names:
        names = module.__all__
    assert [name for name in names if not hasattr(module, name)] == []
