import pytest

from gateway import job_watcher
from gateway.ocr import waiting
from tests.support.ocr import ocr_site


@pytest.fixture(autouse=True)
def fast_polling(monkeypatch):
    monkeypatch.setattr(job_watcher, "POLL_INTERVAL_S", 0.005)
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 20)


@pytest.fixture
def site(simulator, tmp_path):
    with ocr_site(simulator, tmp_path) as opened:
        yield opened
