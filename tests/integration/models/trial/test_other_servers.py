"""Moving a trial aside behind a pooler, with limited privileges, and on an object store."""

import secrets
from urllib.parse import urlsplit

import psycopg
import pytest

from domain.errors import BadSetting
from models.admin.tokens import TokenScope, create_token, find_bearer
from models.db.database import close_connection, open_database, server_now
from models.db.startup import store_url
from models.migrations import migrate
from models.storage.store import Store
from models.trial.open_data import is_trial
from tests.support.data_sets import LIVE, TRIAL, Installation, job_ids
from tests.support.database import state_of
from tests.support.system.pgbouncer import pgbouncer
from tests.support.world import world_of

pytestmark = pytest.mark.tier("full")


@pytest.mark.parametrize("pool_mode", ["transaction", "session"])
def test_a_trial_moves_aside_behind_a_pooler(pool_mode, simulator, tmp_path):
    with (
        state_of("postgresql", tmp_path) as url,
        pgbouncer(url, pool_mode=pool_mode) as pooler,
        world_of(simulator, tmp_path) as world,
    ):
        site = Installation(world, pooler.url)
        site.start(TRIAL)
        job = site.parse()
        site.start(LIVE)
        assert job_ids() == set()
        site.start(TRIAL)
        assert job_ids() == {job.job_id}
        close_connection()


def test_a_user_that_may_not_create_schemas_gets_advice_that_works(postgres_url, simulator, tmp_path):
    user, password, parts = f"user_{secrets.token_hex(4)}", secrets.token_hex(8), urlsplit(postgres_url)
    url = parts._replace(netloc=f"{user}:{password}@{parts.hostname}:{parts.port}").geturl()
    with psycopg.connect(postgres_url, autocommit=True) as admin:
        admin.execute(f"CREATE USER {user} PASSWORD '{password}'; CREATE SCHEMA \"Our data\" AUTHORIZATION {user}")
        try:
            url += "?options=-csearch_path%3D%22Our%5C%20data%22"
            open_database(url)
            migrate()
            with world_of(simulator, tmp_path) as world:
                site = Installation(world, url)
                site.start(TRIAL)
                token = create_token("ours", TokenScope.READ, now=server_now())
                with pytest.raises(BadSetting, match='CREATE SCHEMA "Our data_trial"'):
                    site.start(LIVE)
                admin.execute(f'CREATE SCHEMA "Our data_trial" AUTHORIZATION {user}')
                site.start(LIVE)
                assert not is_trial()
                assert find_bearer(token, server_now()) is not None
        finally:
            close_connection()
            admin.execute(f"DROP OWNED BY {user} CASCADE; DROP USER {user}")


def test_a_trials_objects_move_below_their_own_prefix(s3, simulator, tmp_path, monkeypatch):
    for name, value in s3.environment.items():
        monkeypatch.setenv(name, value)
    with state_of("sqlite", tmp_path) as url, world_of(simulator, tmp_path, PARSEGATE_RESULTS_URL=s3.url) as world:
        site = Installation(world, url)
        site.start(TRIAL)
        job = site.parse()
        Store(s3.url).write_bytes(job.parsed_path, b"simulated")
        Store(s3.url).write_bytes("files/of-an-upload-service.pdf", b"not ours")
        site.start(LIVE)
        assert (site.has_file(job.parsed_path), site.has_file("files/of-an-upload-service.pdf")) == (False, True)
        site.start(TRIAL)
        assert Store(store_url(site.settings)).read(job.parsed_path) == b"simulated"
