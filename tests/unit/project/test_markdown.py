"""Code blocks in the docs parse, and relative links resolve."""

from __future__ import annotations

import ast
import json
import re
import shlex
import subprocess
from pathlib import Path
from typing import Final

import click
import pytest
import yaml

from domain.wire.messages import validate_message
from parsegate.cli import cli
from tests.support.docs.markdown import FILES, blocks_of, tokens_of
from tests.support.system.servers import ROOT

A_JOB: Final = "6f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"
COMMAND: Final = re.compile(
    r"(?:^|[(&;]) *(?:\.venv/bin/)?parsegate ((?:[^\n#;&|()'\"<>]|'[^']*'|\"[^\"]*\")+)", re.MULTILINE
)


BLOCKS: Final = [(f"{file}:{line}", kind, text) for file in FILES for line, kind, text in blocks_of(file)]


@pytest.mark.parametrize(("kind", "text"), [pytest.param(*block, id=where) for where, *block in BLOCKS])
def test_every_code_block_is_valid_in_its_language(kind: str, text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    match kind:
        case "python":
            ast.parse(text)
        case "json":
            payload = json.loads(text)
            if "actor_name" in payload:
                validate_message(text.encode(), payload["queue_name"])
            elif "document_id" in payload and "source" in payload:
                validate_message(text.encode(), "submit")
        case "yaml":
            assert yaml.safe_load(text)
        case "bash":
            subprocess.run(["bash", "-n"], input=text, text=True, check=True, capture_output=True)
            monkeypatch.chdir(ROOT)
            for line in COMMAND.findall(text.replace("\\\n", " ").replace("JOB_ID", A_JOB)):
                check_command(shlex.split(line))
        case _:
            pytest.fail(f"nobody reads {kind}")


def check_command(words: list[str]) -> None:
    """Raise for a command or an option that does not exist; it runs nothing."""
    command: click.Command | None = cli
    while isinstance(command, click.Group) and words and words[0] != "--help":
        command, words = command.get_command(click.Context(command), words[0]), words[1:]
    assert command is not None
    if "--help" not in words:
        command.make_context(command.name, words)


@pytest.mark.parametrize("file", FILES, ids=str)
def test_every_relative_link_resolves(file: Path) -> None:
    links = [str(token.attrs.get("href") or token.attrs.get("src") or "") for token in tokens_of(file)]
    for link in links:
        path = link.partition("#")[0]
        if path and "://" not in path and not path.startswith("mailto:"):
            assert (ROOT / file.parent / path).exists(), link


def test_code_blocks_are_found() -> None:
    kinds = [kind for _, kind, _ in BLOCKS]
    assert min(kinds.count("python"), kinds.count("json")) >= 2
    assert kinds.count("bash") >= 20
