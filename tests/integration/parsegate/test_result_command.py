"""``parsegate result``: the formats, and listing and saving artifacts."""

import json
from hashlib import sha256

import pytest

from parsegate.cli.commands import result
from tests.support.commands.in_process import run
from tests.support.serving_site import site_of


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as built:
        yield built


def test_formats_and_artifacts_are_printed(site):
    job_id = site.parse()
    assert json.loads(run(site, "result", job_id, "--format", "items").stdout)["pages"][0]["page_width"] > 0
    assert "tables.xlsx" in run(site, "result", job_id, "--list-artifacts").stdout
    image = site.http.get(f"/v1/documents/{job_id}/artifacts/page_1.png").content
    assert run(site, "result", job_id, "--artifact", "page_1.png").stdout_bytes == image
    assert run(site, "result", job_id, "--artifact", "none.png").exit_code == 1
    assert run(site, "result", job_id, "--artifact", "page_1.png", "--artifact", "page_2.png").exit_code == 2


def test_artifacts_are_saved_and_no_other_file_is_overwritten(site, tmp_path):
    job_id, folder = site.parse(), tmp_path / "new" / "files"
    listed = json.loads(run(site, "result", job_id, "--list-artifacts", "--format", "json").stdout)["artifacts"]
    for _ in range(2):
        assert run(site, "result", job_id, "--save-artifacts", str(folder)).exit_code == 0
    saved = {path.name: sha256(path.read_bytes()).hexdigest() for path in folder.iterdir()}
    assert saved == {entry["name"]: entry["sha256"] for entry in listed}

    (folder / "page_1.png").write_text("mine")
    (folder / "output.pdf").unlink()
    assert run(site, "result", job_id, "--save-artifacts", str(folder)).exit_code == 1
    assert ((folder / "page_1.png").read_text(), (folder / "output.pdf").exists()) == ("mine", True)


def test_names_from_the_server_never_become_paths(site, tmp_path, monkeypatch):
    names = ["../outside.png", str(tmp_path / "absolute.png"), ".."]
    listed = {"warnings": [], "artifacts": [{"name": name, "sha256": None} for name in names]}
    monkeypatch.setattr(result, "call", lambda *_: listed)
    monkeypatch.setattr(result, "_download", lambda *_: [b"content"])
    before = set(tmp_path.iterdir())
    assert run(site, "result", "0" * 32, "--save-artifacts", str(tmp_path / "files")).exit_code == 0
    assert set(tmp_path.iterdir()) - before == {tmp_path / "files"}
    assert [path.read_bytes() for path in (tmp_path / "files").iterdir()] == [b"content"] * 3
