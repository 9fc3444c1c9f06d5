"""A paid page that the provider may have cut gets a warning, which changes nothing else."""

import openpyxl
import pytest

from actors.recovery.refetch import refetch_result
from domain.job.states import Provenance
from domain.result.long_pages import LONG_PAGE_WARNING
from domain.result.missing_files import has_missing_files
from domain.settings import Mode
from models.jobs import records
from models.storage.results import is_intact, read_markdown
from models.tables import Job
from parsegate.doctor.sample_pdf import build_pdf
from tests.support.database import state_of
from tests.support.samples.long_sheets import LAST_ROW, sheet_of
from tests.support.world import world_of


@pytest.fixture
def world(simulator, tmp_path):
    """Without a proxy, so that the result's links can be downloaded."""
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def parse_sheet(world, kilobytes, mode=Mode.REAL):
    path = world.folder / f"{kilobytes}.xlsx"
    if not path.exists():
        path.write_bytes(sheet_of(kilobytes))
    return world.run_until(world.submit_file(path, mode=mode))


def has_last_row(world, job):
    return LAST_ROW.encode() in read_markdown(world.services.store, job)


def test_a_cut_sheet_has_the_warning_and_is_not_truncated(world):
    job = parse_sheet(world, 100)
    assert not has_last_row(world, job)
    assert (job.state, job.warnings, job.truncated) == ("completed", [LONG_PAGE_WARNING], False)


def test_a_table_that_is_padded_after_its_cut_has_the_warning(world):
    workbook = openpyxl.Workbook()
    workbook.active.append([f"Heading of column {number}" for number in range(10)])
    for _ in range(1200):
        workbook.active.append(["abc"] * 10)
    workbook.active.append([LAST_ROW])
    workbook.save(world.folder / "narrow.xlsx")
    job = world.run_until(world.submit_file(world.folder / "narrow.xlsx", mode=Mode.REAL))
    assert (has_last_row(world, job), job.warnings) == (False, [LONG_PAGE_WARNING])


@pytest.mark.parametrize("kilobytes", [30, 200])
def test_a_whole_paid_page_has_no_warning(world, kilobytes):
    world.faults(long_page_whole=1)
    job = parse_sheet(world, kilobytes)
    assert (has_last_row(world, job), job.provenance, job.warnings) == (True, Provenance.REAL, [])


def test_a_local_page_of_that_length_has_no_warning(world):
    job = parse_sheet(world, 64, Mode.LOCAL)
    assert (has_last_row(world, job), job.warnings) == (True, [])


def test_a_duplicate_has_the_warning_and_nothing_is_fetched_again(world, monkeypatch):
    first = parse_sheet(world, 100)
    requests = world.stats()["requests"]
    actors = []
    run_actor = world.run_actor
    monkeypatch.setattr(world, "run_actor", lambda name, kwargs: (actors.append(name), run_actor(name, kwargs)))
    second = parse_sheet(world, 100)
    for job in (first, second):
        refetch_result(world.services, job.job_id)
    assert (second.provenance, second.cost, second.warnings) == (Provenance.CACHED, 0, [LONG_PAGE_WARNING])
    assert "refetch_result" not in actors
    assert world.stats()["requests"] == requests


def test_a_copy_of_a_result_that_was_stored_without_the_warning_has_it(world):
    parse_sheet(world, 100)
    Job.update(warnings=[]).execute()
    assert parse_sheet(world, 100).warnings == [LONG_PAGE_WARNING]
    assert world.stats()["jobs_created"] == 1


def test_a_lost_result_comes_back_with_the_warning(world):
    job = parse_sheet(world, 100)
    for path in (world.folder / "store").rglob("parsed/*"):
        path.unlink()
    assert not is_intact(world.services.store, job)
    refetch_result(world.services, job.job_id)
    job = records.get_job(job.job_id)
    assert (is_intact(world.services.store, job), job.warnings) == (True, [LONG_PAGE_WARNING])


def test_the_warning_stays_when_missing_files_arrive(world):
    world.faults(download_fails=1)
    job = parse_sheet(world, 100)
    assert has_missing_files(job.warnings)
    world.faults(download_fails=0)
    refetch_result(world.services, job.job_id)
    assert records.get_job(job.job_id).warnings == [LONG_PAGE_WARNING]


@pytest.mark.parametrize(("target_pages", "paid_again"), [("2", 0), ("2-4", 1)])
def test_a_job_that_reuses_the_page_has_the_warning(world, target_pages, paid_again):
    long_page = "\n".join(f"Line {number} " + "word " * 500 for number in range(30))
    path = world.folder / "four.pdf"
    path.write_bytes(build_pdf(["One.", long_page, "Three.", "Four."]))

    def parse(pages):
        options = {"page_ranges": {"target_pages": pages}}
        return world.run_until(world.submit_file(path, tier="fast", options=options))

    assert parse("1-3").warnings == [LONG_PAGE_WARNING]
    job = parse(target_pages)
    assert (job.warnings, job.truncated) == ([LONG_PAGE_WARNING], False)
    assert world.stats()["credits_billed"] == 3 + paid_again
