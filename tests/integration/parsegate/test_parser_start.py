"""A local parser that does not start in time is reported as that, and not as a full disk."""

import pytest

from domain.errors import ParserUnavailable
from domain.settings import read_settings
from models.admin.tokens import TokenScope
from parsegate.cli.parse.server.full_disk import naming_full_disks
from parsegate_client import Client
from parsegate_local.process import child_handle
from tests.support.money import pdf
from tests.support.serving_site import site_of


def test_a_slow_parser_ends_a_run_without_blaming_the_disk(simulator, tmp_path, monkeypatch):
    monkeypatch.setenv("PARSEGATE_DATA_DIR", str(tmp_path))
    with site_of(simulator, tmp_path) as site:
        monkeypatch.setattr(child_handle, "START_TIMEOUT_S", 0)
        monkeypatch.setattr(child_handle.Child, "is_alive", False)  # So no earlier parser is used again.
        site.gateway.client(TokenScope.ADMIN)
        client = Client(str(site.http.base_url), site.gateway.token(TokenScope.ADMIN), max_retries=0)

        with client, pytest.raises(ParserUnavailable) as raised, naming_full_disks(read_settings()):
            client.request("POST", "/v1/quote", files={"file": ("a.pdf", pdf(1))})

    assert "disk" not in str(raised.value)
    assert (raised.value.__cause__.status, raised.value.__cause__.code) == (503, "parser_unavailable")
