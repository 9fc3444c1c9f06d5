"""A process whose files are replaced uploads nothing for want of its parser, and asks for a restart."""

import io
import os
import shutil
import threading
from contextlib import closing
from pathlib import Path

import pytest

import parsegate_local
from domain.errors import RestartNeeded
from domain.settings import Routing
from parsegate.cli.parse.jobs import runner
from parsegate_local.pool import ParserPool
from parsegate_local.process import installation
from tests.integration.local_mode.installation import PAGE_CREDITS, running_installation
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.outlook import msg

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def upgrade(tmp_path, monkeypatch):
    """Call it to install another version of the parser. It returns a function that undoes that."""
    source = Path(shutil.copy(installation._VERSION_SOURCE, tmp_path))
    loaded = source.read_text()
    monkeypatch.setattr(installation, "_VERSION_SOURCE", source)
    monkeypatch.setattr(installation, "has_refused", threading.Event())

    def install():
        source.write_text(loaded.replace("\nLOCAL_VERSION: Final = ", "\nLOCAL_VERSION: Final = 1"))
        return lambda: source.write_text(loaded)

    return install


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "server").mkdir()
    with running_installation(tmp_path / "server") as running:
        running.reset()
        yield running


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """A copy of the parser's package, which new children load."""
    package = shutil.copytree(Path(parsegate_local.__file__).parent, tmp_path / "installed" / "parsegate_local")
    monkeypatch.setenv("PYTHONPATH", os.fspath(package.parent))
    return package


@pytest.fixture
def pool():
    with closing(ParserPool()) as parsers:
        yield parsers


def classify(pool):
    return pool.classify(io.BytesIO(mixed_pdf("p")), "a.pdf")


def test_jobs_wait_while_another_version_is_installed(site, upgrade):
    files = {"easy.pdf": mixed_pdf("p"), "mail.msg": msg(), "note.txt": b"A note.", "hard.pdf": mixed_pdf("T")}
    for name, content in files.items():
        Path(name).write_bytes(content)
        site.post(name, routing="auto").raise_for_status()
    undo = upgrade()

    for _ in range(5):
        site.run_one_round()

    assert site.uploads == []
    assert {job["filename"]: job["message"] for job in site.jobs()} == dict.fromkeys(files, str(RestartNeeded()))
    quote = site.http.post("/v1/quote", files={"file": ("a.pdf", mixed_pdf("p"))})
    assert (quote.status_code, quote.json()["detail"]) == (503, str(RestartNeeded()))
    undo()
    assert (site.bill, len(site.uploads)) == (PAGE_CREDITS, 1)
    assert {job["state"] for job in site.jobs()} == {"completed"}


def test_parse_with_its_own_server_ends_and_resumes(site, upgrade, monkeypatch):
    Path("easy.pdf").write_bytes(mixed_pdf("p"))
    site.is_own_server = True
    undo = []

    def upgrade_and_work():
        if site.jobs() and not undo:
            undo.append(upgrade())
        site.run_one_round()

    with monkeypatch.context() as patch:
        patch.setattr(runner, "DISK_CHECK_S", 0)
        patch.setattr(site, "finish_jobs", upgrade_and_work)
        with pytest.raises(Exception, match="restart") as raised:
            site.run("parse", "easy.pdf", "-o", "out", routing=Routing.AUTO)
    assert raised.value.reason == "restart_needed"

    undo[0]()
    installation.has_refused.clear()
    assert site.run("parse", "easy.pdf", "-o", "out", routing=Routing.AUTO).status == 0
    site.assert_nothing_was_sent()


@pytest.mark.parametrize("module", ["classifier/pages.py", "estimates/page_count.py"], ids=["on use", "at the start"])
def test_a_child_that_lacks_one_of_its_own_modules_classifies_nothing(installed, pool, module):
    (installed / module).rename(installed / "moved")
    with pytest.raises(RestartNeeded):
        classify(pool)

    (installed / "moved").rename(installed / module)
    assert len(classify(pool).pages) == 1


@pytest.mark.parametrize("fault", ["raise KeyError", "import a_missing_library", "import os; os.abort()"])
def test_a_pdf_that_crashes_the_classifier_is_left_to_the_provider(installed, pool, fault):
    (installed / "classifier/pages.py").write_text(f"def classify_pdf(*_, **__):\n    {fault}\n")

    assert classify(pool).classes == ()
    assert not installation.has_refused.is_set()
