"""Hostile requests against a running Parsegate, embedded and over RabbitMQ and PostgreSQL.

Each is met by one whole answer below 500, or a closed connection where it was no request, within 10 s, and without a
word about what is inside. Afterwards the process is healthy, ready and fast, and its log has no traceback, secret or
token. The tables of attacks, by kind, are in `tests.support.hostile`: `http`, `texts`, `urls` and
`tests.support.hostile.forms`.
"""

from collections.abc import Iterator

import pytest

from tests.conftest import fresh_database, fresh_vhost
from tests.support.decoy import SECOND_LOOPBACK
from tests.support.hostile import forms, http, texts, urls
from tests.support.hostile.target import Corpus, Target, check_afterwards, check_log, run_all, running_target
from tests.support.system.raw_server import RawServer, answering, reply

pytestmark = pytest.mark.tier("soak")

KINDS: dict[str, tuple[Corpus, int]] = {
    "two ways to read a length": (http.framing, 200),
    "odd first lines": (http.lines, 45),
    "requests in a row, promises and upgrades": (http.streams, 25),
    "signatures": (texts.signatures, 100),
    "JSON": (texts.json_bodies, 450),
    "ids": (texts.ids, 750),
    "parameters": (texts.queries, 650),
    "headers": (texts.headers, 150),
    "hosts": (texts.hosts, 12),
    "forms": (forms.forms, 200),
    "lengths that lie": (forms.lies, 40),
}
"""What there is of each kind, and how many at least: a table that lost its rows would find nothing."""


@pytest.fixture(scope="module")
def allowed_url() -> Iterator[str]:
    """A document at the one private address that the target may use."""
    with RawServer(answering(reply(200, "A note.")), host=SECOND_LOOPBACK) as server:
        yield f"{server.url}/a.txt"


@pytest.fixture(scope="module", params=["embedded", "servers"])
def target(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    folder = tmp_path_factory.mktemp(f"hostile-{request.param}")
    allowed = {"PARSEGATE_PRIVATE_HOSTS": SECOND_LOOPBACK}
    if request.param == "embedded":
        with running_target(folder, allowed) as running:
            yield running
        return
    with fresh_database() as database, fresh_vhost() as broker:
        settings = allowed | {"PARSEGATE_DATABASE_URL": database, "PARSEGATE_AMQP_URL": broker}
        with running_target(folder, settings) as running:
            yield running


@pytest.mark.parametrize("kind", KINDS)
def test_hostile_requests(target: Target, kind: str) -> None:
    corpus, at_least = KINDS[kind]
    attacks = corpus(target)
    assert len(attacks) >= at_least
    run_all(target, attacks)
    check_log(target)


def test_private_and_malformed_urls_are_refused(target: Target, allowed_url: str, decoy: RawServer) -> None:
    file = target.folder / "private.txt"
    file.write_text("Private.")
    refused = frozenset({400, 422})  # 400 for a NUL, which is rejected before the URL is looked at
    for url in urls.refused_urls(decoy.port, file):
        run_all(target, urls.requests_with(target, url, allowed_url, refused))
    # With an allowed URL the same requests succeed, so it was the URL that got them refused.
    accepted = urls.requests_with(target, allowed_url, allowed_url, frozenset({200, 202}))
    run_all(target, [one for one in accepted if "source_url of a quote" not in one.name])  # a quote fetches nothing
    check_log(target)


def test_healthy_and_fast_afterwards(target: Target) -> None:
    """The last one: after all of the above."""
    check_afterwards(target)
