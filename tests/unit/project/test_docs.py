"""The docs name only settings, commands and files that exist, and their links and code blocks work.

No test here names a page, so pages can be merged and moved. test_reference.py checks the generated pages.
"""

import ast
import json
import re
import shlex
import subprocess
from pathlib import Path
from urllib.parse import unquote, urlsplit

import click
import playwright
import pytest
import yaml
from click.testing import CliRunner

from domain.settings import Settings, read_settings, setting_names
from domain.wire.messages import validate_message
from parsegate.cli import cli
from tests.support.docs.command_reference import commands_of
from tests.support.docs.markdown import FILES, anchors_of, blocks_of, links_of, manual
from tests.support.docs.settings_reference import settings_page
from tests.support.system.servers import ROOT

A_JOB = "6f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"
COMMAND = re.compile(r"(?:^|[(&;]) *(?:\.venv/bin/)?parsegate ((?:[^\n#;&|()'\"<>]|'[^']*'|\"[^\"]*\")+)", re.MULTILINE)


def test_the_settings_page_gives_every_setting_its_real_default():
    page = settings_page()
    names = {name for field in Settings.model_fields for name in setting_names(field)}
    assert set(re.findall(r"`((?:PARSEGATE|LLAMA|SERVICE)[A-Z_]*_[A-Z_]+)`", page)) == names

    documented = dict(re.findall(r"^\| `([A-Z_]+)`[^|]*\| ([^|]*) \|", page, re.MULTILINE))
    defaults = read_settings({}, None)
    wrong = []
    for field in Settings.model_fields:
        name = setting_names(field)[0]
        if re.fullmatch("`[^`]+`", documented[name]):
            expected = [getattr(read_settings({name: documented[name].strip("`")}, None), field)]
        elif re.match("none|for ever", documented[name]):
            expected = [None, ()]
        else:
            continue  # The default is described in words.
        if getattr(defaults, field) not in expected:
            wrong.append(name)
    assert wrong == []


def test_the_manual_names_every_command():
    text = manual()
    assert [path for path, _ in commands_of(cli) if f"parsegate {' '.join(path)}" not in text] == []


def test_every_command_has_help_with_an_example():
    def has_example(path):
        output = CliRunner().invoke(cli, [*path, "--help"]).output
        return f"Example: parsegate {' '.join(path)}" in " ".join(output.split())

    assert [path for path, _ in commands_of(cli) if not has_example(path)] == []


def test_the_help_lists_every_command():
    """Its list is written by hand, so that no command is loaded for it."""
    shown = re.findall(r"^  ([a-z][a-z-]*)  +\S", CliRunner().invoke(cli, ["--help"]).output, re.MULTILINE)
    assert sorted(shown) == sorted({path[0] for path, _ in commands_of(cli)})


@pytest.mark.slow  # Playwright's Node needs libatomic, and the quick tests install no system package.
def test_every_code_block_is_valid_in_its_language(monkeypatch):
    monkeypatch.chdir(ROOT)
    blocks = {f"{file}:{line}": (kind, text) for file in FILES for line, kind, text in blocks_of(file)}
    assert {"bash", "json", "python"} <= {kind for kind, _ in blocks.values()}
    faults = []
    for place, (kind, text) in blocks.items():
        try:
            check_block(kind, text)
        except Exception as error:  # noqa: BLE001 - each language's parser has errors of its own
            faults.append(f"{place}: {error!r}")
    assert not faults, "\n".join(faults)


def check_block(kind, text):
    """Raise if a block of code is not valid in its language. Nothing is run."""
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
        case "js":
            node = Path(playwright.__file__).parent / "driver" / "node"
            subprocess.run([node, "--check"], input=text, text=True, check=True, capture_output=True)
        case "bash":
            subprocess.run(["bash", "-n"], input=text, text=True, check=True, capture_output=True)
            with_a_job = re.sub(r"\$?JOB_ID", A_JOB, text)
            for line in COMMAND.findall(with_a_job.replace("\\\n", " ")):
                check_command(shlex.split(line))
        case _:
            raise ValueError(f"no check for the language {kind}")


def check_command(words):
    """Raise for a command or an option that does not exist. Nothing is run."""
    command = cli
    while isinstance(command, click.Group) and words and words[0] != "--help":
        name, *words = words
        command = command.get_command(click.Context(command), name)
        assert command is not None, f"no command {name}"
    if "--help" not in words:
        command.make_context(command.name, words)


def test_every_relative_link_and_anchor_resolves():
    broken = [f"{file}: {link}" for file in FILES for link in links_of(file) if not resolves(file, link)]
    assert not broken, "\n".join(broken)


def resolves(file: Path, link: str) -> bool:
    """True if a link in `file` leads to another site, or to a file and a heading that exist."""
    url = urlsplit(link)
    if url.scheme:
        return True
    target = (ROOT / file.parent / (unquote(url.path) or file.name)).resolve()
    if not target.exists():
        return False
    if url.fragment and target.suffix == ".md":
        return unquote(url.fragment) in anchors_of(target.relative_to(ROOT))
    return True
