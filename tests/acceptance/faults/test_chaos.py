"""Forty documents go through each scenario of `scripts/chaos`: nothing is lost, paid twice, over budget or forged."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from tests.chaos.__main__ import markdown
from tests.chaos.cluster import CLUSTER, clustered
from tests.chaos.page_ranges import run_page_ranges
from tests.chaos.run import run
from tests.chaos.scenarios import DISTRIBUTED, EMBEDDED, Scenario
from tests.chaos.site import distributed, embedded
from tests.chaos.truth import Row

DOCUMENTS = 40
PATIENCE_S = 5.0
"""Jobs still unfinished after this time are awaited at the end, and so also suffer the later scenarios' faults."""
pytestmark = [pytest.mark.timeout(900), pytest.mark.tier("soak")]


@pytest.fixture(scope="module")
def folder() -> Iterator[Path]:
    """A temporary directory that the PostgreSQL user can traverse, unlike pytest's own."""
    with TemporaryDirectory(prefix="parsegate-chaos-") as name:
        path = Path(name)
        path.chmod(0o711)
        yield path


@pytest.fixture(scope="module")
def rows(folder: Path) -> Mapping[str, Row]:
    """Of all scenarios with separate processes, one after the other on the same servers."""
    with distributed(folder) as site:
        found = run(site, DISTRIBUTED, DOCUMENTS, patience_s=PATIENCE_S, say=print)
    print(markdown(found))
    return {row.scenario: row for row in found}


def check(row: Row) -> None:
    assert row.is_clean, row
    assert row.documents == DOCUMENTS
    assert row.faults > 0


@pytest.mark.parametrize("scenario", DISTRIBUTED, ids=lambda scenario: scenario.name)
def test_guarantees_hold_in_every_scenario(rows: Mapping[str, Row], scenario: Scenario[Any]) -> None:
    check(rows[scenario.name])


def test_guarantees_hold_when_embedded_process_is_killed_repeatedly(tmp_path: Path) -> None:
    with embedded(tmp_path) as site:
        [row] = run(site, EMBEDDED, DOCUMENTS, patience_s=PATIENCE_S, say=print)
    check(row)


def test_split_and_routed_documents_pay_for_each_page_once(folder: Path) -> None:
    (folder / "ranges").mkdir(mode=0o711)
    with distributed(folder / "ranges") as site:
        outcome = run_page_ranges(site, count=15, seconds=25)
    print(outcome)
    assert outcome.problems == []
    assert outcome.faults > 0
    assert outcome.ranged > 0


def test_cluster_survives_losing_one_node_at_a_time(folder: Path) -> None:
    (folder / "cluster").mkdir(mode=0o711)
    with clustered(folder / "cluster") as site:
        [row] = run(site, CLUSTER, DOCUMENTS, patience_s=PATIENCE_S, say=print)
    check(row)
