"""Files that ``parse`` must not upload, however they are named or moved."""

import hashlib
import shutil
from pathlib import Path
from uuid import uuid4

import pytest

from domain.errors import RequestRejected
from models.admin.tokens import TokenScope, create_token
from parsegate.cli.local_memory import server_choices
from parsegate.cli.parse.kept_local import local_only
from tests.support.samples.mixed_pdfs import mixed_pdf

TAG = ("--tag", "local-only")


def write(*paths):
    for path in map(Path, paths):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(mixed_pdf("p", uuid4().hex))


def uploads(site, *arguments):
    """Run a command, and return the names of the files that the provider received."""
    before = len(site.provider_jobs())
    outcome = site.run(*arguments)
    assert outcome.status == 0, outcome.output
    return sorted(job.name for job in site.provider_jobs()[before:])


@pytest.mark.parametrize(
    "command",
    [("parse", "-o", "out"), pytest.param(("compare", "-o", "report.html"), marks=pytest.mark.slow)],
    ids=lambda one: one[0],
)
@pytest.mark.parametrize("pattern", ["*", "*/*.pdf"])
def test_an_excluded_folder_is_not_uploaded_when_the_shell_names_it(history, site, command, pattern):
    write("in/private/a.pdf", "in/public/b.pdf")
    expanded = map(str, Path("in").glob(pattern))
    assert uploads(site, *command, *expanded, "--exclude", "private") == ["b.pdf"]


def test_a_server_is_not_sent_an_excluded_file_to_quote(history, site):
    write("in/private/a.pdf", "in/public/b.pdf")
    outcome = site.run("quote", "in/private/a.pdf", "in/public/b.pdf", "--exclude", "private")
    assert (outcome.status, "a.pdf" in outcome.output, "b.pdf" in outcome.output) == (0, False, True)
    with pytest.raises(RequestRejected):
        site.run("quote", "in/private/a.pdf", "--exclude", "private")


@pytest.mark.parametrize("move", [shutil.move, shutil.copytree], ids=["renamed", "copied"])
@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        (["in/hr", "in"], "in"),
        pytest.param(["in/hr"], "in", marks=pytest.mark.slow),
        pytest.param(["in/hr"], "", marks=pytest.mark.slow),
        pytest.param(["in/hr", "in"], "in/hr", marks=pytest.mark.slow),
    ],
)
def test_a_tagged_folder_stays_local_after_its_project_has_moved(history, site, move, earlier, later):
    write("old/in/hr/a.pdf", "old/in/public/a.pdf")
    assert uploads(site, "parse", f"old/{earlier[0]}", "-o", "old/out", *TAG) == []
    for folder in earlier[1:]:
        assert uploads(site, "parse", f"old/{folder}", "-o", "old/out") == ["a.pdf"]

    move("old", "new")
    write("new/in/hr/a.pdf", "new/in/hr/b.pdf")
    shutil.rmtree("new/in/public")
    assert uploads(site, "parse", f"new/{later}", "-o", "new/out", "--upload-local") == []


@pytest.mark.parametrize("move", [shutil.move, shutil.copytree], ids=["renamed", "copied"])
def test_a_tagged_file_stays_local_after_an_edit_and_a_move_of_its_project(history, site, move):
    write("old/in/hr/a.pdf")
    assert uploads(site, "parse", "old/in/hr/a.pdf", "-o", "old/out", *TAG) == []

    move("old", "new")
    write("new/in/hr/a.pdf", "new/in/hr/b.pdf")
    command = ("parse", "new/in/hr", "-o", "new/out", "--upload-local")
    bought = uploads(site, *command)
    assert bought == ([] if move is shutil.move else ["b.pdf"])  # If a.pdf is gone, b.pdf may be that file.
    assert bought + uploads(site, *command, "new/in/hr/a.pdf", "new/in/hr/b.pdf") == ["b.pdf"]


@pytest.mark.slow
def test_a_file_of_the_same_name_in_another_folder_is_not_local_only(history, site):
    write("old/in/hr/a.pdf", "old/in/public/a.pdf")
    site.run("parse", "old/in/hr", "-o", "old/out", *TAG)
    shutil.move("old", "new")
    assert uploads(site, "parse", "new/in", "-o", "new/out") == ["a.pdf"]


