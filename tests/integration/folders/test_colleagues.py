"""The commands with a user's token, on a server that the user's colleagues use too."""

import shutil
from pathlib import Path
from uuid import uuid4

import pytest

from models.admin.tokens import TokenScope, create_token
from tests.support.samples.mixed_pdfs import mixed_pdf

COMMANDS = [("parse", "bob", "-o", "bob-out"), ("submit", "bob/a.pdf")]


@pytest.fixture
def run(history, site, monkeypatch):
    """Run a command as a user, and return its outcome and the provider's new jobs. Both users have the same file."""
    Path("alice").mkdir()
    Path("alice/a.pdf").write_bytes(mixed_pdf("pp", uuid4().hex))
    shutil.copytree("alice", "bob")

    def run_as(user, *arguments):
        token = create_token(uuid4().hex, TokenScope.SUBMIT, now=site.world.now(), user_id=user)
        monkeypatch.setattr(site, "token", token)
        before = len(site.provider_jobs())
        outcome = site.run(*arguments)
        site.finish_jobs()
        assert outcome.status == 0, outcome.output
        return outcome, site.provider_jobs()[before:]

    return run_as


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command[0])
@pytest.mark.parametrize("choice", [("--tag", "local-only"), ("--mode", "local")], ids=["tag", "mode"])
def test_file_that_a_colleague_kept_local_is_not_uploaded(run, site, choice, command):
    run("alice", "parse", "alice", "-o", "alice-out", *choice)
    alices_id = site.jobs()[0]["job_id"]
    for _ in range(2):
        outcome, uploads = run("bob", *command)
        assert uploads == []
        assert alices_id not in outcome.output


def test_colleagues_tag_holds_until_the_colleague_deletes_the_document(run, site):
    run("alice", "submit", "alice/a.pdf", "--tag", "local-only")
    assert run("bob", "parse", "bob", "-o", "first", "--upload-local")[1] == []
    site.delete([job for job in site.jobs() if job["user_id"] == "bob"])
    assert run("bob", "parse", "bob", "-o", "second", "--upload-local")[1] == []
    site.delete(site.jobs())
    assert len(run("bob", "parse", "bob", "-o", "third", "--upload-local")[1]) == 1


@pytest.mark.parametrize("command", [*COMMANDS, ("parse", "alice", "-o", "alice-out")], ids=["parse", "submit", "same"])
def test_file_that_a_colleague_bought_is_not_bought_again(run, command):
    assert len(run("alice", "parse", "alice", "-o", "alice-out")[1]) == 1
    for _ in range(2):
        outcome, uploads = run("bob", *command)
        assert (uploads, outcome.cost) == ([], 0)
    if command[0] == "parse":
        assert Path(command[-1], "a.md").read_text() == Path("alice-out/a.md").read_text()
