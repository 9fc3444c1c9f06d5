import pytest

from models.money.ledger_check import find_ledger_inconsistencies
from tests.support.database import KINDS
from tests.support.serving_site import site_of
from tests.support.versions import VersionedUploads


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    # The gateway needs only to know that there is an exchange. Nothing connects to this address.
    settings = {"PARSEGATE_AMQP_URL": "amqp://127.0.0.1:9/v", "PARSEGATE_RETENTION_DAYS": "1"}
    with site_of(simulator, tmp_path, kind=request.param, **settings) as built:
        yield built
        assert find_ledger_inconsistencies() == []


@pytest.fixture
def uploads(site):
    return VersionedUploads(site.world)
