import pytest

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
