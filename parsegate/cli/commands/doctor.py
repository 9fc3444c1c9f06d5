"""The command that looks at an installation and says what is wrong with it."""

from __future__ import annotations

import json
import logging

import click
from pydantic import SecretStr

from domain.config.sources import redact_url
from domain.settings import Settings, is_secret, setting_names, validate_settings
from domain.telemetry.logs import configure_logs
from models.db.startup import database_url, store_url
from parsegate.cli.formatting import sentence

HIDDEN = "********"


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--management", metavar="URL", help="RabbitMQ's management URL, to also check its policies.")
def doctor(as_json: bool, management: str | None) -> None:
    """Check settings and dependencies, and suggest fixes. This changes nothing.

    Example: parsegate doctor
    """
    from parsegate.doctor.checks import examine

    configure_logs(logging.CRITICAL)
    settings, faults = validate_settings()
    if not as_json:
        for name, shown in shown_settings(settings):
            click.echo(f"{name}={shown}")
        click.echo()
    findings = []
    for finding in examine(settings, faults, management):
        findings.append(finding)
        if not as_json:
            fix = f" Fix: {finding.mend}" if finding.mend else ""
            outcome = f"ok, {finding.words}" if finding.well else f"FAILED. {sentence(finding.words)}{fix}"
            click.echo(f"{finding.name}: {outcome}")
    well = all(finding.well for finding in findings)
    if as_json:
        checks = [
            {"name": found.name, "ok": found.well, "message": found.words, "mend": found.mend or None}
            for found in findings
        ]
        click.echo(json.dumps({"ok": well, "checks": checks, "settings": dict(shown_settings(settings))}, indent=2))
    if not well:
        raise click.exceptions.Exit(1)


def shown_settings(settings: Settings) -> list[tuple[str, str]]:
    """Every setting in force by its environment name, secrets masked; defaults that depend on others filled in."""
    filled = {
        "database_url": redact_url(database_url(settings)),
        "results_url": redact_url(store_url(settings)),
        "data_dir": str(settings.data_dir.absolute()),
    }
    return [
        (setting_names(field)[0], filled.get(field) or _shown(field, getattr(settings, field)))
        for field in Settings.model_fields
    ]


def _shown(field: str, value: object) -> str:
    if value is None or value == ():
        return ""
    if field == "amqp_url" and isinstance(value, SecretStr):
        return redact_url(value.get_secret_value())
    if is_secret(field):
        return HIDDEN
    return ",".join(str(part) for part in value) if isinstance(value, tuple) else redact_url(str(value))
