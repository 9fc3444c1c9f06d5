"""A paid result that was set aside is deleted only once it has been replaced, and no input needs it."""

from dataclasses import replace
from hashlib import sha256

import pytest

from domain.job.states import JobState
from parsegate.cli.parse.record.manifest import KEPT_FOLDER, Entry, Origin, open_manifest
from parsegate.cli.parse.results.paid_results import discard_replaced, set_aside

PAID = Entry(
    "a",
    "/in/a.pdf",
    "a.pdf",
    "old options",
    origin=Origin.PROVIDER,
    job_id="first",
    state=JobState.COMPLETED,
    outputs={"markdown": ["a.md"]},
)
REPLACED = replace(PAID, fingerprint="new options", job_id="second")
OF_OLD_CONTENT = replace(PAID, name="b", source="/in/b.pdf", label="b.pdf")


@pytest.fixture
def manifest(tmp_path):
    with open_manifest(tmp_path, print) as opened:
        (tmp_path / "a.md").write_text("Paid for")
        opened.add_file("a", "a.md", sha256(b"Paid for").hexdigest())
        set_aside(opened, PAID)
        (tmp_path / "a.md").unlink()
        yield opened


@pytest.mark.parametrize(
    ("entries", "unserved", "is_kept"),
    [
        pytest.param([REPLACED], (), False, id="replaced"),
        pytest.param([REPLACED, OF_OLD_CONTENT], (), False, id="a copy has its own paid result"),
        pytest.param([replace(REPLACED, state=JobState.FAILED, outputs={})], (), True, id="the replacement failed"),
        pytest.param([], (), True, id="the replacement was never recorded"),
        pytest.param([REPLACED], ("old",), True, id="an input with its content got no result"),
        pytest.param([REPLACED, replace(OF_OLD_CONTENT, outputs={})], (), True, id="a copy is not written"),
        pytest.param([REPLACED, replace(OF_OLD_CONTENT, origin=Origin.LOCAL_PARSER)], (), True, id="a copy is local"),
    ],
)
def test_a_result_that_was_set_aside_stays_while_it_is_needed(manifest, entries, unserved, is_kept):
    for entry in entries:
        manifest.save(entry)
    discard_replaced(manifest, unserved, prune=False)
    texts = [path.read_text() for path in (manifest.folder / KEPT_FOLDER).rglob("*.md")]
    assert (len(manifest.kept()), texts) == ((1, ["Paid for"]) if is_kept else (0, []))


def test_a_result_that_was_set_aside_goes_with_its_pruned_name(manifest):
    manifest.remove(PAID)
    discard_replaced(manifest, (), prune=True)
    assert (manifest.kept(), list((manifest.folder / KEPT_FOLDER).rglob("*.md"))) == ([], [])
