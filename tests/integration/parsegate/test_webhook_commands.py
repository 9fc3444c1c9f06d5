"""Listings of rejected webhooks."""

from datetime import UTC, datetime

from click.testing import CliRunner
from structlog.testing import capture_logs

from models.admin.rejected_webhooks import Rejection, record_rejections
from models.admin.tokens import TokenScope, create_token
from parsegate.cli import cli
from tests.support.serving_site import site_of


def test_rejections_are_listed_whatever_is_known_about_their_body(simulator, tmp_path):
    now = datetime.now(UTC)
    with capture_logs(), site_of(simulator, tmp_path) as site:
        record_rejections(
            [
                Rejection(now, "003", "too_large"),
                Rejection(now, "003", "bad_signature", body_sha256="a" * 64, body_bytes=1200),
                # A worker rejects a signed event after the gateway has discarded its body.
                Rejection(now, "003", "no_such_parse", body_sha256="b" * 64),
            ]
        )
        token = create_token("operator", TokenScope.ADMIN, now=now)
        environment = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": token}
        result = CliRunner().invoke(cli, ["webhooks", "rejected"], env=environment, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    assert f"1,200 bytes, {'a' * 12}" in result.output
    assert "b" * 12 in result.output
    assert "None" not in result.output
