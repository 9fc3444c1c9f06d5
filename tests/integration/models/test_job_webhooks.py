"""LlamaCloud-compatible webhooks distinguish full from partial success."""

import json
from pathlib import Path

import pytest

from domain.job.states import JobState
from llamaparse.simulator import RunningSimulator
from models.outbox.job_webhooks import Webhook, add_webhooks
from models.tables import Delivery
from tests.support.database import state_of
from tests.support.provider.simulator_control import make_pdf
from tests.support.world import world_of


@pytest.mark.parametrize(
    ("pages", "event"), [(["read me", None], "parse.partial_success"), (["read me"], "parse.success")]
)
def test_final_event_reports_full_or_partial_success(
    simulator: RunningSimulator, tmp_path: Path, pages: list[str | None], event: str
) -> None:
    options = {"processing_control": {"job_failure_conditions": {"allowed_page_failure_ratio": 1}}}
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world:
        job = world.submit_file(make_pdf(tmp_path / "some.pdf", pages), options=options)
        add_webhooks(job, [Webhook("https://example.org", [event], "json", "sealed")], world.now())
        assert world.run_until(job).state == JobState.COMPLETED
        (delivery,) = Delivery.select().where(Delivery.target.startswith("webhook:"))
        assert json.loads(delivery.body)["event_type"] == event
