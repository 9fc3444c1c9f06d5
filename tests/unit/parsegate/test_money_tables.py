"""CLI output of a quote: start times, and notes on documents that exceed the budget."""

import io
from typing import Any

import pytest
from rich.console import Console

from parsegate.cli.money_tables import quote_notes, quote_table

LATER = "2026-11-25T00:00:00.000000Z"


def quote(*starts: str | None, policy: str = "defer", mode: str = "real") -> dict[str, Any]:
    files = [
        {
            "filename": f"{number}.pdf",
            "pages": 1,
            "pages_guessed": False,
            "tier": "fast",
            "credits": 1,
            "usd": 0.00125,
            "fits": start is None,
            "starts_at": start,
            "reason": start and "it costs too much",
        }
        for number, start in enumerate(starts)
    ]
    total = {"pages": len(files), "credits": len(files), "usd": 0.00125 * len(files), "waiting": 0}
    fits = all(start is None for start in starts)
    return total | {
        "files": files,
        "fits": fits,
        "starts_at": starts[-1],
        "mode": mode,
        "on_budget_exhausted": policy,
    }


@pytest.mark.parametrize(
    ("said", "keywords"),
    [
        (quote(LATER), ["wait"]),
        (quote("never"), ["rejected"]),
        (quote(None, LATER, "never"), ["wait", "rejected"]),
        (quote("never", policy="reject"), ["PARSEGATE_ON_BUDGET_EXHAUSTED"]),
    ],
)
def test_notes_explain_documents_that_do_not_fit(said: dict[str, Any], keywords: list[str]) -> None:
    notes = [line for line in quote_notes(said) if ".pdf: " not in line]
    assert all(keyword in note for keyword, note in zip(keywords, notes, strict=True))


def test_documents_that_fit_get_no_note() -> None:
    assert list(quote_notes(quote(None))) == []


def test_mock_mode_starts_now_regardless_of_budget() -> None:
    response = quote(LATER, "never", mode="mock")
    (line,) = quote_notes(response)
    assert "local mode" in line
    shown = io.StringIO()
    Console(file=shown, width=100).print(quote_table(response))
    assert shown.getvalue().count(" now") == 3
    assert "never" not in shown.getvalue()
