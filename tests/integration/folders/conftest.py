import pytest

from tests.integration.folders.history import History
from tests.integration.folders.site import running_site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with running_site(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture
def history(site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return History(site)
