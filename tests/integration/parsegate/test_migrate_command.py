"""`db migrate` does not change the schema under a running server."""

import pytest
from click.testing import CliRunner

from domain.errors import WrongSchema
from models import migrations
from models.db.database import close_connection, open_database
from parsegate.cli import cli
from parsegate.runtime.data_folder import lock_data_dir


@pytest.fixture
def run(tmp_path):
    url = f"sqlite:///{tmp_path / 'state.db'}"
    runner = CliRunner(env={"PARSEGATE_DATA_DIR": str(tmp_path), "PARSEGATE_DATABASE_URL": url})
    open_database(url)
    yield lambda *arguments: runner.invoke(cli, arguments)
    close_connection()


def test_an_older_schema_is_upgraded_only_once_its_server_has_stopped(run, tmp_path):
    older = migrations.steps()[:-1]
    migrations.migrate(older)
    close_connection()

    with lock_data_dir(tmp_path):
        assert "Stop every" in str(run("token", "list").exception)
        refused = run("db", "migrate")

    assert isinstance(refused.exception, WrongSchema)
    assert str(tmp_path) in str(refused.exception)
    assert migrations.applied() == older[-1][0]
    close_connection()
    assert run("db", "migrate").exit_code == 0
    assert migrations.applied() == migrations.newest()


def test_an_empty_or_current_database_is_accepted_beside_a_server(run, tmp_path):
    with lock_data_dir(tmp_path):
        assert [run("db", "migrate").exit_code for _ in range(2)] == [0, 0]
    assert migrations.applied() == migrations.newest()
