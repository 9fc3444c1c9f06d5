"""``parsegate doctor``: check an installation and report its problems."""

import logging

import click
from pydantic import SecretStr

from domain.config.sources import redact_url
from domain.settings import Settings, is_secret, setting_names, validate_settings
from domain.telemetry.logs import configure_logs
from models.db.locations import configured_store_url, database_url
from parsegate.cli.data_choice import reads_data
from parsegate.cli.formatting import sentence
from parsegate.cli.output import json_option, print_json, print_location_warnings
lazy from parsegate.doctor.checks import run_checks
lazy from parsegate.doctor.findings import Finding

MASK = "********"


@click.command()
@json_option
@click.option("--management", metavar="URL", help="RabbitMQ's management URL, to also check its policies.")
@reads_data
def doctor(as_json: bool, management: str | None) -> None:
    """Check settings and dependencies, and suggest fixes. This changes nothing.

    Example: parsegate doctor
    """
    configure_logs(logging.CRITICAL)
    settings, errors = validate_settings()
    print_location_warnings(settings)
    findings = []
    for finding in run_checks(settings, errors, management):
        findings.append(finding)
        if not as_json:
            click.echo(f"{finding.name}: {_describe(finding)}")
    ok = all(finding.ok for finding in findings)
    if as_json:
        checks = [
            {"name": result.name, "ok": result.ok, "message": result.message, "mend": result.fix or None}
            for result in findings
        ]
        print_json({"ok": ok, "checks": checks, "settings": dict(display_settings(settings))})
    else:
        click.echo()
        for name, value in display_settings(settings):
            click.echo(f"{name}={value}")
    if not ok:
        raise click.exceptions.Exit(1)


def _describe(finding: Finding) -> str:
    if finding.ok and not finding.is_warning:
        return f"ok, {finding.message}"
    fix = f" Fix: {finding.fix}" if finding.fix else ""
    outcome = "WARNING," if finding.is_warning else "FAILED."
    return f"{outcome} {sentence(finding.message)}{fix}"


def display_settings(settings: Settings) -> list[tuple[str, str]]:
    """Return each effective setting by its environment name, with secrets masked and derived defaults filled in."""
    derived = {
        "database_url": redact_url(database_url(settings)),
        "results_url": redact_url(configured_store_url(settings)),
        "data_dir": str(settings.data_dir.absolute()),
    }
    return [
        (setting_names(field)[0], derived.get(field) or _display_value(field, getattr(settings, field)))
        for field in Settings.model_fields
    ]


def _display_value(field: str, value: object) -> str:
    if value is None or value == ():
        return ""
    if field == "amqp_url" and isinstance(value, SecretStr):
        return redact_url(value.get_secret_value())
    if is_secret(field):
        return MASK
    return ",".join(str(part) for part in value) if isinstance(value, tuple) else redact_url(str(value))
