"""The index and the store end with the highest living versions, whatever is restarted while messages arrive."""

import json
from random import Random

import httpx
import psycopg
import pytest

from tests.support.provider.simulator_control import make_pdf
from tests.support.releases import extract_release
from tests.support.system.indexed_pipeline import LIMIT_S, indexed_pages, indexed_pipeline, publish
from tests.support.system.servers import ROOT
from tests.support.versions import living_version, random_messages
from tests.support.waiting import until

pytestmark = [pytest.mark.timeout(1500), pytest.mark.tier("soak")]

FILES = 100
TENANTS = ("default", "acme")
STEP_S = 0.15
"""The pause between messages, so that versions are in every state when a fault strikes."""
BEFORE_VERSIONS = "07973a22"
"""A release whose consumers know nothing of versions."""
UNSETTLED = "SELECT 1 FROM erasure WHERE finished_at IS NULL UNION SELECT 1 FROM attempt WHERE settled_at IS NULL"
DEADLOCKS = "SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()"


def shuffled_messages(histories, folder, random):
    """Every message once or twice. A file's follow each other closely, but may overtake each other."""
    timed = []
    for (tenant, name), history in histories.items():
        start = random.uniform(0, FILES)
        for version, text in history:
            fields = {"tenant": tenant, "user_id": "ann", "version_of": name, "version": version}
            if text is None:
                fields["delete"] = True
            else:
                path = folder / f"{tenant}-{name}-{text}.pdf"
                fields["source"] = (path if path.exists() else make_pdf(path, [f"{tenant} {name} {text}"])).as_uri()
            for _ in range(random.randint(1, 2)):
                timed.append((start + version * 2 + random.expovariate(0.3), json.dumps(fields)))
    return [body for _, body in sorted(timed)]


def query(postgres_url, sql):
    with psycopg.connect(postgres_url) as connection:
        return connection.execute(sql).fetchall()


@pytest.mark.parametrize(("seed", "release"), [(1, None), (2, BEFORE_VERSIONS)])
def test_index_and_store_end_with_the_highest_living_versions(postgres_url, tmp_path, tmp_path_factory, seed, release):
    random = Random(seed)
    histories = {(TENANTS[number % 2], f"file{number // 2}"): random_messages(random) for number in range(FILES)}
    messages = shuffled_messages(histories, tmp_path, random)
    source = ROOT if release is None else extract_release(release, tmp_path_factory.mktemp("release"))
    with indexed_pipeline(tmp_path, postgres_url, source / "examples") as pipeline:

        def play(pause):
            for body in messages:
                publish(pipeline.rabbitmq.url, body)
                pause(STEP_S)

        rounds = pipeline.run_with_restarts(play)
        until(lambda: not query(postgres_url, UNSETTLED), LIMIT_S, what="a deletion or a bill is left")

        living = {file: living_version(history) for file, history in histories.items() if living_version(history)}
        expected = {
            (tenant, f"{name}@{version}", 1): f"{tenant} {name} {text}"
            for (tenant, name), (version, text) in living.items()
        }
        assert indexed_pages(pipeline.index_path) == expected
        is_stored = "deleted_at IS NULL AND source IS NOT NULL"
        stored = query(postgres_url, f"SELECT tenant, external_id, document_id FROM document WHERE {is_stored}")
        assert {(tenant, document_id, 1) for tenant, document_id, _ in stored} == set(expected)
        in_store = {path.stem for path in tmp_path.glob("**/files/user/**/*") if path.is_file()}
        assert in_store == {str(internal_id) for _, _, internal_id in stored}

        stats = httpx.get(f"{pipeline.simulator.base_url}/_sim/stats").json()
        ledger = query(postgres_url, "SELECT sum(spent), sum(reserved) FROM budget_window WHERE budget = 'global/day'")
        assert ledger == [(stats["credits_billed"] * 1000, 0)]
        assert query(postgres_url, DEADLOCKS) == [(0,)]
        pipeline.assert_nothing_broke()
        assert all(f"document.parsed {document_id} " in pipeline.listener.output for _, document_id, _ in expected)
        print(f"{len(messages)} messages, {len(living)} living, {stats['jobs_created']} bought, {rounds} rounds")
