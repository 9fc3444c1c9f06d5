"""``parsegate jobs``, and the flags and spellings that the commands share."""

import json
import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from uuid import UUID

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.reach import Reach
from domain.wire.dead_letters import MALFORMED_SUBMISSION
from models import lifecycle
from models.admin.tokens import TokenScope
from models.db.database import database
from models.jobs.listing import JobFilter, list_jobs
from models.tables import Job
from parsegate.cli import cli
from tests.support.provider.simulator_control import make_pdf
from tests.support.serving_site import site_of
from tests.support.versions import VersionedUploads

FIRST, SECOND = "abcd1111-0000-4000-8000-000000000000", "abcd2222-0000-4000-8000-000000000000"


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as built:
        yield built


def run(site, *arguments, status=0, **environment):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.sdk.api_key, **environment}
    with capture_logs():
        result = CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result


def run_cli(*arguments):
    return CliRunner().invoke(cli, arguments, catch_exceptions=False)


def submit(site, *flags, name="letter.pdf", job_id=None, **environment):
    path = make_pdf(site.folder / name, [f"One of {name}.", "Two.", "Three."])
    with pytest.MonkeyPatch.context() as patch:
        if job_id:
            patch.setattr(lifecycle, "uuid4", lambda: UUID(job_id))
        return json.loads(run(site, "submit", str(path), "--json", *flags, **environment).stdout)[0]["job_id"]


def test_shared_flags_reach_the_job_and_the_quote(site):
    options = site.folder / "options.json"
    options.write_text('{"disable_cache": true, "page_ranges": {"target_pages": "1"}}', encoding="utf-16")
    flags = ("--tier", "Agentic Plus", "--pages", "2-3", "--options", str(options), "--tag", "a", "--tag", "b")
    ids = ("--document-id", "12345", "--user-id", "auth0|abc", "--metadata", "link=a=b")
    job_id = submit(site, *flags, *ids)
    job = json.loads(run(site, "jobs", "show", job_id[:8], "--json").stdout)
    shown = [job[name] for name in ("tier", "tags", "document_id", "user_id", "metadata")]
    assert shown == ["agentic_plus", ["a", "b"], "12345", "auth0|abc", {"link": "a=b"}]
    assert Job.get().options == {"disable_cache": True, "page_ranges": {"target_pages": "2-3"}}
    path = str(site.folder / "letter.pdf")
    assert json.loads(run(site, "quote", path, *flags, *ids, "--json").stdout)["credits"] == 50
    for bad in (["--options", "{"], ["--options", "none.json"], ["--metadata", "a"], [path, "--document-id", "1"]):
        run(site, "submit", path, *bad, status=2)
    assert Job.select().count() == 1


@pytest.mark.parametrize("pattern", ["*.tmp", "b.pdf"], ids=["finds nothing", "finds a file"])
def test_a_server_quote_as_json_has_no_note_about_a_pattern_beside_it(site, pattern):
    paths = [str(make_pdf(site.folder / name, [name])) for name in ("a.pdf", "b.pdf")]
    assert "--exclude" in run(site, "quote", *paths, "--exclude", pattern).stderr
    assert json.loads(run(site, "quote", *paths, "--exclude", pattern, "--json").output)["credits"] > 0


def test_ambiguous_id_lists_the_candidates_and_changes_nothing(site):
    submit(site, job_id=FIRST)
    submit(site, job_id=SECOND)
    refused = run(site, "jobs", "cancel", "abcd1", "abcd", status=1)
    assert (FIRST in refused.stderr, SECOND in refused.stderr) == (True, True)
    assert {job.state for job in Job.select()} == {"received"}
    run(site, "jobs", "show", "abc", status=2)
    run(site, "jobs", "show", "abce", status=1)
    assert run(site, "jobs", "cancel", "ABCD2222-00").stdout == f"{SECOND}  cancelled\n"

    run(site, "jobs", "delete", "--yes", FIRST[:8])
    assert FIRST in run(site, "jobs", "erasure", "abcd1").stdout
    run(site, "jobs", "delete", "--yes", "abcd", status=1)


def living_ids():
    return sorted(str(job.document.given_id) for job in Job.select().where(Job.erased_at.is_null()))


def test_delete_takes_document_ids_and_a_mistyped_one_changes_nothing(site):
    own_uuid = "11111111-2222-4333-8444-555555555555"
    job_id = submit(site, "--document-id", "by-job")
    for document_id in ("report/v1", "beef", own_uuid):
        submit(site, "--document-id", document_id)
    run(site, "jobs", "delete", "--yes", job_id, "report/v1", "report/v2", status=1)
    assert len(living_ids()) == 4
    for _ in range(2):
        output = run(site, "jobs", "delete", "--yes", "--json", job_id, "report/v1", "beef", own_uuid).stdout
        assert {erasure["document_id"] for erasure in json.loads(output)} == {"by-job", "report/v1", "beef", own_uuid}
    submit(site, "--document-id", "report/v2")
    assert living_ids() == ["report/v2"]


