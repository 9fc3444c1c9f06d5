"""Listing, replaying and dropping dead letters from the command line."""

import json
from pathlib import Path
from typing import Any
from uuid import uuid4

from tests.support.dead_letters import dead_letter_queues
from tests.support.samples.documents import one_document
from tests.support.samples.fifty_documents import LIMIT_S, check_result, submit_message
from tests.support.system.installation import Installation, Start, installation, run_to_end
from tests.support.waiting import until

WORKER_WITHOUT_SUBMIT = ("worker", "--queues", "budget-check,parse,result-ingest,notify")
"""A worker that skips the submit queue, so that the test can consume from it."""


def test_dead_lettered_submission_is_listed_replayed_and_parsed(
    start_program: Start, fresh_amqp_url: str, postgres_url: str, tmp_path: Path
) -> None:
    document, document_id = one_document(tmp_path), uuid4()
    with installation(start_program, fresh_amqp_url, postgres_url, tmp_path, workers=[WORKER_WITHOUT_SUBMIT]) as system:

        def run(*arguments: str) -> str:
            return run_to_end(start_program("dead-letters", *arguments, environment=client_of(system)))

        with dead_letter_queues(fresh_amqp_url) as dead_queues:
            dead_queues.exceed_delivery_limit("submit", submit_message(document, "fast", document_id))
        # A new scheduler checks dead letters at startup; the running one could take a minute.
        start_program("clock", environment=system.settings)
        failed = until(lambda: listed(system, state="failed"), LIMIT_S)
        assert (failed["document_id"], failed["reason"]) == (str(document_id), "dead_letter")
        assert system.job_of(document_id) == failed["job_id"]
        start_program("worker", "--queues", "submit", environment=system.settings).wait_for("worker ready")
        system.publish(b"not json")
        until(lambda: len(dead_letters(system)) == 2, LIMIT_S)
        letters = {one["document_id"]: one["id"] for one in json.loads(run("list", "--json"))["items"]}
        table = run("list")
        assert all(letter_id in table for letter_id in letters.values())
        shown = run("show", letters[str(document_id)])
        assert document.filename in shown
        assert "delivery_limit" in shown
        [replayed] = json.loads(run("replay", letters[str(document_id)], "--json"))
        assert replayed["cost"]["credits"] is None
        check_result(system.http, document, until(lambda: listed(system, state="completed"), LIMIT_S))
        assert letters[None] in run("drop", letters[None])
        assert dead_letters(system) == []
        assert len(run("list").splitlines()) == 1


def client_of(system: Installation) -> dict[str, str]:
    """What a client command needs to know."""
    token = system.http.headers["Authorization"].removeprefix("Bearer ")
    return {"PARSEGATE_URL": str(system.http.base_url), "PARSEGATE_TOKEN": token}


def dead_letters(system: Installation) -> list[Any]:
    """All of them."""
    return list(system.http.get("/v1/dead-letters").raise_for_status().json()["items"])


def listed(system: Installation, **wanted: str) -> Any:
    """The newest job that fits, or None."""
    items = system.http.get("/v1/documents", params=wanted).raise_for_status().json()["items"]
    return items[0] if items else None
