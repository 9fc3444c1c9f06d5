"""A world whose files are on S3."""

from dataclasses import replace

import pytest

from models.storage.store import Store
from tests.support.database import state_of
from tests.support.world import world_of


@pytest.fixture
def database_kind():
    return "sqlite"


@pytest.fixture
def world(simulator, s3, tmp_path, database_kind):
    settings = {"PARSEGATE_RESULTS_URL": s3.url, "PARSEGATE_SOURCE_ROOTS": f"{tmp_path},{s3.url}"}
    with state_of(database_kind, tmp_path), world_of(simulator, tmp_path, **settings) as built:
        built.services = replace(built.services, store=Store(s3.url))
        yield built
