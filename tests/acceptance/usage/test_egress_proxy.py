"""An installation whose only way out is a proxy: no public name resolves locally."""

import json
from contextlib import ExitStack
from types import SimpleNamespace

import httpx
import pytest

from parsegate_client import Client
from tests.support.samples.documents import new_pdf
from tests.support.system.certificates import server_context, write_certificate
from tests.support.system.egress_proxy import egress_proxy
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.waiting import until


def in_front_of(simulator_url, http):
    """A script that forwards a request to the simulator, and moves its links to another host."""

    def forward(conversation):
        request = conversation.read()
        method = request.line.split()[0]
        headers = {**request.headers, "host": "provider.test"}
        response = http.request(method, simulator_url + request.target, headers=headers, content=request.body)
        body = response.content.replace(b"http://provider.test", b"https://files.test")
        conversation.send(
            reply(response.status_code, body, response.headers.get("Content-Type"), {"Connection": "close"})
        )

    return forward


@pytest.fixture
def site(start_program, tmp_path):
    certificate = write_certificate(tmp_path, "provider.test", "files.test", "app.test")
    tls, document = server_context(certificate), new_pdf()
    document.add_page()
    document.set_font("helvetica")
    document.cell(text="Through the proxy")
    simulator_url = start_program("simulator", "--port", "0", "--latency", "0.1").ready_url()
    with ExitStack() as stack:
        http = stack.enter_context(httpx.Client())
        provider = stack.enter_context(RawServer(in_front_of(simulator_url, http), tls=tls))
        app = stack.enter_context(RawServer(answering(reply(200, bytes(document.output()))), tls=tls))
        proxy = stack.enter_context(egress_proxy(provider.port, app=app.port))
        settings = {
            "https_proxy": proxy.url.replace("://", "://me:hunter2@"),
            "SSL_CERT_FILE": str(certificate),
            "PARSEGATE_PROXY_HOSTS": "app.test",
            "LLAMA_CLOUD_BASE_URL": "https://provider.test",
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "PARSEGATE_DAILY_BUDGET_USD": "10",
            "PARSEGATE_DATA_DIR": str(tmp_path / "data"),
        }
        yield SimpleNamespace(settings=settings, proxy=proxy, app=app)


def test_source_result_files_and_callback_pass_through_the_proxy(site, start_program, tmp_path):
    up = start_program("up", "--port", "0", environment=site.settings)
    with Client(up.ready_url(), (tmp_path / "data" / "admin-token").read_text().strip()) as client:
        fields = {
            "callback_url": "https://app.test/done",
            "options": {"output_options": {"images_to_save": ["screenshot"]}},
        }
        job = client.parse("https://app.test/a.pdf", tier="cost_effective", timeout=60, **fields).job
        artifacts = client.artifacts(job.job_id)
    assert artifacts
    assert [artifact.error for artifact in artifacts] == [None] * len(artifacts)
    until(lambda: any(request.target == "/done" for request in site.app.requests))
    assert {request.target for request in site.proxy.requests} == {
        "provider.test:443",
        "files.test:443",
        "app.test:443",
    }
    up.stop()
    assert "hunter2" not in up.output


def test_doctor_and_live_check_use_and_show_the_proxy(site, start_program):
    doctor = start_program("doctor", environment=site.settings)
    doctor.wait()
    assert f"{site.proxy.url} (https_proxy)" in doctor.output
    assert "https://provider.test accepts the key" in doctor.output

    check = start_program("live-check", "--yes", "--json", "--wait", "20", environment=site.settings)
    check.wait()
    report = json.loads(check.output[check.output.index("{") :])
    assert (report["proxy"], [entry for entry in report["checks"] if not entry["well"]]) == ("https_proxy", [])
    assert "files.test:443" in {request.target for request in site.proxy.requests}
    assert "hunter2" not in doctor.output + check.output
