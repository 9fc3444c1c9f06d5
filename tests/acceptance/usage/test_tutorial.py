"""Run the commands and programs in the tutorial, the README and the guides as they are written."""

import json
import re
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

import httpx
import pytest

from tests.support.docs.markdown import blocks_of
from tests.support.system.processes import Program, run_in
from tests.support.system.servers import ROOT, free_port
from tests.support.waiting import until

BLOCK = re.compile(r"^(?:<!-- (\w+) -->\n\n)?```bash\n(.*?)^```", re.MULTILINE | re.DOTALL)
"""A block of commands, and the comment before it that says how they are run."""
ADDRESS: Final = "127.0.0.1:8080"


def page_contains(url: str, words: str) -> bool:
    """Whether a page has these words now."""
    return words in httpx.get(url, timeout=30).text


def checkout(folder: Path) -> None:
    """Let a folder look like it."""
    for name in (".venv", "parsegate", "examples"):
        (folder / name).symlink_to(ROOT / name)


def test_tutorial_commands_work_as_documented(tmp_path: Path) -> None:
    """On ports that are free, and after the README's command that keeps the letter local."""
    checkout(tmp_path)
    with_home = ("env", f"XDG_STATE_HOME={tmp_path / 'state'}")
    [keep_local] = re.findall(r"^\S+ parse .* --mode local$", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert run_in(tmp_path, *with_home, *keep_local.split()).returncode == 0
    port, own_port = str(free_port()), str(free_port())
    text = (ROOT / "docs" / "guides" / "tutorial.md").read_text().replace("scripts/demo", ".venv/bin/parsegate demo")
    text = text.replace(ADDRESS, f"127.0.0.1:{port}").replace("127.0.0.1:8001", f"127.0.0.1:{own_port}")
    blocks = BLOCK.findall(text)
    assert sorted(kind for kind, _ in blocks if kind not in {"", "fails"}) == ["service", "up"]
    service = {"PORT": own_port, "PARSEGATE_URL": f"http://127.0.0.1:{port}"}
    with ExitStack() as stack:
        for kind, commands in blocks:
            if kind == "up":
                arguments = commands.split()[1:]
                up = stack.enter_context(Program(*arguments, "--port", port, folder=tmp_path))
                up.ready_url()
                continue
            if kind == "service":
                command = ("-eu", "-c", commands)
                own = stack.enter_context(Program(*command, folder=tmp_path, environment=service, executable="bash"))
                own.ready_url()
                continue
            done = run_in(tmp_path, *with_home, "bash", "-eu", "-c", commands)
            assert (done.returncode != 0) == (kind == "fails"), f"{commands}\n{done.stdout}\n{done.stderr}"
            if "submit parsegate/samples/policy-letter.pdf" in commands:
                assert "real (simulated)" in done.stdout
            if "--upload-file" in commands:
                job = f"http://127.0.0.1:{own_port}/documents/{json.loads(done.stdout)['job_id']}"
                until(partial(page_contains, job, "HH-204-7781"), 30)
        usage = json.loads(run_in(tmp_path, "bash", "-c", ".venv/bin/parsegate usage --json").stdout)
        assert usage["saved_credits"] == 120  # The tutorial's $0.18, at the default price of a credit.


@pytest.mark.parametrize(
    "page", ["README.md", *(f"docs/guides/{name}.md" for name in ("submit", "spending", "routing", "customers"))]
)
def test_examples_work_against_a_local_trial(page: str, tmp_path: Path) -> None:
    checkout(tmp_path)
    blocks = [(kind, text) for _, kind, text in blocks_of(Path(page))]
    # test_distributed_demo.py runs the program that needs RabbitMQ.
    skipped = re.compile("parsegate up|--until|scripts/test|import pika")
    commands = [text for kind, text in blocks if kind == "bash" and not skipped.search(text)]
    programs = [text for kind, text in blocks if kind == "python" and not skipped.search(text)]
    assert commands or programs
    with Program("up", "--simulator", "--port", "0", folder=tmp_path) as up:
        address = up.ready_url().removeprefix("http://")

        def shell(script: str) -> str:
            return typed("bash", "-eu", "-c", f'PATH="$PWD/.venv/bin:$PATH"\n{script}')

        def typed(*command: str) -> str:
            done = run_in(tmp_path, *(word.replace(ADDRESS, address) for word in command))
            assert done.returncode == 0, f"{command[-1]}\n{done.stdout}\n{done.stderr}"
            return done.stdout

        shell("parsegate submit parsegate/samples/policy-letter.pdf --wait")
        [job] = json.loads(shell("parsegate jobs list --json"))["items"]
        for command in commands:
            shell(command.replace("JOB_ID", job["job_id"]).replace("scripts/demo", "true"))
        for program in programs:
            assert "Your household policy" in typed(sys.executable, "-c", program)


def test_the_readme_shows_what_its_quote_prints(tmp_path: Path) -> None:
    checkout(tmp_path)
    command, shown = re.search(
        r"^(\S+ quote .*)\n```\n\n```text\n([^`]+)", (ROOT / "README.md").read_text(), re.M
    ).groups()
    assert shown in run_in(tmp_path, "bash", "-c", command).stdout
