"""One tenant's slow uploads take neither every thread nor another tenant's turn."""

import threading

import httpx
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.proxy import FILES, provider_proxy
from tests.support.provider.simulator_control import QUICK
from tests.support.system.installation import SECRET_KEY
from tests.support.waiting import until

BACKLOG = 130
"""More than are admitted at once."""


@pytest.mark.parametrize("kind", ["embedded", "distributed"])
def test_another_tenants_document_gets_the_next_free_upload(kind, request, start_program, tmp_path):
    uploads, may_finish = [], threading.Semaphore(0)

    def hold_uploads(exchange):
        if (exchange.method, exchange.path) == ("POST", FILES):
            uploads.append("small" if b"of small" in exchange.sent else "busy")
            may_finish.acquire(timeout=120)

    settings = {"LLAMA_CLOUD_API_KEY": "llx-test", "PARSEGATE_DAILY_BUDGET_USD": "unlimited"}
    if kind == "distributed":
        settings["PARSEGATE_AMQP_URL"] = request.getfixturevalue("fresh_amqp_url")
        settings["PARSEGATE_DATABASE_URL"] = request.getfixturevalue("postgres_url")
        settings["PARSEGATE_SECRET_KEY"] = SECRET_KEY
    with serve(SimulatorSettings(**QUICK)) as simulator, provider_proxy(simulator.base_url, hold_uploads) as url:
        program = start_program("up", "--port", "0", environment=settings | {"LLAMA_CLOUD_BASE_URL": url})
        base_url = program.ready_url()
        token = (tmp_path / "parsegate-data" / "admin-token").read_text().strip()
        with httpx.Client(base_url=base_url, headers={"Authorization": f"Bearer {token}"}, timeout=30) as http:

            def submit(tenant, number):
                files = {"file": ("note.txt", f"Note {number} of {tenant}.".encode())}
                return http.post("/v1/documents", files=files, data={"tenant": tenant}).json()["job_id"]

            def job(job_id):
                return http.get(f"/v1/documents/{job_id}").json()

            try:
                for number in range(BACKLOG):
                    submit("busy", number)
                small = submit("small", 0)
                until(lambda: job(small)["state"] == "reserved" and job(small)["message"], 60)
                began = len(uploads)
                may_finish.release()
                until(lambda: len(uploads) > began, 30)
                assert uploads[began] == "small"
            finally:
                may_finish.release(2 * BACKLOG)
            until(lambda: len(uploads) > BACKLOG, 120)
        assert program.stop() == 0
