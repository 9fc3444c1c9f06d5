"""In data that commit ec9e14f4 wrote, automatic tags are told from requested ones, and privacy's cost is deducted."""

from pathlib import Path

import pytest

from models.admin.tokens import TokenScope
from models.db.database import close_connection, open_database
from models.migrations import migrate
from tests.support.database import KINDS, database_of
from tests.support.gateway_harness import running_gateway
from tests.support.releases import extract_release, run_on_release

pytestmark = pytest.mark.tier("full")

SCRIPT = Path(__file__).with_name("written_by_ec9e14f4.py")


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return extract_release("ec9e14f4", tmp_path_factory.mktemp("release"))


@pytest.mark.parametrize("kind", KINDS)
def test_only_requested_tags_count_and_the_saving_is_the_true_difference(kind, release, simulator, tmp_path):
    with database_of(kind, tmp_path) as url:
        names = run_on_release(release, SCRIPT, url, tmp_path, simulator.base_url)
        open_database(url)
        migrate()
        with running_gateway(tmp_path / "store") as gateway:
            http = gateway.client(TokenScope.ADMIN)
            found = http.post("/v1/local-only/search", json={"sha256": list(names)}).json()["documents"]
            usage = http.get("/v1/usage").json()
        close_connection()
    assert {names[document["sha256"]] for document in found} == {"local.pdf", "tagged.txt", "parsed.csv"}
    assert (usage["saved_credits"], usage["privacy_cost_credits"]) == (20, 10)
