"""A local parse stores items like the provider's, follows the job's options, and stops if it is cancelled."""

import json
import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, BinaryIO

import pytest
from llama_cloud.types.parsing_get_response import Items

from domain.job.documents import ParsedDocument
from domain.job.states import JobState
from domain.settings import Mode
from gateway.v1.results.parts import open_parts
from llamaparse.simulator import SimulatorSettings, serve
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_local.pool import ParserPool
from tests.support.database import state_of
from tests.support.world import World, world_of


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    simulator = serve(SimulatorSettings(), "127.0.0.1", 0)
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, mode=Mode.LOCAL) as built:
        yield built
    simulator.stop()


def while_parsing(world: World, action: Callable[[Callable[[], None]], None]) -> None:
    """Call `action` with the pool's `on_wait` at the start of each parse."""
    pool = world.services.parsers

    class Slow(ParserPool):
        count = pool.count

        def parse(self, content: BinaryIO, filename: str, **options: Any) -> ParsedDocument:
            action(options["on_wait"])
            return pool.parse(content, filename, **options)

    world.services = replace(world.services, parsers=Slow())


def test_items_have_rows_and_boxes_on_every_tier(world: World) -> None:
    job = world.run_until(world.submit_sample(tier="fast"))
    with open_parts(world.services.store, job) as parts:
        (page,) = Items.model_validate(json.loads(parts.read_json("items"))).pages
        assert "| Glass |" in parts.read_json("markdown").decode()
    (table,) = (item for item in page.items if item.type == "table")
    assert table.rows[-1] == ["Glass", "2,500", "50"]
    assert 0 < table.bbox[0].x < table.bbox[0].x + table.bbox[0].w < page.page_width
    assert (page.items[0].type, page.items[0].value) == ("heading", "Your household policy")


def test_a_scan_is_read_in_the_language_of_the_job(world: World) -> None:
    options = {"processing_options": {"ocr_parameters": {"languages": ["en", "mi"]}}}
    (scan,) = (sample_path(sample) for sample in SAMPLES if sample.filename == "scanned-receipt.pdf")
    copy = Path(shutil.copy(scan, world.folder))
    job = world.run_until(world.submit_file(copy, options=options))
    assert (job.state, ["tesseract-ocr-mri" in warning for warning in job.warnings]) == (JobState.COMPLETED, [True])


def test_a_job_that_names_no_language_gets_those_of_the_setting(world: World) -> None:
    settings = world.services.settings.model_copy(update={"ocr_languages": ("en", "mi")})
    world.services = replace(world.services, settings=settings)
    (scan,) = (sample_path(sample) for sample in SAMPLES if sample.filename == "scanned-receipt.pdf")
    job = world.run_until(world.submit_file(Path(shutil.copy(scan, world.folder))))
    assert ["tesseract-ocr-mri" in warning for warning in job.warnings] == [True]


def test_cancelling_stops_a_long_parse(world: World) -> None:
    went_on = []

    def cancel(on_wait: Callable[[], None]) -> None:
        world.cancel(job)
        on_wait()
        went_on.append(True)

    while_parsing(world, cancel)
    job = world.submit_sample()
    assert (world.run_until(job).state, went_on) == (JobState.CANCELLED, [])
