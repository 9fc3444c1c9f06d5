"""Sequences of runs of ``parse`` that are worth naming. `History` checks the invariants after each step."""

import itertools
from dataclasses import replace
from pathlib import Path

import pytest

from tests.integration.folders.history import History, Request
from tests.integration.folders.outputs import read_outputs

PLAIN = Request()
TAGGED = Request(has_tag=True)
WITH_JSON = Request(formats=("markdown", "json"))


def stamp(path):
    return read_outputs("out")[Path(path)].stamp


def test_a_copy_of_an_edited_local_only_file_stays_local_although_its_name_comes_first(history):
    history.write("in/contract.pdf")
    history.parse(TAGGED)
    history.write("in/contract.pdf")
    history.copy("in/contract.pdf", "in/contract - Copy.pdf")
    assert history.parse(PLAIN).status == 0
    assert stamp("out/contract - Copy.md") is None


def test_the_tag_reaches_every_earlier_job_of_a_file(history):
    history.write("in/a.pdf")
    history.set_key(False)
    history.parse(Request(setting="auto", tier="agentic", options="rule"))
    history.parse(Request(setting="auto", routing="provider", tier="agentic"))
    history.parse(Request(setting="auto"))
    assert history.parse(replace(TAGGED, setting="auto")).status == 0
    history.set_key(True)
    history.redo()
    assert [job["tags"] for job in history.site.jobs()] == [["local-only"]] * 3


def test_the_local_parser_does_not_replace_a_paid_result_that_lacks_a_format(history):
    history.write("in/a.pdf")
    history.parse(Request(options="images"))
    history.delete_at_server()
    history.set_key(False)
    assert history.parse(replace(WITH_JSON, options="images")).status == 1
    history.set_key(True)
    assert "1 unchanged" in history.parse(Request(options="images")).output


def test_a_paid_result_serves_a_local_run_whatever_its_tier_and_options(history):
    history.write("in/a.pdf")
    history.parse(Request(options="images", tier="agentic"))
    history.set_key(False)
    assert "1 unchanged" in history.parse(PLAIN).output


@pytest.mark.slow
def test_two_folders_with_the_same_file_keep_a_result_each(history):
    history.write("in/terms.pdf")
    history.copy("in/terms.pdf", "in2/terms.pdf")
    history.parse(PLAIN)
    history.parse(Request(path="in2"))
    history.write("in2/terms.pdf")
    history.parse(Request(path="in2"))
    assert {output.document for output in read_outputs("out").values()} == set(history.inputs().values())


def test_pages_that_a_setting_kept_local_do_not_serve_a_request_for_the_provider(history):
    history.write("in/a.pdf")
    history.parse(Request(setting="auto"))
    assert "1 parsed" in history.parse(Request(routing="provider")).output


def test_a_new_output_folder_gets_a_new_parse_if_the_cache_is_disabled(history, site):
    history.write("in/a.pdf")
    arguments = ("parse", "in", "--options", '{"disable_cache": true}', "-o")
    assert [site.run(*arguments, folder).cost for folder in ("out", "out", "other")] == [6, 0, 6]


def test_a_new_name_that_a_rule_matches_gets_its_own_pages(history):
    history.write("in/a.pdf")
    history.parse(Request(options="rule"))
    history.rename("in/a.pdf", "in/c.pdf")
    history.parse(Request(options="rule"))
    assert stamp("out/c.md").endswith("agentic_plus")


@pytest.mark.slow
def test_renumbered_files_are_not_paid_for_again_wherever_the_run_is_killed(site, tmp_path_factory, monkeypatch):
    for kill_at in itertools.count(step=2):
        monkeypatch.chdir(tmp_path_factory.mktemp("renumbered"))
        history = History(site)
        history.write("in/1.pdf")
        history.write("in/2.pdf")
        history.parse(PLAIN)
        history.delete_at_server()
        history.rename("in/2.pdf", "in/3.pdf")
        history.rename("in/1.pdf", "in/2.pdf")
        if history.parse(PLAIN, kill_at=kill_at).status == 0:
            break
        assert history.parse(PLAIN).status == 0
        assert site.jobs() == []
        assert not list(Path("out/.parsegate").rglob("*.md"))


def test_a_copy_of_an_edited_local_only_file_stays_local_when_it_is_parsed_alone(history):
    history.write("in/contract.pdf")
    history.parse(TAGGED)
    history.write("in/contract.pdf")
    history.copy("in/contract.pdf", "in2/copy.pdf")
    history.parse(Request(path="in2"))
    assert stamp("out/copy.md") is None


def test_a_paid_result_does_not_serve_a_local_run_after_its_input_was_edited(history):
    history.write("in/a.pdf")
    history.parse(PLAIN)
    history.write("in/a.pdf")
    history.set_key(False)
    assert history.parse(PLAIN).status == 0
    assert {output.document for output in read_outputs("out").values()} == set(history.inputs().values())
