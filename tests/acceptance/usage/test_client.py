"""The Python client against a running server, and installed on its own."""

import hashlib
import re
import shutil
import subprocess
import sys
import sysconfig
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from importlib.metadata import distribution, distributions
from pathlib import Path
from types import SimpleNamespace
from uuid import uuid4

import httpx
import pytest
from packaging.requirements import Requirement

import parsegate_client as api
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.clients import make_client  # noqa: F401
from tests.support.docs.markdown import blocks_of
from tests.support.provider.complete_results import RICH
from tests.support.provider.simulator_control import make_pdf
from tests.support.system.processes import Program, run_in
from tests.support.system.raw_server import RawServer, answering, reply
from tests.support.system.servers import ROOT
from tests.support.time_zone import noon_zone
from tests.support.waiting import until

LETTER = sample_path(SAMPLES[0])
PARSEGATE = str(Path(sysconfig.get_path("scripts")) / "parsegate")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("client")
    (folder / "parsegate").mkdir()
    shutil.copytree(ROOT / "parsegate" / "samples", folder / "parsegate" / "samples")
    environment = {"PARSEGATE_PRIVATE_HOSTS": "127.0.0.1", "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with Program("up", "--simulator", "--port", "0", folder=folder, environment=environment) as up:
        url = up.ready_url()
        yield SimpleNamespace(url=url, token=(folder / "parsegate-data" / "admin-token").read_text(), folder=folder)


@pytest.fixture
def client(site, make_client):  # noqa: F811
    return make_client(site.url, site.token)


@contextmanager
def proxy_that_loses_responses(url, count):
    """Serve `url` under /prefix, and drop the responses to the first `count` submissions after forwarding them."""
    lost = []

    def forward(conversation):
        request = conversation.read()
        method, path = request.line.split()[0], request.target.removeprefix("/prefix")
        response = httpx.request(method, url + path, headers=request.headers, content=request.body, timeout=30)
        if method == "POST" and len(lost) < count:
            lost.append(response.json()["job_id"])
            conversation.reset()
            return
        headers = {"Correlation-Id": response.headers["Correlation-Id"], "Connection": "close"}
        conversation.send(reply(response.status_code, response.content, response.headers["Content-Type"], headers))

    with RawServer(forward) as proxy:
        yield f"{proxy.url}/prefix/", lost


def test_result_has_the_servers_text_items_and_artifacts(client, tmp_path):
    path = make_pdf(tmp_path / 'Zoë "a;b".pdf', ["First page.", f"Second page {uuid4()}."])
    options = {name: RICH[name] for name in ("processing_options", "output_options")}
    quote = client.quote(path, tier="agentic", options=options)
    result = client.parse(path, tier="agentic", options=options, include=["items", "metadata", "artifacts"])
    assert (result.job.filename, result.provenance, result.warnings) == (path.name, "real", [])
    assert 0 < result.job.usd <= quote.usd
    assert [page.page_number for page in result.pages] == [1, 2]
    assert "Second page" in str(result.pages[1].items)
    assert sorted(result.parts) == ["items", "metadata"]
    text = client.request("GET", f"/v1/documents/{result.job.job_id}/result", params={"format": "text"}).text
    assert (result.text, "First page." in result.markdown) == (text, True)
    saved = client.download_all(result.job, tmp_path / "files")
    assert "tables.xlsx" in saved
    assert {name: hashlib.sha256(file.read_bytes()).hexdigest() for name, file in saved.items()} == {
        artifact.name: artifact.sha256 for artifact in result.artifacts
    }


def test_own_ids_and_metadata_come_back_and_jobs_are_paginated(client):
    user, fields = f"auth0|{uuid4()}", {"metadata": {"case": "é"}, "tags": ["a", "b"], "priority": 3}
    with RawServer(answering(reply(200, LETTER.read_bytes(), "application/pdf"))) as files:
        sources = {f"{user}/1": LETTER, f"{user}/2": f"{files.url}/a.pdf", uuid4().int: LETTER.read_bytes()}
        inputs = [(source, {"document_id": name}) for name, source in sources.items()]
        assert [outcome.error for outcome in client.parse_many(inputs, user_id=user, **fields)] == [None] * 3
    assert client.submit(LETTER, document_id=f"{user}/1", user_id=user, **fields).state == "completed"
    jobs = list(client.jobs(user_id=user, state=["completed", "failed"], limit=2))
    assert sorted(job.document_id for job in jobs) == sorted(map(str, sources))
    assert [{name: getattr(job, name) for name in fields} for job in jobs] == [fields] * 3


@pytest.mark.parametrize("document_id", [None, "", "own"])
def test_lost_responses_create_one_job(site, client, make_client, tmp_path, document_id):  # noqa: F811
    tenant, path = uuid4().hex, make_pdf(tmp_path / "a.pdf", [str(uuid4())])
    with proxy_that_loses_responses(site.url, 2) as (url, lost):
        result = make_client(url, site.token).parse(path, tenant=tenant, document_id=document_id)
    assert lost == [result.job.job_id] * 2
    assert [job.job_id for job in client.jobs(tenant=tenant)] == [result.job.job_id]
    since = datetime.now(UTC) - timedelta(days=1)
    usage = until(lambda: client.usage("tenant", since=since, tenant=tenant).rows or None)
    assert [(row.key, row.documents, row.credits) for row in usage] == [(tenant, 1, 3)]


def test_failures_are_typed(site, client, make_client):  # noqa: F811
    with pytest.raises(api.JobFailed) as failed:
        client.parse(b"%PDF-1.7 broken", filename="broken.pdf")
    assert failed.value.job.reason
    with pytest.raises(api.Conflict):
        client.cancel(failed.value.job)
    with pytest.raises(api.InvalidRequest, match="teir"):
        client.submit(LETTER, teir="fast")
    client.submit(LETTER, document_id=failed.value.job.document_id)  # a correction
    with pytest.raises(api.Conflict):
        client.submit(b"Another letter", filename="letter.txt", document_id=failed.value.job.document_id)
    with pytest.raises(api.NotFound):
        client.result(uuid4())
    # The server refuses this before it has read the upload.
    with pytest.raises(api.AuthenticationError):
        make_client(site.url, "wrong").submit(b"x" * 20_000_000)


def test_deferred_job_can_be_cancelled_and_retried(client, tmp_path):
    tenant, path = uuid4().hex, make_pdf(tmp_path / "a.pdf", [str(uuid4())])
    client.request("PUT", "/v1/budget", json={"budget": f"tenant:{tenant}/day", "limit_usd": 0.005})
    assert [budget.free_usd for budget in client.budgets() if tenant in budget.budget] == [0.005]
    quote = client.quote([path, LETTER], tenant=tenant)
    assert [file.fits for file in quote.files] == [True, False]
    assert client.quote(pages=100, tenant=tenant).starts_at is None
    client.parse(make_pdf(tmp_path / "b.pdf", [str(uuid4())]), tenant=tenant)
    job = client.submit(path, tenant=tenant, document_id=tenant)
    until(lambda: client.job(job).state == "deferred" or None)
    with pytest.raises(api.JobDeferred):
        client.wait(job, timeout=0)
    assert client.cancel(job).state == "cancelled"
    client.request("PUT", "/v1/budget", json={"budget": f"tenant:{tenant}/day", "limit_usd": 1})
    retried = client.retry(job)
    assert client.parse(path, tenant=tenant, document_id=tenant).job.job_id == retried.job_id != job.job_id


def test_delivered_callback_verifies_with_its_tenants_secret_only(site):
    ours, theirs = (
        re.search(r"whsec_\S+", run_in(site.folder, PARSEGATE, "secrets", "callback", "--tenant", name).stdout)[0]
        for name in ("default", "other")
    )
    with RawServer(answering(reply(200))) as receiver, api.Client(site.url, site.token) as client:
        job = client.submit(LETTER, callback_url=receiver.url, metadata={"case": "é"})
        [delivery] = until(lambda: receiver.requests or None)
    event = api.verify_callback(delivery.body, delivery.headers, [theirs, ours])
    assert (event.type, event.data["job_id"], event.data["metadata"]) == ("document.parsed", job.job_id, {"case": "é"})
    with pytest.raises(api.InvalidSignature):
        api.verify_callback(delivery.body, delivery.headers, theirs)


def link_requirements(requirements, packages):
    """Link these requirements and their own from this environment, as pip would install them."""
    here = Path(sysconfig.get_path("purelib"))
    for requirement in map(Requirement, requirements or ()):
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""}):
            found = distribution(requirement.name)
            assert found.version in requirement.specifier
            for name in {file.parts[0] for file in found.files} - {"..", "__pycache__"}:
                if not (packages / name).exists():
                    (packages / name).symlink_to(here / name)
            link_requirements(found.requires, packages)


