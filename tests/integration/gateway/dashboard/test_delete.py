"""Deleting a document in the dashboard."""

from models.admin.audit_log import list_changes
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from tests.browser.day import NOON
from tests.support.money import create_job


def test_a_document_is_deleted_only_once_that_is_confirmed(site):
    job, user = create_job(NOON), site.log_in(TokenScope.SUBMIT, "app")
    path = f"jobs/{job.job_id}/delete"
    assert f'href="/dashboard/{path}"' in user.get(f"jobs/{job.job_id}").text
    assert f'action="/dashboard/{path}"' in user.get(path).text
    assert get_job(job.job_id).document.deleted_at is None

    answers = [user.send(path).headers["location"] for _ in range(2)]

    assert answers == ["/dashboard/jobs?done=deleted"] * 2
    assert (get_job(job.job_id).state, user.get(f"jobs/{job.job_id}").status_code) == ("cancelled", 410)
    assert [change.initiator for change in list_changes(9) if change.what == "document.deleted"] == ["app"]


def test_only_a_session_that_may_change_the_job_deletes_it(site):
    job = create_job(NOON, user_id="ada")
    path = f"jobs/{job.job_id}/delete"
    for session, status in (
        (site.log_in(TokenScope.READ), 403),
        (site.log_in(TokenScope.ADMIN, user_id="bob"), 403),
        (site.log_in(TokenScope.SUBMIT, user_id="bob"), 404),
        (site.log_in(TokenScope.SUBMIT, user_id="bob", is_private=True), 404),
        (site.log_in(TokenScope.SUBMIT, tenant="other"), 404),
    ):
        assert (session.get(path).status_code, session.send(path).status_code) == (status, status)
        assert path not in session.get(f"jobs/{job.job_id}").text
    assert site.log_in().send(path, form_key="of another session").status_code == 403
    assert get_job(job.job_id).document.deleted_at is None
