"""A sampled quote promises no saving on a file that routing pays for in full."""

from domain.settings import read_settings
from parsegate.cli.savings import pages
from parsegate.cli.savings.estimate import estimate_savings
from tests.support.samples.damaged_pdfs import BROKEN, FLATE, PROSE
from tests.support.samples.drawn_pages import pdf
from tests.support.samples.expensive_pdfs import MEGABYTE, packed, stream


def test_damage_late_in_a_file_counts_for_all_its_samples(tmp_path, monkeypatch):
    monkeypatch.setattr(pages, "FULL_COUNT_PAGES", 0)
    streams = [stream(FLATE, packed(b"", b" " * MEGABYTE, 1)), stream(FLATE, BROKEN)]
    (tmp_path / "damaged.pdf").write_bytes(pdf(*[PROSE] * 12, page=b"/PieceInfo[3 0 R 4 0 R]", objects=streams))
    (tmp_path / "intact.pdf").write_bytes(pdf(*[PROSE] * 12))

    estimate = estimate_savings([str(tmp_path)], {}, read_settings({}), logs_progress=False)

    assert estimate.division.total() == {"unreadable": 12, pages.LOCAL: 12}