def test_client_installed_alone_runs_the_documented_examples(site, tmp_path):
    generated = shutil.ignore_patterns("build", "__pycache__")
    source = shutil.copytree(ROOT / "parsegate_client", tmp_path / "source", ignore=generated)
    pip, python = [sys.executable, "-m", "pip", "--disable-pip-version-check", "-q"], tmp_path / "venv/bin/python"
    subprocess.run([*pip, "wheel", "--no-deps", "--no-build-isolation", "-w", tmp_path, source], check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], check=True)
    subprocess.run([*pip, "--python", python, "install", "--no-deps", *tmp_path.glob("*.whl")], check=True)
    [packages] = tmp_path.glob("venv/lib/*/site-packages")
    [installed] = distributions(path=[str(packages)])
    assert [Requirement(each).name for each in installed.requires] == ["httpx"]
    assert (packages / "parsegate_client" / "py.typed").exists()
    link_requirements(installed.requires, packages)

    def programs(page):
        return [text for _, kind, text in blocks_of(Path(page)) if kind == "python" and "parsegate_client" in text]

    # test_distributed_demo.py runs the README's other program, which needs RabbitMQ.
    [readme] = [program for program in programs("README.md") if "import pika" not in program]
    environment = {"PARSEGATE_URL": site.url, "PARSEGATE_TOKEN": site.token}
    for program in [readme, *programs("docs/python.md")]:
        code = program.replace("http://127.0.0.1:8080", site.url)
        options = {"environment": {} if program is readme else environment, "executable": str(python)}
        with Program("-I", "-c", code, folder=site.folder, **options) as run:
            assert run.wait() == 0, run.output
        assert "Your household policy" in run.output or "verify_callback" in program