def test_every_file_is_looked_up_although_one_request_takes_only_some(history, site, monkeypatch):
    monkeypatch.setattr(server_choices, "MAX_LOOKUP_VALUES", 2)
    write(*(f"in/{number}.pdf" for number in range(5)))
    site.run("parse", "in", "-o", "out", *TAG)
    assert uploads(site, "parse", "in", "-o", "other") == []


@pytest.mark.parametrize("token_user", [None, "bob"])
def test_the_tag_of_a_run_leaves_the_documents_of_other_users_alone(history, site, monkeypatch, token_user):
    write("in/a.pdf")
    site.run("submit", "in/a.pdf", "--user-id", "alice")
    monkeypatch.setattr(
        site, "token", create_token(uuid4().hex, TokenScope.SUBMIT, now=site.world.now(), user_id=token_user)
    )
    site.run("submit", "in/a.pdf")
    site.finish_jobs()

    assert site.run("parse", "in", "-o", "out", *TAG).status == 0
    assert {(job["user_id"] == "alice", bool(job["tags"])) for job in site.jobs()} == {(True, False), (False, True)}


def tags(site):
    return [job["tags"] for job in site.jobs()]


def test_a_later_run_gives_the_edited_file_the_tag_although_the_server_has_forgotten_it(history, site):
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", *TAG)
    history.delete_at_server()
    write("in/a.pdf")
    assert uploads(site, "parse", "in", "-o", "out") == []
    assert tags(site) == [["local-only"]]


def test_the_tag_covers_the_version_that_a_file_had_before(history, site):
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", "--mode", "local")
    history.delete_at_server()
    shutil.copy("in/a.pdf", "draft.pdf")
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", *TAG)
    assert uploads(site, "parse", "draft.pdf", "-o", "out") == []


@pytest.mark.parametrize("flags", [(), ("--mode", "local")], ids=["live", "local"])
def test_the_tag_reaches_the_job_of_an_earlier_version_but_not_in_a_dry_run(history, site, flags):
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", "--mode", "local")
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", *TAG, *flags, "--dry-run")
    assert tags(site) == [[]]
    assert "protected in/a.pdf" in site.run("parse", "in", "-o", "out", *TAG, *flags).output
    assert tags(site) == [["local-only"]] * 2


def test_an_edited_file_stays_local_if_its_earlier_version_was_tagged_through_the_api(history, site):
    write("in/a.pdf", "in/b.pdf")
    site.run("parse", "in", "-o", "out", "--mode", "local")
    digest = hashlib.sha256(Path("in/a.pdf").read_bytes()).hexdigest()
    site.http.post("/v1/local-only", json={"sha256": [digest]}).raise_for_status()
    write("in/a.pdf", "in/b.pdf")
    assert uploads(site, "parse", "in", "-o", "out", "--upload-local") == ["b.pdf"]


def test_a_tag_from_the_server_reaches_the_earlier_job_of_an_output_folder(history, site):
    write("in/a.pdf")
    site.run("parse", "in", "-o", "out", "--mode", "local")
    file = ("a.pdf", Path("in/a.pdf").read_bytes())
    site.http.post("/v1/documents", files={"file": file}, data={"tags": "local-only"}).raise_for_status()
    site.finish_jobs()
    site.run("parse", "in", "-o", "out", "--dry-run")
    assert tags(site) == [["local-only"], []]
    assert uploads(site, "parse", "in", "-o", "out") == []
    assert tags(site) == [["local-only"]] * 2


def test_a_waiting_job_is_cancelled_if_the_token_may_not_tag_it(history, site, monkeypatch):
    write("first.pdf", "in/a.pdf")
    site.run("parse", "first.pdf", "-o", "first", "--tier", "agentic")
    history.delete_at_server()
    with site.budget(0):
        site.run("parse", "in", "-o", "out")
        write("in/b.pdf")
        monkeypatch.setattr(local_only, "tag_documents", lambda *_: [])
        outcome = site.run("parse", "in", "-o", "out", *TAG)
    [job] = (job for job in site.jobs() if not job["tags"])
    assert (outcome.status, job["state"]) == (1, "cancelled")
    assert f"parsegate jobs delete {job['job_id']}" in outcome.output


@pytest.mark.parametrize("command", ["parse -o out --dry-run", "quote", "quote --offline", "compare --dry-run"])
def test_every_command_first_warns_of_a_pattern_that_misses(history, site, command):
    write("in/A.PDF")
    outcome = site.run(*command.split(), "in/A.PDF", "--exclude", "*.log")
    assert outcome.status == 0
    assert "'*.log'" in outcome.output.splitlines()[0]
