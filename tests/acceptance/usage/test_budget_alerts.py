"""Budget alerts reach their URL from a whole installation, embedded or distributed."""

import json

import httpx

from parsegate_client import verify_callback
from tests.support.database import database_of
from tests.support.provider.simulator_control import make_pdf
from tests.support.provider.simulator_fixtures import receiver
from tests.support.system.installation import installation, run_to_end
from tests.support.waiting import until

__all__ = ["receiver"]


def settings_for(receiver):
    return {"PARSEGATE_BUDGET_ALERT_URL": f"{receiver.url}/alerts?key=hush", "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}


def check_alerts(receiver, http, keys, folder):
    """A limit of 3 credits fits one page, and the second document is left waiting."""
    http.put("/v1/budget", json={"limit_credits": 3}).raise_for_status()
    for text in ("First note.", "Second note."):
        content = make_pdf(folder / "note.pdf", [text]).read_bytes()
        http.post("/v1/documents", files={"file": ("note.pdf", content)}).raise_for_status()

    def types():
        return {verify_callback(one.body, one.headers, json.loads(keys)["secret"]).type for one in receiver.received}

    until(lambda: types() == {"budget.threshold", "budget.exhausted"}, what="both kinds of alert arrive")
    assert {one.path for one in receiver.received} == {"/alerts?key=hush"}
    assert "hush" not in http.get("/v1/deliveries").text


def test_embedded_installation_sends_alerts(start_program, receiver, tmp_path):
    up = start_program("up", "--simulator", "--port", "0", environment=settings_for(receiver))
    url = up.ready_url()
    token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
    keys = run_to_end(start_program("secrets", "callback", "--alerts", "--json"))
    with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30) as http:
        check_alerts(receiver, http, keys, tmp_path)
    assert "hush" not in up.output
    assert "cannot be sent" not in up.output


def test_start_warns_of_a_private_host_that_is_not_allowed(start_program, receiver):
    settings = settings_for(receiver) | {"PARSEGATE_PRIVATE_HOSTS": ""}
    up = start_program("up", "--simulator", "--port", "0", environment=settings)
    up.ready_url()
    until(lambda: "budget alerts cannot be sent" in up.output, 5)
    assert "hush" not in up.output


def test_separate_processes_send_alerts(start_program, receiver, fresh_amqp_url, tmp_path):
    with (
        database_of("postgresql", tmp_path) as url,
        installation(start_program, fresh_amqp_url, url, tmp_path, **settings_for(receiver)) as site,
    ):
        keys = run_to_end(start_program("secrets", "callback", "--alerts", "--json", environment=site.settings))
        check_alerts(receiver, site.http, keys, tmp_path)
