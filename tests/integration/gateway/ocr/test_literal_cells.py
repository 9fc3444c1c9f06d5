"""A sheet's cells keep their signs when the OCR routes turn its tables into HTML."""

import pytest

from tests.support.ocr import inline, pages_of


@pytest.mark.parametrize("model", ["mistral-ocr-latest", "local"])
def test_the_cells_of_a_csv_file_keep_their_signs(site, model):
    sheet = inline(b"Path,Size\n__init__.py,1\n\\\\nas\\share\\_old,2\n", "text/csv")
    [page] = pages_of(site.ocr(sheet, model=model, table_format="html"))
    [block] = (block for block in page["blocks"] if block["type"] == "table")
    for table in (page["tables"][0]["content"], block["content"]):
        assert "<td>__init__.py</td>" in table
        assert r"<td>\\nas\share\_old</td>" in table
