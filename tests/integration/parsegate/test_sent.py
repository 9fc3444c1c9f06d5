"""``parsegate sent`` and ``GET /v1/sent``, and what the other commands say about uploads."""

import csv
import io
import json
from datetime import timedelta
from hashlib import sha256
from uuid import UUID, uuid4

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.job.states import JobState
from domain.reach import EVERYTHING
from gateway.v1.documents import sent
from gateway.v1.documents.erasure import PENDING_AT_PROVIDER, PENDING_CLEANUP
from models.admin.tokens import TokenScope, create_token
from models.db.database import database
from models.jobs.records import get_job
from models.jobs.sent_files import find_uploads
from models.migrations import migrate, newest, steps
from models.tables import Job, SentFile
from parsegate.cli import cli
from tests.support.dashboard import dashboard_page, shown
from tests.support.dashboard_visitor import Visitor
from tests.support.database import KINDS
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import site_of


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param) as built:
        built.http.headers["Authorization"] = f"Bearer {built.gateway.token(TokenScope.ADMIN)}"
        yield built


def run(site, *arguments, token=None):
    token = token or site.http.headers["Authorization"].removeprefix("Bearer ")
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": token, "COLUMNS": None}
    with capture_logs():
        result = CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


def listed(site, *flags, token=None):
    return json.loads(run(site, "sent", "--json", *flags, token=token))["items"]


def submit(site, name, content=None, **fields):
    """Submit a PDF, and return its job and hash."""
    content = content or make_pdf(site.folder / "upload.pdf", [f"The text of {uuid4()}."]).read_bytes()
    response = site.http.post("/v1/documents", files={"file": (name, content)}, data=fields)
    assert response.is_success, response.text
    return get_job(UUID(response.json()["job_id"])), sha256(content).hexdigest()


def parse(site, name, content=None, **fields):
    job, digest = submit(site, name, content, **fields)
    return site.world.run_until(job), digest


def upgrade_again():
    """Lose the record of uploads, as in an earlier release, and migrate."""
    database.execute_sql("DROP TABLE sent_file")
    migrate([(newest() + 1, name, sql) for _, name, sql in steps() if name == "sent_files"])


def test_only_uploaded_files_are_listed(site):
    content = make_pdf(site.folder / "a.pdf", ["Paid for."]).read_bytes()
    job, digest = parse(site, "paid.pdf", content, user_id="ann", tenant="acme")
    parse(site, "copy.pdf", content, tenant="acme")
    parse(site, "local.pdf", mode="local")

    [row] = listed(site)

    assert row.pop("sent_at") == row.pop("last_sent_at")
    assert row == {
        "tenant": "acme",
        "user_id": "ann",
        "user_name": None,
        "token": job.token,
        "filename": "paid.pdf",
        "sha256": digest,
        "job_id": str(job.job_id),
        "confirmed": True,
        "provider_copy": "not_deleted",
        "simulated": False,
    }
    assert digest in run(site, "sent")


def test_a_row_outlives_its_document_without_the_name(site):
    job, digest = parse(site, "secret.pdf")

    assert PENDING_AT_PROVIDER in run(site, "jobs", "delete", "--yes", str(job.job_id))
    assert [row["provider_copy"] for row in listed(site)] == ["deleting"]
    site.world.drain()

    [row] = listed(site)
    assert (row["filename"], row["sha256"], row["provider_copy"]) == (None, digest, "deleted")
    assert "secret" not in run(site, "sent") + run(site, "sent", "--csv")


def test_deleting_a_file_that_never_left_waits_for_no_provider(site):
    job, _ = parse(site, "local.pdf", mode="local")

    assert site.http.delete(f"/v1/documents/{job.job_id}").json()["waits_for"] == PENDING_CLEANUP
    assert "provider" not in run(site, "jobs", "erasure", str(job.job_id))
    site.world.drain()
    assert site.http.get(f"/v1/documents/{job.job_id}/erasure").json()["waits_for"] is None


