"""What a new user reads first: the list of commands, and the name of the mode."""

import json
import re

from click.testing import CliRunner

from parsegate.cli import cli
from parsegate.cli.commands import client


def test_the_help_starts_with_the_six_everyday_commands():
    _, everyday, *others = re.split(r"^\S.*:\n", CliRunner().invoke(cli, ["--help"]).output, flags=re.MULTILINE)[1:]
    assert re.findall(r"^  (\S+)", everyday, re.MULTILINE) == ["parse", "quote", "up", "jobs", "budget", "usage"]
    assert others


def test_local_mode_is_called_mock_only_in_json(monkeypatch):
    response = {"mode": "mock", "source": "default", "endpoints": [], "out_of_credits_until": None}
    monkeypatch.setattr(client, "call_once", lambda *_: response)
    assert CliRunner().invoke(cli, ["mode", "show"]).output == "local (default)\n"
    assert json.loads(CliRunner().invoke(cli, ["mode", "show", "--json"]).output)["mode"] == "mock"
