"""``parsegate live-check``: test the real provider before going live."""

import logging
import platform
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from importlib.metadata import version
from typing import Final

import click
from pydantic import SecretStr

from domain.config.sources import SECRET_KEY_FILE, redact_url
from domain.errors import BadSetting
from domain.money.amounts import format_credits_with_unit, format_usd, to_credits, to_usd
from domain.settings import DEFAULT_BASE_URL, read_settings
from domain.telemetry.logs import configure_logs
from parsegate.cli.output import json_option, print_json
from parsegate.runtime.data_folder import read_secret_keys
from parsegate.runtime.database import existing_database
lazy from llamaparse.adapter import LlamaParseProvider
lazy from llamaparse.client import LlamaParseClient
lazy from llamaparse.identity import probe_is_simulator
lazy from parsegate.doctor.live_check import LiveCheck, LiveFinding, max_cost
lazy from parsegate.doctor.live_limit import CallLimit
lazy from parsegate.doctor.live_session import LiveRun

REGIONS: Final = {DEFAULT_BASE_URL: "LlamaCloud US", "https://api.cloud.eu.llamaindex.ai": "LlamaCloud EU"}
SIMULATOR_NOTE: Final = "This check ran against the simulator, so it says nothing about LlamaParse."
SHARING_NOTE: Final = "This report contains no keys, links or ids. You can paste it into a bug report."


@click.command("live-check")
@click.option("--yes", is_flag=True, help="Accept the cost without confirmation.")
@click.option("--wait", "wait_s", type=click.FloatRange(1, 3600), default=120, help="Seconds to wait for each step.")
@json_option
def live_check(yes: bool, wait_s: float, as_json: bool) -> None:
    """Test the real provider, and print a report that is safe to paste into a bug report.

    It checks the key, price, result, webhook, list and cancellation, and that a routed job pays only for its hard page.
    It observes what the provider does with the same file twice, a failed job, Markdown on fast, a spreadsheet, a
    sheet with more than 64 KB of text, a picture in Markdown, a download link and Parsegate's metadata. Its requests
    are built as a worker builds them.

    It states its maximum cost and asks before it pays; no budget counts that cost. With PARSEGATE_PUBLIC_URL, start
    the gateway and a worker first: the event must reach them. It keeps within PARSEGATE_HOURLY_LIMIT, but does not
    count a running server's calls. Exit status 1 means that a check differs.

    Example: parsegate live-check
    """
    configure_logs(logging.CRITICAL)
    settings, now = read_settings(), datetime.now(UTC)
    if settings.api_key is None:
        raise BadSetting("LLAMA_CLOUD_API_KEY is not set. Set it to the key that you want to test.")
    prices = settings.prices_at(now)
    maximum = max_cost(prices)
    cost = f"{format_credits_with_unit(maximum)} ({format_usd(to_usd(maximum, prices.usd_per_credit))})"
    if not yes:
        question = f"This check costs at most {cost} at {redact_url(settings.base_url)}. Continue?"
        click.confirm(question, abort=True, err=True)
    is_simulator = bool(probe_is_simulator(settings.base_url, settings.proxies))
    environment = {
        "parsegate": version("parsegate"),
        "python": platform.python_version(),
        "provider": "the simulator" if is_simulator else REGIONS.get(settings.base_url.rstrip("/"), "a custom address"),
        "date": now.date().isoformat(),
    }
    title = "Parsegate {parsegate} (Python {python}): live check of {provider} on {date}".format_map(environment)
    if (proxy := settings.proxies.for_url(settings.base_url)) is not None:
        environment["proxy"] = proxy.variable  # not its address: the report is meant to be shared
        title += f", through the proxy in {proxy.variable}"
    waits = " It waits as needed for PARSEGATE_HOURLY_LIMIT, which can take minutes." if settings.hourly_limit else ""
    click.echo(f"{title}\nIt costs at most {cost} at the configured prices.{waits}\n", err=as_json)
    findings = []
    api_key = settings.api_key.get_secret_value()
    if settings.public_url is not None and not settings.secret_key:
        stored_keys = read_secret_keys(settings.data_dir / SECRET_KEY_FILE)
        settings = settings.model_copy(update={"secret_key": tuple(map(SecretStr, stored_keys))})
    with ExitStack() as stack:
        if settings.public_url is not None:
            stack.enter_context(existing_database(settings))
        limit = CallLimit(settings.hourly_limit or ())
        client = LlamaParseClient(settings.base_url, api_key, proxies=settings.proxies, permit=limit.permit)
        provider = stack.enter_context(closing(LlamaParseProvider(client, private_hosts=settings.private_hosts)))
        session = LiveRun(settings, provider, prices, wait_s, limit)
        for finding in LiveCheck(session).run():
            findings.append(finding)
            if not as_json:
                click.echo(_format_finding(finding))
    differing = sum(not finding.ok for finding in findings)
    billed = sum(filter(None, session.billed.values()))
    if as_json:
        costs = {"max_credits": float(to_credits(maximum)), "reported_credits": float(to_credits(billed))}
        checks = [
            {"name": item.name, "well": item.ok, "words": item.message, "mend": item.fix, "observed": item.observed}
            for item in findings
        ]
        print_json({"ok": not differing, **environment, **costs, "checks": checks})
    else:
        click.echo(
            f"\nChecks that differ: {differing} of {len(findings)}. Usage reported: {format_credits_with_unit(billed)}."
        )
        click.echo(SIMULATOR_NOTE if is_simulator else SHARING_NOTE)
    if differing:
        raise click.exceptions.Exit(1)


def _format_finding(finding: LiveFinding) -> str:
    if not finding.ok:
        return f"{finding.name}: DIFFERS, {finding.message.rstrip('.')}; {finding.fix}"
    verdict = "skipped" if finding.observed == "skipped" else "ok"
    if finding.fix:
        return f"{finding.name}: {verdict}, {finding.message.rstrip('.')}; {finding.fix}"
    return f"{finding.name}: {verdict}, {finding.message}"
