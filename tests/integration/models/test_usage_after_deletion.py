"""Deleting documents changes no figure of a usage report."""

from datetime import timedelta

import pytest

from domain.reach import EVERYTHING
from domain.wire.messages import Message
from models.jobs.counts import count_by_state
from models.money.stored_entries import store_changed_entries
from models.money.usage import Calendar, GroupBy, UsageFilter, usage_report
from models.storage.erasures import open_erasure
from tests.support.database import KINDS, state_of
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.world import world_of


@pytest.mark.parametrize("kind", KINDS)
def test_paid_reused_and_routed_documents_still_count_after_deletion(kind, simulator, tmp_path):
    with state_of(kind, tmp_path), world_of(simulator, tmp_path) as world:
        path = tmp_path / "report.pdf"
        path.write_bytes(mixed_pdf("pTp"))
        submissions = [{"tags": ["a"]}, {"user_id": "ada"}, {"tier": "agentic", "routing": "auto"}]
        jobs = [world.run_until(world.submit_file(path, **fields)) for fields in submissions]
        calendar = Calendar.from_settings(world.services.settings)
        period = (world.now() - timedelta(days=1), world.now() + timedelta(days=1))
        before = [usage_report(by, UsageFilter(), calendar) for by in GroupBy]
        assert [job.provenance for job in jobs] == ["real", "cached", "mixed"]

        for job in jobs:
            open_erasure(job.document_id, initiator="t", why="asked", now=world.now(), instance="t", exchange=False)
            world.queue.append(Message.for_actor("erase_document", world.now(), document_id=job.document_id))
        world.drain()
        store_changed_entries()

        assert [usage_report(by, UsageFilter(), calendar) for by in GroupBy] == before
        counts = count_by_state(*period, EVERYTHING)
        assert (counts.submitted, counts.deleted) == (3, 3)