def test_the_dashboard_tells_sent_documents_from_others(site):
    paid, _ = parse(site, "paid.pdf")
    local, _ = parse(site, "local.pdf", mode="local")

    assert shown(dashboard_page(site.gateway, "jobs?sent=yes")) == [str(paid.job_id)]
    assert shown(dashboard_page(site.gateway, "jobs?sent=no")) == [str(local.job_id)]
    assert "The copy at LlamaParse" in dashboard_page(site.gateway, f"jobs/{paid.job_id}/delete")
    assert "The copy at LlamaParse" not in dashboard_page(site.gateway, f"jobs/{local.job_id}/delete")


def test_a_repeated_upload_keeps_one_row_and_is_found_in_both_periods(site):
    site.world.faults(upload_500=1)
    job, digest = submit(site, "a.pdf")
    site.world.drain()
    [first] = listed(site)
    assert (first["sha256"], first["confirmed"]) == (digest, False)
    assert "?" in run(site, "sent")

    site.world.faults(upload_500=0)
    site.world.ahead += timedelta(hours=2)
    assert site.world.run_until(job).state == JobState.COMPLETED

    [row] = listed(site, "--since", "1h")
    assert row["sent_at"] == first["sent_at"] < row["last_sent_at"]
    assert row["confirmed"]
    assert listed(site, "--until", "1h") == [row]
    assert listed(site, "--until", "3h") == []
    site.world.ahead += timedelta(hours=2)
    assert listed(site, "--since", "1h") == []


@pytest.mark.parametrize("is_changed", [True, False], ids=["changed", "unchanged"])
def test_the_retry_of_a_source_leaves_the_first_hash(site, is_changed):
    path = make_pdf(site.folder / "source.pdf", ["First."])
    first_hash = sha256(path.read_bytes()).hexdigest()
    site.world.faults(job_fails=1)
    first = site.world.run_until(site.world.submit_file(path))
    site.world.faults(job_fails=0)
    Job.update(reason="PDF_IS_BROKEN").where(Job.job_id == first.job_id).execute()
    if is_changed:
        make_pdf(path, ["Second."])
    second_hash = sha256(path.read_bytes()).hexdigest()
    retry_id = site.http.post(f"/v1/documents/{first.job_id}/retry").json()["job_id"]
    site.world.run_until(get_job(UUID(retry_id)))

    def hashes():
        return {row["job_id"]: row["sha256"] for row in listed(site)}

    assert hashes() == {str(first.job_id): first_hash, retry_id: second_hash}
    upgrade_again()
    assert hashes() == {str(first.job_id): None if is_changed else first_hash, retry_id: second_hash}


def test_stored_jobs_of_earlier_releases_are_listed(site):
    site.world.faults(job_fails=1)
    _, replaced_hash = parse(site, "wrong.pdf", document_id="report")
    site.world.faults(job_fails=0)
    _, corrected_hash = parse(site, "right.pdf", document_id="report")
    deleted, deleted_hash = parse(site, "deleted.pdf")
    site.http.delete(f"/v1/documents/{deleted.job_id}")
    trial, _ = parse(site, "trial.pdf")
    Job.update(simulated=True).where(Job.job_id == trial.job_id).execute()
    parse(site, "local.pdf", mode="local")
    expected = {replaced_hash: "wrong.pdf", corrected_hash: "right.pdf", deleted_hash: None}

    assert {row["sha256"]: row["filename"] for row in listed(site)} == expected
    upgrade_again()
    assert {row["sha256"]: row["filename"] for row in listed(site)} == expected


def test_a_token_sees_only_its_reach_on_every_page(site, monkeypatch):
    monkeypatch.setattr(sent, "LIMIT", sent.IntParameter("limit", "", default=1, maximum=1))
    for tenant, user in (("acme", "ann"), ("acme", "bob"), ("globex", "ann")):
        parse(site, f"{tenant}-{user}.pdf", tenant=tenant, user_id=user)
    now = site.world.now()
    acme = create_token("acme", TokenScope.READ, tenant="acme", now=now)
    ann = create_token("ann", TokenScope.READ, tenant="acme", now=now, user_id="ann")

    def names(*flags, token=None):
        return [row["filename"] for row in listed(site, *flags, token=token)]

    assert names() == ["globex-ann.pdf", "acme-bob.pdf", "acme-ann.pdf"]
    assert names("--tenant", "acme") == names(token=acme) == ["acme-bob.pdf", "acme-ann.pdf"]
    assert names(token=ann) == ["acme-ann.pdf"]
    assert site.http.get("/v1/sent?tenant=globex", headers={"Authorization": f"Bearer {acme}"}).status_code == 403

    def has_tenant_column(*flags, token=None):
        return "tenant" in run(site, "jobs", "list", *flags, token=token)

    assert has_tenant_column()
    assert has_tenant_column("--limit", "1")
    assert not has_tenant_column("--tenant", "acme")
    assert not has_tenant_column(token=acme)


