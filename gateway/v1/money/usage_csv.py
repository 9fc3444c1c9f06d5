"""A usage report as CSV, for programs or for Excel."""

import csv
import io
from typing import Final

from domain.money.amounts import to_credits
from domain.spreadsheet_cells import keep_as_text, name_cell, text_cell
from models.jobs.user_names import UserName
from models.money.usage import GroupBy, Usage

CSV: Final = "text/csv; charset=utf-8"
COLUMNS: Final = ("documents", "pages", "credits", "usd", "saved_credits", "saved_usd")


def to_csv(report: Usage, *by: GroupBy, for_excel: bool = False, tenant: str | None = None) -> str:
    """Format the rows as CSV (RFC 4180). Text that a spreadsheet would run as a formula gets a leading apostrophe.

    The columns with the names of users are appended if the report has any.

    Args:
        for_excel: add a byte order mark, without which Excel assumes a legacy encoding. Quote every cell, because in
            some locales a semicolon in a key would start a new one. Keep ids such as ``00123`` from being converted.
        tenant: the report's only tenant, for a last column. A report by tenant has that column already.
    """
    text = io.StringIO()
    text.write("\ufeff" if for_excel else "")
    writer = csv.writer(text, quoting=csv.QUOTE_ALL if for_excel else csv.QUOTE_MINIMAL)
    has_names = any(row.user for row in report.rows)
    tenants = [] if tenant is None or GroupBy.TENANT in by else [text_cell(tenant)]
    headings = [*by, *COLUMNS]
    if has_names:
        headings += ["user_name", "user_email"]
    if tenants:
        headings.append(GroupBy.TENANT)
    writer.writerow(headings)
    as_text = keep_as_text if for_excel else str
    for row in report.rows:
        keys = row.keys.values() if len(by) > 1 else [row.key]
        cells = [key if group.is_period else as_text(text_cell(key)) for group, key in zip(by, keys, strict=True)]
        cells += [str(row.documents), str(row.pages)]
        for amount, usd in ((row.billed, row.usd), (row.saved, row.saved_usd)):
            cells += [f"{to_credits(amount).normalize():f}", f"{usd:f}"]
        if has_names:
            user = row.user or UserName("")
            cells += [as_text(name_cell(user.name)), name_cell(user.email or "")]
        writer.writerow([*cells, *map(as_text, tenants)])
    return text.getvalue()
