"""The provider is sent the reserved page limit, and possibly incomplete results are flagged."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.steps.send import build_request
from domain.job.coverage import ends_at_its_limit
from domain.money.amounts import Millicredits
from llamaparse.adapter import to_parse_request
from llamaparse.simulator import RunningSimulator
from models.jobs import attempts
from models.tables import Attempt, Document, Job
from tests.support import arrange
from tests.support.database import state_of
from tests.support.samples.documents import new_pdf
from tests.support.world import World, world_of


@pytest.fixture
def world(simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as made:
        yield made


@pytest.mark.parametrize(
    ("pages", "guessed", "options", "parsed", "truncated"),
    [
        (3, False, {}, 3, False),
        (3, True, {}, 2, False),
        (3, True, {}, 3, True),
        (3, True, {"page_ranges": {"max_pages": 3}}, 3, False),
        (3, True, {"page_ranges": {"max_pages": 2}}, 3, False),
        (3, True, {"page_ranges": {"max_pages": 100}}, 3, True),
        (3, True, {"page_ranges": {"target_pages": "1-3"}}, 3, False),
        (3, True, {"page_ranges": {"target_pages": "1-3,9"}}, 3, True),
        (3, True, {"page_ranges": {"target_pages": None, "max_pages": 3}}, 3, False),
        (3, True, {"page_ranges": {"target_pages": "1-100"}}, 2, False),
        (3, True, {}, 4, False),
        (None, False, {}, 3, False),
    ],
)
def test_an_estimated_result_that_ends_at_its_limit_may_be_incomplete(
    pages: int | None, guessed: bool, options: dict[str, Any], parsed: int, truncated: bool
) -> None:
    job = Job(job_id=uuid4(), pages=pages, pages_guessed=guessed, options=options)
    assert ends_at_its_limit(job, parsed) is truncated


@pytest.mark.parametrize(
    ("pages", "options", "most", "target"),
    [
        (7, {}, 7, None),
        (2, {"page_ranges": {"max_pages": 100}}, 2, None),
        (2, {"page_ranges": {"target_pages": "3,5-9"}}, None, "3,5"),
    ],
)
def test_request_is_limited_to_the_reserved_pages(
    world: World, pages: int, options: dict[str, Any], most: int | None, target: str | None
) -> None:
    job = Job(job_id=uuid4(), document=Document(), pages=pages, tier="fast", options=options)
    request = to_parse_request(build_request(world.services, job, Attempt(attempt_id=uuid4(), file_id="dfl-1")))
    assert (request.max_pages, request.target_pages) == (most, target)


def test_undercounted_document_pays_for_each_range_within_its_reservation(world: World) -> None:
    """Two of five pages are reserved, so two are parsed and billed before the rest is reserved."""
    pdf = new_pdf()
    for number in range(5):
        pdf.add_page()
        pdf.set_font("Helvetica", size=12)
        pdf.cell(0, 10, f"Page {number}")
    path = world.folder / "five.pdf"
    path.write_bytes(bytes(pdf.output()))
    job = world.submit_file(path)
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    Job.update(pages=2, pages_guessed=True).where(Job.job_id == job.job_id).execute()
    attempt = attempts.active_attempt(job.job_id)
    assert attempt is not None
    arrange.set_attempt(attempt, estimate=Millicredits(6000), page_limit=2, target_pages="1-2")
    ended = world.run_until(job)
    assert (ended.parsed_pages, ended.truncated, ended.cost) == (5, False, 15000)
    assert [each.billed for each in attempts.for_job(job.job_id)] == [6000, 9000]
