"""What the parser's child can reach, tried from inside it on this test's own marker files, listeners and process."""

import errno
import io
import json
import os
import shutil
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from domain.errors import BadSetting, StoreUnavailable
from domain.settings import read_settings
from domain.system import copy_file, path_to_reopen
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate.doctor import checks
from parsegate_local.pdf import named_file
from parsegate_local.pool import ParserPool
from parsegate_local.sandbox.readable import readable_paths
from tests.support.sandbox_probe import PROBED_CHILD, SUPPORT, attempts, home, not_refused, probe
from tests.support.waiting import until

__all__ = ["attempts", "home"]

WITHOUT_LINUX = SUPPORT / "without_linux"


def test_with_the_sandbox_off_it_reaches_them_all(attempts, monkeypatch):
    monkeypatch.setenv("PARSEGATE_SANDBOX", "off")
    assert probe(attempts) == dict.fromkeys(attempts, "worked")


def test_the_child_keeps_what_it_needs():
    needs = {
        "a temporary file": "tempfile.TemporaryFile().write(b'text')",
        "a program": "subprocess.run(['true'], check=True)",
        "a late import": "import mimetypes, PIL.Image; mimetypes.init()",
    }
    assert probe(needs) == dict.fromkeys(needs, "worked")


def test_the_child_imports_a_package_whose_files_are_links(tmp_path, monkeypatch):
    cache = tmp_path / "cache"
    packages = tmp_path / "site-packages"
    for name in ("linked/__init__.py", "linked-1.0.dist-info/METADATA"):
        for folder in (cache, packages):
            (folder / name).parent.mkdir(parents=True)
        (cache / name).touch()
        (packages / name).symlink_to(cache / name)
    (cache / "notes.txt").write_text("marker")
    monkeypatch.setenv("PYTHONPATH", f"{PROBED_CHILD}{os.pathsep}{packages}")

    attempts = {"import": "import linked", "read beside it": f"open({str(cache / 'notes.txt')!r})"}
    assert not_refused(attempts) == {"import": "worked"}


def test_the_child_finds_the_systems_language_data(monkeypatch):
    monkeypatch.delenv("TESSDATA_PREFIX")
    find = "from parsegate_local.pdf.tessdata import installed_languages; assert installed_languages().available"
    # Listing `/` must not be needed.
    as_in_3_12 = (
        "import pathlib; glob = pathlib.Path.glob\n"
        "pathlib.Path.glob = lambda folder, pattern: os.listdir(folder) and glob(folder, pattern)"
    )
    assert probe({"patch": as_in_3_12, "find": find}) == {"patch": "worked", "find": "worked"}


def test_a_forbidden_folder_on_pythons_path_is_left_out(monkeypatch):
    def forbid(path, **options):
        if "forbidden" in str(path):
            raise PermissionError(errno.EACCES, "Permission denied")
        return stat(path, **options)

    stat = os.stat
    monkeypatch.setattr("sys.path", ["/forbidden/code"])
    monkeypatch.setattr(os, "stat", forbid)
    assert Path("/forbidden/code") not in readable_paths([])


def test_private_paths_stay_private_inside_an_allowed_folder(tmp_path, monkeypatch):
    packages = tmp_path / "site-packages"
    for name in ("data/marker", "store/marker", "sources/marker", "key", "a.db-wal", ".env", "library/__init__.py"):
        (packages / name).parent.mkdir(parents=True, exist_ok=True)
        (packages / name).touch()
    (packages / "key").write_text("llx-marker")
    (packages / "link").symlink_to("data")
    monkeypatch.chdir(packages)
    monkeypatch.setenv("PYTHONPATH", f"{PROBED_CHILD}{os.pathsep}{packages}")
    monkeypatch.setenv("PARSEGATE_DATA_DIR", "link")
    monkeypatch.setenv("PARSEGATE_RESULTS_URL", (packages / "store").as_uri())
    monkeypatch.setenv("PARSEGATE_SOURCE_ROOTS", str(packages / "sources"))
    monkeypatch.setenv("PARSEGATE_DATABASE_URL", "sqlite:///a.db")
    monkeypatch.setenv("LLAMA_CLOUD_API_KEY_FILE", "key")
    names = ("data/marker", "store/marker", "sources/marker", "key", "a.db-wal", ".env")
    statements = {name: f"open({name!r})" for name in names}

    assert not_refused({**statements, "list": "os.listdir('data')", "import": "import library"}) == {"import": "worked"}