def test_delete_takes_another_tenants_document_id_only_with_the_tenant(site):
    submit(site, "--document-id", "a", PARSEGATE_TOKEN=site.gateway.token(TokenScope.SUBMIT, "acme"))
    admin = {"PARSEGATE_TOKEN": site.gateway.token(TokenScope.ADMIN)}
    assert "--tenant" in run(site, "jobs", "delete", "--yes", "a", status=1, **admin).stderr
    run(site, "jobs", "delete", "--yes", "a", "--tenant", "acme", **admin)
    assert living_ids() == []


def test_delete_refuses_an_id_that_may_be_a_jobs_or_a_documents(site):
    numeric = "12345678-0000-4000-8000-000000000000"
    submit(site, "--document-id", "first", job_id=FIRST)
    submit(site, "--document-id", "abcd")
    submit(site, "--document-id", "1233", job_id=numeric)
    assert FIRST in run(site, "jobs", "delete", "--yes", "abcd", status=1).stderr
    assert numeric in run(site, "jobs", "delete", "--yes", "1234", status=1).stderr, "it may still be queued"
    assert living_ids() == ["1233", "abcd", "first"]
    run(site, "jobs", "delete", "--yes", "abcd", "--tenant", "default")
    run(site, "jobs", "delete", "--yes", numeric)
    assert living_ids() == ["first"]


def test_delete_of_a_short_id_whose_document_is_still_queued_spares_the_job_that_starts_with_it(site):
    job_id = "a1234567-0000-4000-8000-000000000000"
    submit(site, "--document-id", "other", job_id=job_id)
    assert job_id in run(site, "jobs", "delete", "--yes", "a123", status=1).stderr
    assert living_ids() == ["other"]


def test_delete_takes_the_eight_digits_that_a_list_shows_unless_documents_have_such_numbers(site):
    submit(site, "--document-id", "17", job_id="12345678-0000-4000-8000-000000000000")
    submit(site, "--document-id", "87654320", job_id="87654321-0000-4000-8000-000000000000")
    run(site, "jobs", "delete", "--yes", "1234", status=1)
    run(site, "jobs", "delete", "--yes", "87654321", status=1)
    run(site, "jobs", "delete", "--yes", "12345678")
    assert living_ids() == ["87654320"]


def test_delete_treats_the_name_of_a_versioned_file_like_a_documents_id(site):
    submit(site, "--document-id", "other", job_id=FIRST)
    uploads = VersionedUploads(site.world)
    for name in ("report", FIRST[:8]):
        uploads.parse(1, "a", name)

    run(site, "jobs", "delete", "--yes", "report", "typo", status=1)
    assert FIRST in run(site, "jobs", "delete", "--yes", FIRST[:8], status=1).stderr
    assert len(living_ids()) == 3

    run(site, "jobs", "delete", "--yes", "report", FIRST[:8], "--tenant", "default")
    assert living_ids() == ["other"]


@pytest.mark.parametrize(("document_id", "status"), [("87654320@3", 1), ("87654320@example.org", 0)])
def test_a_numbered_files_version_counts_as_a_numbered_document(site, document_id, status):
    submit(site, "--document-id", document_id, job_id="87654321-0000-4000-8000-000000000000")
    run(site, "jobs", "delete", "--yes", "87654321", status=status)
    assert living_ids() == [document_id] * status


def test_delete_of_a_blocked_id_succeeds(site):
    site.http.post("/v1/deletions", json={"document_id": "late", "block_unseen": True}).raise_for_status()
    assert "blocked" in run(site, "jobs", "delete", "--yes", "late").stdout


def test_search_ignores_case_beyond_ascii_and_finds_a_name_of_hex_digits(site):
    searches = {"müller": "MÜLLER.pdf", "ab" * 16: f"{'AB' * 16}.pdf"}
    job_ids = {text: submit(site, name=name) for text, name in searches.items()}
    for text, job_id in job_ids.items():
        output = run(site, "jobs", "list", "-q", text, "--json").stdout
        assert [one for one in job_ids.values() if one in output] == [job_id]


def test_abbreviated_id_ignores_other_tenants(site):
    other = {"PARSEGATE_TOKEN": site.gateway.token(TokenScope.SUBMIT, "other")}
    submit(site, job_id=FIRST)
    submit(site, job_id=SECOND, **other)
    assert FIRST in run(site, "jobs", "show", "abcd").stdout
    run(site, "jobs", "delete", "--yes", SECOND[:8], **other)
    assert FIRST in run(site, "jobs", "show", "abcd").stdout
    assert SECOND not in run(site, "jobs", "erasure", "abcd2", status=1).output


def test_abbreviated_id_is_found_through_the_primary_key(site):
    submit(site, job_id=FIRST)
    submit(site, job_id=SECOND)
    queries = []
    database.obj.query_hooks.append(lambda event: queries.append((event.sql, event.params)))
    assert len(list_jobs(JobFilter(Reach("default"), id_prefix="abcd"), 11)) == 2
    database.obj.query_hooks.clear()
    selects = [(sql, params) for sql, params in queries if sql.startswith("SELECT")]
    steps = [row[3] for sql, params in selects for row in database.execute_sql(f"EXPLAIN QUERY PLAN {sql}", params)]
    assert [step for step in steps if "job_id" not in step and "document_id" not in step and "B-TREE" not in step] == []
    assert any("job_id>? AND job_id<?" in step for step in steps)


