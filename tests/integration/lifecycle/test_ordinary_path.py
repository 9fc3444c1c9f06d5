"""An ordinary document enters few files in `actors/`, and the architecture page names each of them."""

import pkgutil
import re
import sys
from pathlib import Path

from domain.job.states import JobState
from domain.wire.messages import ACTORS, EventMessage
from models.jobs.snapshot import get_snapshot
from tests.support.database import state_of
from tests.support.money import pdf
from tests.support.world import world_of

ROOT = Path(__file__).parents[3]
MAX_FILES = 15


def files_entered(run):
    """The files in `actors/` with a function that `run` calls."""
    entered = set()

    def record(frame, event, _):
        if event == "call":
            entered.add(frame.f_code.co_filename)

    sys.setprofile(record)
    try:
        run()
    finally:
        sys.setprofile(None)
    return {str(Path(name).relative_to(ROOT)) for name in entered if Path(name).is_relative_to(ROOT / "actors")}


def test_the_architecture_page_names_every_file_that_an_ordinary_document_enters(simulator, tmp_path):
    """From the submit message to the published event. The test plays the broker and the provider's webhook."""
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_DAILY_BUDGET_USD="100") as world:

        def parse_one_document():
            job = world.submit_file(path)
            world.drain()
            world.settle_simulator()
            provider_job_id = get_snapshot(job.job_id).attempt.provider_job_id
            world.handle_event(EventMessage(job_id=job.job_id, provider_job_id=provider_job_id))
            world.drain()
            assert get_snapshot(job.job_id).job.state == JobState.COMPLETED

        path = tmp_path / "letter.pdf"
        path.write_bytes(pdf(2))
        for spec in ACTORS.values():
            pkgutil.resolve_name(spec.function)  # Importing a module is not entering it.
        entered = files_entered(parse_one_document)
    page = (ROOT / "docs" / "contributors" / "architecture.md").read_text()
    section = page.partition("## One document through the code")[2].partition("\n## ")[0]
    assert entered == set(re.findall(r"`(actors/[\w/]+\.py)`", section))
    assert len(entered) <= MAX_FILES