def test_results_are_the_same_without_the_sandbox(monkeypatch):
    monkeypatch.delenv("PYTHONPATH")
    readable = [sample for sample in SAMPLES if not sample.filename.startswith(("broken", "protected"))]

    def results(mode):
        monkeypatch.setenv("PARSEGATE_SANDBOX", mode)
        with closing(ParserPool()) as pool, ExitStack() as stack:
            files = {sample.filename: stack.enter_context(sample_path(sample).open("rb")) for sample in readable}
            return [(pool.parse(file, name), pool.classify(file, name)) for name, file in files.items()]

    assert results("required") == results("off")


def test_a_document_is_copied_once_and_the_copy_is_soon_deleted(tmp_path):
    name_it = (
        "import contextlib; from parsegate_local.pdf.named_file import name_pdf\n"
        "import gc, io; (document,) = (o for o in gc.get_objects() if type(o).__name__ == '_DescriptorReader')\n"
        "paths = {name_pdf(document, contextlib.ExitStack()) for batch in range(3)}\n"
        "assert [path.read_bytes() for path in paths] == [os.pread(document.fileno(), 10000, 0)]"
    )
    with closing(ParserPool()) as pool:
        answer = pool.count(io.BytesIO(json.dumps({"copy": name_it}).encode()), "probe.json")
        assert json.loads(answer.kind) == {"copy": "worked"}
        (folder,) = (tmp_path / "tmp").iterdir()
        until(lambda: not any(folder.iterdir()), 30)
    assert not folder.exists()


def test_a_child_whose_folder_was_cleaned_away_is_replaced(tmp_path):
    task = json.dumps({"write": "tempfile.TemporaryFile()"}).encode()
    with closing(ParserPool()) as pool:
        pool.count(io.BytesIO(task), "probe.json")
        shutil.rmtree(*(tmp_path / "tmp").iterdir())
        assert json.loads(pool.count(io.BytesIO(task), "probe.json").kind) == {"write": "worked"}


def test_a_missing_temporary_folder_is_named_as_the_cause(tmp_path, home):
    with closing(ParserPool()) as pool, (home / "notes.txt").open("rb") as document:
        (tmp_path / "tmp").rmdir()
        with pytest.raises(StoreUnavailable, match=str(tmp_path / "tmp")):
            pool.count(document, "notes.txt")
    with pytest.raises(BadSetting, match="TMPDIR"):
        ParserPool()


@pytest.mark.parametrize("command", ["up --port 0", "parse notes.txt", "quote notes.txt"])
def test_a_parser_that_cannot_start_ends_the_command_with_the_cause(command, start_program, tmp_path):
    (tmp_path / "notes.txt").write_text("A note.")
    (tmp_path / "broken").mkdir()
    (tmp_path / "broken" / "sitecustomize.py").write_text(
        "import sys\nif 'parsegate_local.child' in sys.orig_argv:\n    sys.modules['olefile'] = None"
    )
    program = start_program(*command.split(), environment={"PYTHONPATH": str(tmp_path / "broken")})
    assert program.wait() != 0
    assert "olefile" in program.output


def test_a_copy_that_does_not_fit_in_the_folder_is_made_in_memory(tmp_path, monkeypatch):
    def fail_on_disk(source, target):
        if os.fstat(target).st_dev == tmp_path.stat().st_dev:
            os.write(target, b"the first part of a longer file")
            raise OSError(errno.ENOSPC, "full")
        copy_file(source, target)

    monkeypatch.setattr(named_file, "copy_file", fail_on_disk)
    monkeypatch.setattr(named_file, "path_to_reopen", lambda fd: None if fd == file.fileno() else path_to_reopen(fd))
    with open("notes.txt", "rb") as file, ExitStack() as stack:
        stack.callback(named_file.discard_copies)
        assert named_file.name_pdf(file, stack).read_text() == "marker"


def test_a_new_installation_is_compiled_before_the_child_is_confined(tmp_path, monkeypatch):
    package = tmp_path / "checkout" / "parsegate_local"
    shutil.copytree(SUPPORT.parents[1] / "parsegate_local", package, ignore=shutil.ignore_patterns("__pycache__"))
    monkeypatch.setenv("PYTHONPATH", str(package.parent))
    with closing(ParserPool()) as pool:
        assert pool.missing_confinement() == []
    assert list((package / "pdf" / "__pycache__").glob("reader.*.pyc"))


