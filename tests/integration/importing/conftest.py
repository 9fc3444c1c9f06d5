"""A used SQLite installation, and an empty PostgreSQL database whose owner is no superuser."""

from urllib.parse import urlsplit

import psycopg
import pytest

from domain.job.states import JobState
from models.admin.tokens import TokenScope, create_token
from models.importing import target
from models.migrations import migrate
from models.money.stored_entries import store_changed_entries
from models.trial.marker import DataSet, Marker, write_marker
from tests.integration.importing.installations import Move, bound_to, submit_letter
from tests.support.world import SECRET_KEY, world_of


@pytest.fixture
def owner_url(postgres_url):
    parts = urlsplit(postgres_url)
    name = parts.path.removeprefix("/")
    with psycopg.connect(postgres_url, autocommit=True) as admin:
        admin.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'owner-password'; ALTER DATABASE {name} OWNER TO {name}")
        yield f"postgresql://{name}:owner-password@{parts.hostname}:{parts.port}/{name}"
        admin.execute(f"REASSIGN OWNED BY {name} TO CURRENT_USER; DROP ROLE {name}")


@pytest.fixture
def unused(tmp_path, owner_url, monkeypatch):
    """A move from a folder that has only its key. The import does not wait to see whether the target is running."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(target, "LISTEN_S", 0)
    move = Move(tmp_path / "old", tmp_path / "new", owner_url)
    move.old.mkdir()
    (move.old / "secret-key").write_text(SECRET_KEY)
    return move


@pytest.fixture
def move(unused, simulator):
    """The source has a token, and a completed, a running and a received job."""
    with bound_to(unused.old_url):
        migrate()
        write_marker(Marker(DataSet.LIVE, DataSet.LIVE))
        with world_of(simulator, unused.old) as world:
            (unused.old / "admin-token").write_text(create_token("admin", TokenScope.ADMIN, now=world.now()))
            world.run_until(submit_letter(world, "completed"))
            world.run_until(submit_letter(world, "running"), JobState.PARSING)
            submit_letter(world, "received")
        store_changed_entries()
    return unused
