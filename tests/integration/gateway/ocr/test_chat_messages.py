"""What a person in Open WebUI reads after an error on ``PUT /process``. Here the wording is the behaviour."""

import re
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from gateway.ocr import waiting
from gateway.ocr.budget_message import budget_message
from models.tables import Job
from tests.support.money import limit
from tests.support.ocr import error_of, inline, ocr_site
from tests.support.provider.simulator_control import make_pdf

ADA = {"X-OpenWebUI-User-Id": "ada"}
IN_UTC = {"PARSEGATE_BUDGET_TIMEZONE": "UTC"}
"""These tests set the clock. The workers' zone would otherwise depend on the hour at which they run."""
TOMORROW = "in 15 hours (from 11 March, 00:00 UTC)"
NEXT_MONTH = "in 22 days (from 1 April, 00:00 UTC)"


def sentence_of(response):
    """Return the message, after checking that it comes first and is one sentence without codes or ids."""
    error_of(response)
    assert response.text.startswith('{"message": ')
    message = response.json()["message"]
    assert re.fullmatch(r"[A-Z][\w ,;:'()]+\.", message, re.ASCII), message
    assert "_" not in message
    return message


def spend_six_credits(site, *budgets):
    """On 10 March at 09:30 UTC, set each budget to ten credits, and spend six."""
    site.world.ahead += datetime(site.world.now().year + 1, 3, 10, 9, 30, tzinfo=UTC) - site.world.now()
    site.process(b"Free.", "a.txt").raise_for_status()
    token = Job.get().token
    for budget in budgets:
        limit(parse_budget_key(budget.format(token=token)), 10)
    site.process(site.pdf(2, "Earlier"), headers=ADA).raise_for_status()


@pytest.mark.parametrize(
    ("policy", "budgets", "start", "when"),
    [
        ("defer", ["global/day"], "The daily", TOMORROW),
        ("reject", ["user:ada/day"], "Your daily", TOMORROW),
        ("defer", ["each-user/day"], "Your daily", TOMORROW),
        ("defer", ["token:{token}/month"], "The monthly", NEXT_MONTH),
        ("reject", ["tenant:default/month"], "The monthly", NEXT_MONTH),
        ("defer", ["global/day", "user:ada/month"], "Your monthly", NEXT_MONTH),
    ],
)
def test_the_message_says_when_every_budget_has_room_again(simulator, tmp_path, policy, budgets, start, when):
    with ocr_site(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED=policy, **IN_UTC) as site:
        spend_six_credits(site, *budgets)
        response = site.process(site.pdf(3), headers=ADA)
        assert error_of(response) == (402, "budget_exhausted")
        assert sentence_of(response).startswith(f"{start} budget ")
        assert sentence_of(response).endswith(f"try again {when}.")


def test_the_time_is_in_the_budgets_zone_and_the_wait_is_rounded_up(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, **IN_UTC) as site:
        spend_six_credits(site, "global/day")
        job = Job.get_by_id(site.process(site.pdf(3)).headers["Parsegate-Job-Id"])
        dubai = ZoneInfo("Asia/Dubai")
        late = site.world.now().astimezone(dubai).replace(hour=23, minute=59, second=30)
        assert budget_message(job, late, dubai).endswith("in 1 minute (from 11 March, 00:00 UTC+04).")


@pytest.mark.parametrize(("credits", "start"), [(5, "This document costs more"), (0, "There is no budget")])
def test_nobody_is_told_to_wait_for_a_budget_that_never_fits(site, credits, start):
    limit(GLOBAL_DAY, credits)
    message = sentence_of(site.process(site.pdf(3)))
    assert message.startswith(start)
    assert "waiting will not help" in message


def test_nobody_is_told_to_wait_for_credits_that_must_be_bought(site):
    site.world.faults(payment_required=1)
    assert "administrator buys more credits" in sentence_of(site.process(site.pdf()))


def test_other_errors_are_plain_sentences_too(site, monkeypatch):
    assert "empty" in sentence_of(site.process(b""))
    assert "damaged" in sentence_of(site.process(b"%PDF-1.7 broken\0"))
    assert "type of file" in sentence_of(site.process(b"ID3\0\0\0\1", "song.mp3"))
    assert "administrator" in sentence_of(site.process(b"words", headers={"Authorization": "Bearer wrong"}))
    site.world.faults(job_fails=1)
    assert "try again later" in sentence_of(site.process(site.pdf(1)))
    site.world.faults(failure_billed=1)
    assert "will not help" in sentence_of(site.process(site.pdf(2)))
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 0)
    assert "still being read" in sentence_of(site.http.put("/process", content=site.pdf(3)))


def test_a_wrong_setting_and_the_other_routes_keep_their_details(site):
    assert "cost_effective" in site.process(b"words", headers={"Parsegate-Model": "best"}).json()["message"]
    response = site.ocr(inline(b"%PDF-1.7 broken\0"))
    assert response.headers["Parsegate-Job-Id"] in response.json()["message"]


@pytest.mark.parametrize("pages", [[None], ["Some words.", None]], ids=["scan", "partly"])
def test_a_scan_fails_with_the_hint_that_the_simulator_has_no_ocr(site, tmp_path, pages):
    response = site.process(make_pdf(tmp_path / "scan.pdf", pages).read_bytes())
    assert "simulator, which has no OCR" in sentence_of(response)
    assert "the simulator does not OCR" in Job.get().message
    assert "_" not in Job.get().message