@pytest.mark.parametrize("command", ["up --port 0", "parse notes.txt", "quote notes.txt", "demo"])
def test_required_refuses_to_start_without_full_confinement(command, start_program, tmp_path):
    (tmp_path / "notes.txt").write_text("A note.")
    environment = {"PARSEGATE_SANDBOX": "required", "PYTHONPATH": str(WITHOUT_LINUX)}
    program = start_program(*command.split(), environment=environment)
    assert program.wait() != 0
    assert "PARSEGATE_SANDBOX" in program.output
    assert "Traceback" not in program.output


@pytest.mark.parametrize(
    ("mode", "path", "is_ok", "words"),
    [
        ("required", "", True, "cannot reach"),
        ("off", "", True, "off"),
        ("auto", WITHOUT_LINUX, True, "no Landlock"),
        ("required", WITHOUT_LINUX, False, "no Landlock"),
    ],
    ids=["full", "off", "incomplete", "incomplete but required"],
)
def test_doctor_says_what_is_missing(mode, path, is_ok, words, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(path))
    finding = checks._check_sandbox(read_settings({"PARSEGATE_SANDBOX": mode}))
    assert (finding.ok, words in finding.message) == (is_ok, True)


@pytest.mark.parametrize(("path", "warnings"), [("", 0), (WITHOUT_LINUX, 1)], ids=["full", "incomplete"])
def test_up_warns_once_if_the_sandbox_is_incomplete(path, warnings, start_program):
    server = start_program("up", "--port", "0", environment={"PYTHONPATH": str(path)})
    server.ready_url()
    assert server.output.count("Landlock enabled") == warnings


def test_the_child_keeps_the_path_of_each_rule_open():
    """On a 9p mount, a rule lasts only while its path is open."""
    package = SUPPORT.parents[1] / "parsegate_local"
    is_open = (
        "import contextlib; held = []\n"
        "for descriptor in range(1024):\n"
        "    with contextlib.suppress(OSError): held.append(os.fstat(descriptor))\n"
        "for path in ({!r}, tempfile.gettempdir()):\n"
        "    [status for status in held if os.path.samestat(status, os.stat(path))] or os.close(-1)"
    )
    assert probe({"open": is_open.format(str(package))}) == {"open": "worked"}


def test_more_rules_than_the_limit_on_open_files_all_apply(tmp_path, monkeypatch):
    limit = 64
    modules = tmp_path / "modules"
    modules.mkdir()
    names = [f"module_{number}" for number in range(2 * limit)]
    for name in names:
        (modules / f"{name}.py").touch()
    lower_limit = f"resource.setrlimit(resource.RLIMIT_NOFILE, ({limit}, {limit}))"
    (modules / "sitecustomize.py").write_text(
        f"import resource; {lower_limit}\n{(PROBED_CHILD / 'sitecustomize.py').read_text()}"
    )
    monkeypatch.setenv("PYTHONPATH", str(modules))
    assert probe({"import": f"import {', '.join(names)}"}) == {"import": "worked"}


def losing_the_rule_for(folder_name, tmp_path):
    """Return a `PYTHONPATH` with which the child's sandbox leaves out the folders of this name."""
    folder = tmp_path / "lost-rule"
    folder.mkdir()
    (folder / "sitecustomize.py").write_text(
        "import sys\n"
        "if 'parsegate_local.child' in sys.orig_argv:\n"
        "    from parsegate_local.sandbox import confine\n"
        "    paths = confine.readable_paths\n"
        f"    confine.readable_paths = lambda private: [p for p in paths(private) if {folder_name!r} not in p.parts]"
    )
    return str(folder)


@pytest.mark.parametrize("lost", ["parsegate_local", "domain", Path(sys.prefix).name])
def test_doctor_fails_if_the_confined_child_cannot_read_its_code(lost, tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", losing_the_rule_for(lost, tmp_path))
    finding = checks._check_sandbox(read_settings({}))
    assert not finding.ok
    assert lost in finding.message
    assert "PARSEGATE_SANDBOX=off" in finding.message


@pytest.mark.parametrize("command", ["up --port 0", "parse notes.txt", "quote notes.txt"])
def test_a_child_that_cannot_read_its_code_ends_the_command_with_the_remedy(command, start_program, tmp_path):
    (tmp_path / "notes.txt").write_text("A note.")
    environment = {"PYTHONPATH": losing_the_rule_for("parsegate_local", tmp_path)}
    program = start_program(*command.split(), environment=environment)
    assert program.wait() != 0
    assert "PARSEGATE_SANDBOX=off" in program.output
    assert "Traceback" not in program.output