def test_wait_times_out_and_then_reports_the_outcome(site):
    job_id, cancelled = submit(site), submit(site, name="other.pdf")
    assert job_id in run(site, "jobs", "wait", job_id[:8], "--timeout", "0.2", status=1).stderr
    run(site, "jobs", "cancel", cancelled)
    site.wait(job_id)
    assert json.loads(run(site, "jobs", "wait", job_id[:8], "--json").stdout)[0]["state"] == "completed"
    run(site, "jobs", "wait", job_id, cancelled, status=1)
    assert "One of letter" in run(site, "result", job_id[:8], "--format", "Text").stdout
    report = json.loads(run(site, "usage", "--by", "Month", "--since", "7d", "--json").stdout)
    assert [(len(row["key"]), row["credits"]) for row in report["rows"]] == [(len("2026-11"), 9)]


def test_retry_by_state_skips_retried_jobs_and_continues_after_a_refusal(site):
    refused, priced, retried = (submit(site, name=f"{number}.pdf") for number in range(3))
    run(site, "jobs", "cancel", refused, priced, retried)
    Job.update(reason=MALFORMED_SUBMISSION).where(Job.job_id == refused).execute()
    run(site, "jobs", "cancel", json.loads(run(site, "jobs", "retry", retried[:8], "--json").stdout)[0]["job_id"])
    last = Job.get(Job.redoes == retried).job_id

    planned = run(site, "jobs", "retry", "--state", "Canceled", "--dry-run")
    assert (planned.stdout.split(), Job.select().count()) == ([priced, str(last)], 4)
    assert all(text in planned.stderr for text in (refused, "1.pdf", "2.pdf", "18 credits"))
    first = run(site, "jobs", "retry", "--state", "cancelled", "--json", status=1)
    assert ([job["redoes"] for job in json.loads(first.stdout)], refused in first.stderr) == ([priced, str(last)], True)
    assert run(site, "jobs", "retry", "--state", "cancelled", status=1).stdout == ""
    assert Job.select().count() == 6


@pytest.mark.parametrize("columns", [80, 120])
def test_list_shows_why_a_job_failed_and_an_id_that_can_be_pasted(site, columns):
    path = site.folder / "annual\u00a0report.pdf"
    path.write_bytes(b"%PDF-1.4 broken")
    job = site.wait(json.loads(run(site, "submit", str(path), "--json").stdout)[0]["job_id"])
    listed = run(site, "jobs", "list", "--state", "Failed", "--since", "1d", COLUMNS=str(columns)).stdout
    [row] = [line for line in listed.splitlines() if path.name in line]
    assert (job.reason in row, job.message in listed, len(row) <= columns) == (True, True, True)
    assert str(job.job_id) in run(site, "jobs", "show", row.split()[0]).stdout


def test_bash_completes_commands_and_values(tmp_path):
    script = """
        eval "$(parsegate completion bash)"
        try() {
            COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); COMPREPLY=()
            _parsegate_completion parsegate; echo "${COMPREPLY[*]}"
        }
        try parsegate jo
        try parsegate jobs retry --state f
    """
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    done = subprocess.run(
        ["bash", "--norc", "-c", script],
        env={**os.environ, "PATH": path},
        cwd=tmp_path,
        capture_output=True,
        check=True,
    )
    assert done.stdout.splitlines() == [b"jobs", b"failed"]


@pytest.mark.parametrize("shell", ["zsh", "fish"])
def test_completion_script_asks_for_its_own_shell(shell):
    assert f"_PARSEGATE_COMPLETE={shell}_complete" in run_cli("completion", shell).stdout


def test_usage_reports_what_reuse_saved(site):
    site.wait(submit(site, "--tier", "agentic"))
    site.world.ahead += timedelta(days=3)
    [again] = json.loads(run(site, "submit", str(site.folder / "letter.pdf"), "--tier", " AGENTIC", "--json").stdout)
    assert site.wait(again["job_id"]).provenance == "cached"
    report = json.loads(run(site, "usage", "--json").stdout)
    assert (report["credits"], report["saved_credits"]) == (30, 30)
    assert "credits saved" in run(site, "usage").stdout


@pytest.mark.parametrize("name", ['He said "yes".pdf', "100%22.pdf"])
def test_submit_and_quote_keep_a_name_with_a_quote_or_its_escape(site, name):
    submit(site, name=name)
    quote = json.loads(run(site, "quote", str(site.folder / name), "--json").stdout)
    assert (Job.get().document.filename, quote["files"][0]["filename"]) == (name, name)


def test_a_dry_run_fails_if_a_named_job_cannot_be_retried(site):
    cancelled, running = submit(site), submit(site, name="other.pdf")
    run(site, "jobs", "cancel", cancelled)
    assert run(site, "jobs", "retry", cancelled, "--dry-run").stdout.split() == [cancelled]
    assert run(site, "jobs", "retry", cancelled, running, "--dry-run", status=1).stdout.split() == [cancelled]
