"""`examples/index_pages.py` ends with the living documents, whatever is restarted while they are deleted by hand."""

import json
from random import Random

import psycopg
import pytest

from parsegate_client import Client
from tests.support.provider.simulator_control import make_pdf
from tests.support.system.indexed_pipeline import indexed_pages, indexed_pipeline, publish

pytestmark = [pytest.mark.timeout(1500), pytest.mark.tier("soak")]

DOCUMENTS = 200
SEED = 1
TENANTS = ("default", "acme")
STEP_S = 0.15
"""The pause between steps, so that documents are in every state when a fault strikes."""


class UploadService:
    """Publishes and deletes versions, and knows which of them live."""

    def __init__(self, folder, amqp_url, client):
        self._folder = folder
        self._amqp_url = amqp_url
        self._client = client
        self.messages = {}
        self.living = set()
        self.outcomes = {}

    def publish(self, version):
        if version not in self.messages:
            tenant, document_id = version
            path = make_pdf(self._folder / f"{tenant}-{document_id}.pdf", pages_of(version))
            fields = {"tenant": tenant, "document_id": document_id, "user_id": "ann", "tier": "cost_effective"}
            self.messages[version] = json.dumps(fields | {"source": path.as_uri()})
            self.living.add(version)
        publish(self._amqp_url, self.messages[version])

    def delete(self, version):
        tenant, document_id = version
        outcome = self._client.delete_document(document_id, tenant=tenant, block_unseen=True).outcome
        assert self.outcomes.setdefault(version, outcome) == outcome
        self.living.discard(version)

    def was_uploaded(self, version, request_bodies):
        tenant, document_id = version
        content = (self._folder / f"{tenant}-{document_id}.pdf").read_bytes()
        return any(content in body for body in request_bodies)


def pages_of(version):
    return [f"Page {number} of {' '.join(version)}." for number in (1, 2)]


def life_of(number, service, random):
    """Yield after each step of one document. Both tenants use the same ids."""
    versions = [(TENANTS[number % 2], f"doc{number // 2}-v{count}") for count in range(1, random.randint(1, 3) + 1)]
    for older, version in zip([None, *versions], versions, strict=False):
        service.publish(version)
        yield
        if older is not None:
            service.delete(older)
            yield
    if random.random() < 0.4:
        service.delete(versions[-1])
        yield
    if random.random() < 0.2:
        repeated = random.choice(versions)
        service.publish(repeated)
        if repeated in service.outcomes:
            service.delete(repeated)


def play(service, random, pause):
    """Take the steps of all documents in random order. Half of them follow the same document's last step at once."""
    lives = [life_of(number, service, random) for number in range(DOCUMENTS)]
    while lives:
        life = random.choice(lives)
        try:
            next(life)
            while random.random() < 0.5:
                next(life)
        except StopIteration:
            lives.remove(life)
        pause(STEP_S)


def test_index_ends_with_the_living_versions_and_no_blocked_document_is_uploaded(postgres_url, tmp_path):
    with indexed_pipeline(tmp_path, postgres_url) as pipeline, Client(pipeline.url, pipeline.token) as client:
        service = UploadService(tmp_path, pipeline.rabbitmq.url, client)
        rounds = pipeline.run_with_restarts(lambda pause: play(service, Random(SEED), pause))

        expected = {
            (*version, number): text for version in service.living for number, text in enumerate(pages_of(version), 1)
        }
        assert indexed_pages(pipeline.index_path) == expected

        blocked = {version for version, outcome in service.outcomes.items() if outcome == "blocked"}
        assert set() < blocked < set(service.outcomes)
        uploaded = {version for version in service.messages if service.was_uploaded(version, pipeline.request_bodies)}
        assert uploaded >= service.living
        assert uploaded.isdisjoint(blocked)
        with psycopg.connect(postgres_url) as connection:
            query = "SELECT tenant, split_part(message, ' ', 2) FROM job WHERE reason = 'order_conflict'"
            assert set(connection.execute(query)) >= blocked, "each blocked message is reported"

        pipeline.assert_nothing_broke()
        printed = pipeline.listener.output
        assert all(f"document.parsed {document_id} completed" in printed for _, document_id in service.living)
        print(
            f"{len(service.messages)} versions, {len(service.living)} living, {len(blocked)} blocked, "
            f"{len(uploaded)} uploaded, {rounds} rounds of restarts"
        )
