"""``--upload-local`` and ``--mode real`` end a choice everywhere, even if routing leaves nothing to buy."""

import shutil
from pathlib import Path

import pytest

from models.admin.tokens import TokenScope, create_token
from tests.integration.local_mode.installation import before_submission, stopping, write

LOCAL = "--mode=local"
GO_LIVE = ("--upload-local", "--routing=auto")


@pytest.fixture(params=["own installation", "another server"])
def trial(site, use_home, request):
    """``in/a.pdf`` was tried in the output folders ``out`` and ``other``."""
    if request.param == "own installation":
        request.getfixturevalue("own_site")
    write("in/a.pdf")
    for folder in ("out", "other"):
        site.command("parse", "in", "-o", folder, LOCAL)
    return site


def is_kept(site, content):
    return site.http.post("/v1/local-only/search", json={"sha256": [content]}).json()["kept_local"] == [content]


@pytest.mark.parametrize("flag", ["--upload-local", "--mode=real"])
@pytest.mark.parametrize("output", ["out", "other", "new"])
@pytest.mark.parametrize("is_edited", [False, True])
def test_an_ended_choice_comes_back_from_no_output_folder(trial, flag, output, is_edited):
    trial.parse(flag, "--routing=auto")
    trial.assert_nothing_was_sent()
    if is_edited:
        write("in/a.pdf")

    [line] = trial.command("parse", "in", "-o", output, "--json").lines

    assert (line["provenance"], line["is_kept_local"]) == ("real", False)


@pytest.mark.parametrize("output", ["out", "other"])
def test_an_end_with_a_fresh_home_and_another_mount_path_holds_for_the_first_home(trial, use_home, output):
    use_home("fresh")
    Path("in").rename("mounted")
    trial.command("parse", "mounted", "-o", "out", *GO_LIVE)
    Path("mounted").rename("in")
    use_home("state")

    edited = write("in/a.pdf")
    trial.command("parse", "in", "-o", output)

    trial.assert_bought(edited)


def test_a_file_that_was_edited_before_the_end_is_bought_in_another_output_folder(trial):
    write("in/a.pdf")
    trial.parse(*GO_LIVE)

    edited = write("in/a.pdf")
    trial.command("parse", "in", "-o", "other")

    trial.assert_bought(edited)


def test_deleting_a_file_after_the_end_keeps_no_new_file_local(trial):
    trial.parse(*GO_LIVE)
    Path("in/a.pdf").unlink()
    new = write("in/b.pdf")

    for folder in ("other", "out"):
        assert "local" not in trial.command("parse", "in", "-o", folder).output

    trial.assert_bought(new)


def test_submit_ends_a_choice_too(trial):
    trial.submit("in/a.pdf", *GO_LIVE)
    trial.finish_jobs()

    edited = write("in/a.pdf")
    trial.parse()

    trial.assert_bought(edited)


def test_a_choice_after_the_end_holds_again(trial):
    trial.parse(*GO_LIVE)
    trial.parse(LOCAL)

    trial.command("parse", "in", "-o", "other")
    write("in/a.pdf")
    trial.parse()

    trial.assert_nothing_was_sent()


@pytest.mark.parametrize("run", ["dry", "interrupted", "refused", "for another file"])
def test_nothing_ends_in_a_run_that_is(trial, run):
    if run == "dry":
        trial.parse(*GO_LIVE, "--dry-run")
    elif run == "interrupted":
        with stopping():
            trial.parse(*GO_LIVE, status=130)
    elif run == "refused":
        trial.parse(*GO_LIVE, "--options", '{"no_such_option": 1}', status=1)
    else:
        write("b.pdf")
        trial.command("parse", "b.pdf", "-o", "out", *GO_LIVE)

    write("in/a.pdf")
    trial.parse()

    trial.assert_nothing_was_sent()


def test_a_choice_that_is_made_during_the_run_lasts(site):
    content = write("in/a.pdf")
    site.parse(LOCAL)

    with before_submission(1, lambda: site.http.post("/v1/local-choices", json={"sha256": [content]})):
        site.parse(*GO_LIVE)

    assert is_kept(site, content)


def test_an_earlier_version_stays_local(own_site):
    write("in/a.pdf")
    own_site.parse(LOCAL)
    shutil.copy("in/a.pdf", "unredacted.pdf")
    redacted = write("in/a.pdf")

    own_site.parse("--upload-local")
    own_site.command("parse", "unredacted.pdf")

    own_site.assert_bought(redacted)


def test_another_tenant_ends_neither_a_tenants_choice_nor_the_owners(own_site):
    write("a.pdf")
    first, second = (own_site.gateway.token(TokenScope.SUBMIT, tenant) for tenant in ("first", "second"))
    own_site.submit("a.pdf", LOCAL)
    own_site.submit("a.pdf", LOCAL, PARSEGATE_TOKEN=first)

    own_site.submit("a.pdf", *GO_LIVE, PARSEGATE_TOKEN=second)
    own_site.submit("a.pdf", PARSEGATE_TOKEN=first)
    write("a.pdf")
    own_site.submit("a.pdf")

    own_site.assert_nothing_was_sent()


@pytest.mark.parametrize(("chooser_is_private", "ender_is_private"), [(False, False), (True, False), (False, True)])
def test_an_end_covers_a_colleague_unless_a_token_is_private(site, request, chooser_is_private, ender_is_private):
    def post(path, user, is_private):
        name = f"{user}-{request.node.callspec.id}"
        token = create_token(name, TokenScope.SUBMIT, now=site.world.now(), user_id=user, is_private=is_private)
        response = site.http.post(path, json=body, headers={"Authorization": f"Bearer {token}"})
        return response.raise_for_status().json(), token

    body = {"sha256": [write("a.pdf")]}
    _, token = post("/v1/local-choices", "ann", chooser_is_private)
    post("/v1/local-choices/end", "ben", ender_is_private)

    found = site.http.post("/v1/local-only/search", json=body, headers={"Authorization": f"Bearer {token}"}).json()
    assert bool(found["kept_local"]) == (chooser_is_private or ender_is_private)


def test_the_choice_for_a_url_ends(site):
    content = write("a.pdf")
    with site.serving("a.pdf") as url:
        site.command("parse", url, "-o", "out", LOCAL)
        site.command("parse", url, "-o", "other", *GO_LIVE)
        site.assert_nothing_was_sent()

        site.command("parse", url, "-o", "out")

    site.assert_bought(content)


def test_the_former_path_of_a_renamed_file_is_not_chosen_after_the_end(own_site):
    write("in/a.pdf")
    own_site.command("parse", "in", "-o", "trial", LOCAL)
    Path("in/a.pdf").rename("in/a-2026.pdf")
    own_site.parse(*GO_LIVE)

    new = write("in/a.pdf")
    own_site.command("parse", "in/a.pdf")

    own_site.assert_bought(new)


@pytest.mark.parametrize("time", [0, "0", "2027-01-01T00:00:00", "0001-01-01T00:00:00+01:00"])
def test_an_end_with_an_invalid_time_is_refused(site, time):
    body = {"sha256": [write("a.pdf")], "chosen_before": time}
    assert site.http.post("/v1/local-choices/end", json=body).status_code == 422
