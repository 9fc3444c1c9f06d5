"""Explanations of billing discrepancies, and advice about the operator's settings, are not shown to customers."""

import re
from uuid import UUID, uuid4

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.money.settlement import DriftKind
from models.admin.tokens import TokenScope, create_token
from models.tables import Attempt, Job
from parsegate.cli import cli
from tests.browser.day import NOON, budgets, drifted, overbilled

EXPLANATION = "globex was billed twice"
READERS = pytest.mark.parametrize(
    ("tenant", "user_id", "is_shown"), [("acme", None, False), ("default", UUID(int=7), False), ("default", None, True)]
)


def read_everywhere(site, paths, **token_options):
    session = site.log_in(TokenScope.READ, **token_options)
    texts = {path: session.get(path).raise_for_status().text for path in paths}
    token = create_token(f"reader-{uuid4()}", TokenScope.READ, now=NOON, **token_options)
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": token, "COLUMNS": "200"}
    for flags in ([], ["--json"]):
        with capture_logs():
            outcome = CliRunner().invoke(cli, ["drifts", "list", "--all", *flags], env=settings, catch_exceptions=False)
        assert str(Attempt.get().job_id) in outcome.output
        texts[f"command {flags}"] = outcome.output
    return texts


def owned_by(tenant, user_id):
    return {"tenant": tenant} if user_id is None else {"tenant": tenant, "user_id": user_id}


@READERS
def test_only_the_operator_reads_an_explanation_and_its_author(site, tenant, user_id, is_shown):
    budgets(NOON)
    drifted(NOON, DriftKind.NEVER_REPORTED, 30, None, **owned_by(tenant, user_id))
    site.log_in(name="alice").send("drifts/1", explanation=EXPLANATION, billed_credits="3")

    paths = ["drifts?explained=true", "drifts/1", f"jobs/{Job.get().job_id}"]
    texts = read_everywhere(site, paths, **owned_by(tenant, user_id))

    shown = {place: (EXPLANATION in text, "alice" in text) for place, text in texts.items()}
    assert shown == dict.fromkeys(texts, (is_shown, is_shown))
    assert [place for place, text in texts.items() if re.search(r"\bNone\b", text)] == []


@READERS
def test_only_the_operator_is_advised_to_correct_the_prices(site, tenant, user_id, is_shown):
    budgets(NOON)
    for pages in (1, 2):
        overbilled(NOON, pages=pages, **owned_by(tenant, user_id))

    texts = read_everywhere(site, ["drifts", "drifts/1"], **owned_by(tenant, user_id))

    assert {place: "PARSEGATE_PRICES" in text for place, text in texts.items()} == dict.fromkeys(texts, is_shown)
