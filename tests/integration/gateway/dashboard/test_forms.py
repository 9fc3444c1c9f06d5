"""Every form reports all of its wrong fields, each beside its field, and keeps what was typed."""

from html.parser import HTMLParser

import pytest

from domain.money.budgets import GLOBAL_DAY
from domain.money.settlement import DriftKind
from models.admin.audit_log import list_changes
from models.money.budgets import set_budget
from models.tables import Drift, Token
from tests.browser.day import BERLIN, NOON, drifted
from tests.support.dashboard_visitor import send_files


class Elements(HTMLParser):
    """The attributes of every element of a page."""

    def __init__(self, response):
        super().__init__()
        self.all = []
        self.feed(response.text)

    def handle_starttag(self, tag, attrs):
        self.all.append(dict(attrs))

    def wrong_fields(self):
        """The names of the controls that are marked invalid and described by a message, in the page's order."""
        ids = {element.get("id") for element in self.all}
        marked = [element for element in self.all if element.get("aria-invalid") == "true"]
        assert ["autofocus" in element for element in marked] == [True] + [False] * (len(marked) - 1)
        assert all(set(element["aria-describedby"].split()) <= ids for element in marked)
        return [element["aria-describedby"].split()[0].removesuffix("-fault") for element in marked]

    def value_of(self, name):
        return next(element["value"] for element in self.all if element.get("name") == name)


@pytest.mark.parametrize(
    ("path", "valid", "wrong"),
    [
        ("tokens/new", {"scope": "submit"}, {"name": "ops", "user": "x" * 129, "expires": "2020-01-01", "budget": "x"}),
        ("tokens/new", {"scope": "submit"}, {"name": "a/b", "tenant": "x" * 201, "expires": '"><b>'}),
        ("tokens/{token}", {"scope": "admin"}, {"expires": "soon"}),
        ("budgets/new", {"scope": "user", "period": "day"}, {"subject": "", "tenant": "x" * 201, "limit": "-1"}),
        ("budgets/edit?budget=global", {"do": "limit"}, {"limit": "lots"}),
        ("budgets/edit?budget=global", {"do": "increase"}, {"extra": "lots", "until": "2020-01-01"}),
        ("service", {"limit": "upload"}, {"value": "fast"}),
    ],
)
def test_a_form_marks_every_wrong_field_and_keeps_its_text(site, path, valid, wrong):
    admin = site.log_in(name="ops")
    set_budget(GLOBAL_DAY, 1000, initiator="test", now=NOON, zone=BERLIN)
    changes = len(list_changes(9))

    answer = admin.send(path.format(token=Token.get().token_id), **valid, **wrong)

    page = Elements(answer)
    assert (answer.status_code, page.wrong_fields()) == (422, list(wrong))
    assert {name: page.value_of(name) for name in wrong} == wrong
    assert len(list_changes(9)) == changes


def test_an_explanation_and_its_cost_are_both_checked(site):
    set_budget(GLOBAL_DAY, None, initiator="test", now=NOON, zone=BERLIN)
    drifted(NOON, DriftKind.NEVER_REPORTED, 1, None)
    drift = Drift.get()
    answer = site.log_in().send(f"drifts/{drift.drift_id}", explanation=" ", billed_credits="x")
    assert Elements(answer).wrong_fields() == ["explanation", "billed_credits"]


@pytest.mark.parametrize(("path", "status"), [("overview", 422), ("jobs", 400)])
def test_a_filter_marks_both_wrong_dates(site, path, status):
    answer = site.log_in().get(path, since="soon", until="later", tenant="default")
    page = Elements(answer)
    assert (answer.status_code, page.wrong_fields(), page.value_of("tenant")) == (status, ["since", "until"], "default")


def test_a_refused_upload_is_reported_beside_the_file(site):
    answer = send_files(site.log_in(), [("empty.txt", b"")])
    assert Elements(answer).wrong_fields() == ["file"]
