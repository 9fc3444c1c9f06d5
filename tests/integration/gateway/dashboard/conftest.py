"""Logged-in sessions on a gateway whose clock stands still."""

from collections.abc import Iterator
from contextlib import ExitStack
from uuid import uuid4

import pytest

from models.admin.tokens import TokenScope, create_token
from tests.browser.day import NOON
from tests.support.dashboard_visitor import Visitor
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import RecordingPublisher, running_gateway, settings_of


class Site:
    """A gateway at `NOON` in Berlin that takes files of up to 1 MB."""

    def __init__(self, gateway, publisher, stack):
        self.gateway, self.publisher, self._stack = gateway, publisher, stack

    def log_in(self, scope=TokenScope.ADMIN, name=None, **token_options):
        session = LoggedIn(self.gateway)
        self._stack.enter_context(session.http)
        session.log_in(create_token(name or f"{scope}-{uuid4()}", scope, now=NOON, **token_options))
        session.key = session.form_key()
        return session


class LoggedIn(Visitor):
    key: str

    def get(self, path, **params):
        return self.http.get(f"/dashboard/{path}", params=params or None)

    def send(self, path, **fields):
        return self.post(f"/dashboard/{path}", {"form_key": self.key, **fields})


@pytest.fixture
def site_settings():
    return {}


@pytest.fixture(params=KINDS)
def site(request, tmp_path, site_settings) -> Iterator[Site]:
    settings = settings_of(PARSEGATE_BUDGET_TIMEZONE="Europe/Berlin", PARSEGATE_MAX_FILE_MB="1", **site_settings)
    publisher = RecordingPublisher()
    with (
        state_of(request.param, tmp_path),
        running_gateway(
            tmp_path / "store", settings=settings, clock=lambda: NOON, publisher=lambda _: publisher
        ) as gateway,
        ExitStack() as stack,
    ):
        yield Site(gateway, publisher, stack)
