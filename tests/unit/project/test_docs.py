"""Every setting and command is documented, and the docs name no others."""

from __future__ import annotations

import re
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from domain.settings import Settings, read_settings, setting_names
from parsegate.cli import cli
from tests.support.docs.reference import commands_of

DOCS = Path(__file__).parents[3] / "docs"


ALL = list(commands_of(cli))
STARTING = ("integration", "acceptance", "browser")
TESTS = "".join(path.read_text() for part in STARTING for path in (DOCS.parent / "tests" / part).rglob("*.py"))


@pytest.mark.parametrize("name", [name for field in Settings.model_fields for name in setting_names(field)])
def test_every_setting_is_documented(name: str) -> None:
    assert f"`{name}`" in (DOCS / "settings.md").read_text()


def test_no_setting_is_documented_that_does_not_exist() -> None:
    named = set(re.findall(r"`((?:PARSEGATE|LLAMA)[A-Z_]*_[A-Z_]+)`", (DOCS / "settings.md").read_text()))
    assert named == {name for field in Settings.model_fields for name in setting_names(field)} - {"SERVICE_MODE"}


def test_documented_defaults_match_the_code() -> None:
    rows = re.findall(r"^\| `([A-Z_]+)`[^|]*\| ([^|]*) \|", (DOCS / "settings.md").read_text(), flags=re.M)
    assert len(rows) == len(Settings.model_fields)
    fields, usual = {setting_names(field)[0]: field for field in Settings.model_fields}, read_settings({}, None)
    for name, default in rows:
        found = getattr(usual, fields[name])
        if re.fullmatch("`[^`]+`", default):
            assert found == getattr(read_settings({name: default.strip("`")}, None), fields[name]), name
        elif re.match("none|for ever", default):
            assert found in (None, ()), name


@pytest.mark.parametrize("path", [path for path, command in ALL if not isinstance(command, click.Group)], ids=" ".join)
def test_every_command_is_documented(path: tuple[str, ...]) -> None:
    assert f"`parsegate {' '.join(path)}`" in (DOCS / "commands.md").read_text()


@pytest.mark.parametrize("path", [path for path, command in ALL if not isinstance(command, click.Group)], ids=" ".join)
def test_every_command_is_started_in_a_test(path: tuple[str, ...]) -> None:
    started = r"['\"],\s*['\"]".join(map(re.escape, path))
    calls = r"\b(?:start_program|Program|run|run_cli)\((?:site,)?|[\[(]\(|parsegate\"\), "
    assert re.search(rf"(?:{calls})\s*['\"]{started}['\"]", TESTS)


def test_no_command_is_documented_that_does_not_exist() -> None:
    named = set(re.findall(r"^\| `parsegate ([a-z -]+)`", (DOCS / "commands.md").read_text(), flags=re.M))
    assert named == {" ".join(path) for path, command in ALL if not isinstance(command, click.Group)}


@pytest.mark.parametrize(("path", "command"), ALL, ids=[" ".join(path) for path, _ in ALL])
def test_every_command_has_help_with_an_example(path: tuple[str, ...], command: click.Command) -> None:
    answer = CliRunner().invoke(cli, [*path, "--help"])
    assert answer.exit_code == 0
    assert f"Example: parsegate {' '.join(path)}" in " ".join(answer.output.split())


def test_the_help_shows_the_documented_commands() -> None:
    """Its list is written by hand, so that no command is loaded for it."""
    shown = re.findall(r"^  ([a-z][a-z-]*)  +\S", CliRunner().invoke(cli, ["--help"]).output, flags=re.M)
    documented = re.findall(r"^\| `parsegate ([a-z-]+)", (DOCS / "commands.md").read_text(), flags=re.M)
    assert sorted(shown) == sorted(set(documented))