def test_names_stay_text_in_a_spreadsheet(site):
    _, digest = parse(site, "=1+1;@SUM(2).pdf", user_id="-2+3")

    [row] = csv.DictReader(io.StringIO(run(site, "sent", "--csv")))

    assert (row["filename"], row["user_id"], row["sha256"]) == ("'=1+1;'@SUM(2).pdf", "'-2+3", digest)
    assert list(row) == list(listed(site)[0])


@pytest.mark.parametrize("query", ["since=soon", "since=1d&until=2d", "cursor=x", "limit=0", "user=ann"])
def test_bad_parameters_are_refused(site, query):
    assert site.http.get(f"/v1/sent?{query}").status_code == 400


def sent_and_unsent(site, token=None):
    """The jobs that the dashboard's filter lists under Yes and under No."""
    visitor = Visitor(site.gateway)
    with visitor.http:
        visitor.log_in(token or site.gateway.token(TokenScope.ADMIN))
        pages = [visitor.http.get("/dashboard/jobs", params={"sent": value}).text for value in ("yes", "no")]
    return [{UUID(job_id) for job_id in shown(page)} for page in pages]


def test_a_repeat_counts_as_sent_also_after_the_first_job_is_deleted(site):
    content = make_pdf(site.folder / "a.pdf", ["Paid for."]).read_bytes()
    first, repeat, deleted_repeat = (parse(site, name, content)[0] for name in ("secret.pdf", "b.pdf", "c.pdf"))
    local, _ = parse(site, "local.pdf", mode="local")
    for job in (first, deleted_repeat):
        site.http.delete(f"/v1/documents/{job.job_id}").raise_for_status()
    site.world.drain()

    assert sent_and_unsent(site) == [{first.job_id, repeat.job_id}, {local.job_id}]
    assert "secret" not in dashboard_page(site.gateway, "jobs?sent=yes")
    [upload] = find_uploads([repeat.job_id, local.job_id], EVERYTHING).values()
    assert (upload.job_id, upload.confirmed, upload.provider_copy) == (first.job_id, True, "deleted")
    assert "has not been uploaded" not in dashboard_page(site.gateway, f"jobs/{repeat.job_id}/delete")
    assert "has not been uploaded" in dashboard_page(site.gateway, f"jobs/{local.job_id}/delete")


def test_an_upload_out_of_reach_does_not_count_on_the_dashboard(site):
    content = make_pdf(site.folder / "a.pdf", ["Paid for."]).read_bytes()
    anns, _ = parse(site, "a.pdf", content, tenant="acme", user_id="ann")
    bobs, _ = parse(site, "b.pdf", content, tenant="acme", user_id="bob")
    foreign, _ = parse(site, "c.pdf", content, tenant="globex", mode="local")

    def seen_by(**reach):
        return sent_and_unsent(site, create_token(str(uuid4()), TokenScope.READ, now=site.world.now(), **reach))

    assert sent_and_unsent(site) == [{anns.job_id, bobs.job_id, foreign.job_id}, set()]
    assert seen_by(tenant="acme") == [{anns.job_id, bobs.job_id}, set()]
    assert seen_by(tenant="acme", user_id="bob", is_private=True) == [set(), {bobs.job_id}]
    assert seen_by(tenant="globex") == [set(), {foreign.job_id}]


def test_an_upload_whose_hash_was_lost_counts_for_its_document(site):
    job, _ = parse(site, "a.pdf")
    later, _ = parse(site, "b.pdf", mode="local")
    Job.update(document=job.document_id, redoes=job.job_id).where(Job.job_id == later.job_id).execute()
    SentFile.update(sha256=None).execute()
    assert sent_and_unsent(site) == [{job.job_id, later.job_id}, set()]
