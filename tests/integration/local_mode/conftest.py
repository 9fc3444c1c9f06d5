import pytest

from parsegate.cli.local_memory import installation as users_installation
from tests.integration.local_mode.installation import running_installation


@pytest.fixture(scope="module")
def installation(tmp_path_factory):
    with running_installation(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture
def site(installation, tmp_path, monkeypatch):
    """A server with a key and no documents. The current folder is empty."""
    monkeypatch.chdir(tmp_path)
    installation.reset()
    return installation


@pytest.fixture(params=["own server", "running server"])
def any_site(site, request):
    site.is_own_server = request.param == "own server"
    return site


@pytest.fixture
def use_home(tmp_path, monkeypatch):
    """Gives the commands a home directory. Call it with a name to switch to another."""

    def use(name):
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / name))

    use("state")
    return use


@pytest.fixture
def own_site(site, use_home, monkeypatch):
    """The server runs on the commands' data directory."""
    site.is_own_server = True
    monkeypatch.setattr(users_installation, "uses_server_of_data_dir", lambda _: True)
    return site
