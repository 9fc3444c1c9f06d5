"""``parsegate demo``: parse the bundled samples end to end against the simulator."""

import logging
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import click
from rich.console import Console

from domain.errors import StoreUnavailable
from domain.job.provenance_labels import ROUTED
from domain.job.states import JobState
from domain.money.amounts import format_usd, to_usd
from domain.settings import read_settings
from domain.telemetry.logs import configure_logs
from models.money.spending import spending_since
from parsegate.cli.connection import connect
from parsegate.cli.tables import job_notes, print_jobs
from parsegate.cli.watch import is_finished, progress_bar
from parsegate.demo.documents import SAMPLES, SCAN, Sample, sample_path
from parsegate.runtime.simulator import SIMULATOR_BUDGET_USD, running_simulator
from parsegate.runtime.stack import running_up
from parsegate_client import Client, JobFailed

TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.05


@click.command()
@click.option("--verbose", is_flag=True, help="Also show the logs.")
def demo(verbose: bool) -> None:
    """Parse the bundled samples with the simulator.

    Runs Parsegate and the simulator in this process on free ports. It ignores your settings and leaves no data behind.

    Example: parsegate demo
    """
    configure_logs(logging.INFO if verbose else logging.ERROR)
    started = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="parsegate-demo-") as folder:
        # Ignore the user's settings, so that the demo can never reach the real provider.
        settings = read_settings({"PARSEGATE_DATA_DIR": folder}, dotenv=None)
        with running_up(settings, "127.0.0.1", 0, running_simulator) as gateway, connect(settings) as client:
            click.echo(f"Parsegate and a LlamaParse simulator are running on {gateway.url}")
            jobs = _parse_samples(client)
            spent = spending_since(datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0))
            problems = [
                text for sample, job in zip(SAMPLES, jobs, strict=True) for text in _find_problems(client, sample, job)
            ]
            highlights = [*_describe_routing(client, jobs), *_describe_scan(client)]
    print_jobs(jobs)
    for line in job_notes(jobs):
        click.echo(line)
    for line in highlights:
        click.echo(line)
    usd_per_credit = settings.prices_at(datetime.now(UTC)).usd_per_credit
    billed = format_usd(to_usd(spent.billed, usd_per_credit))
    reserved = format_usd(to_usd(spent.open, usd_per_credit))
    click.echo(
        f"\nSpent {billed} of a simulated daily budget of {format_usd(SIMULATOR_BUDGET_USD)}. Reserved: {reserved}."
    )
    for text in problems:
        click.echo(text, err=True)
    if problems:
        sys.exit(1)
    failing = sum(sample.expected_state == "failed" for sample in SAMPLES)
    click.echo(
        f"Finished in {time.monotonic() - started:.1f} s: {len(SAMPLES) - failing} documents parsed, "
        f"and {failing} failed on purpose."
    )


def _parse_samples(client: Client) -> list[dict[str, Any]]:
    """Submit every sample and wait for all jobs to finish."""
    names = [sample.filename for sample in SAMPLES]
    with progress_bar(Console(), names, transient=False) as show:
        ids = [_submit(client, sample) for sample in SAMPLES]
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            jobs = [client.job(job_id).raw for job_id in ids]
            show(jobs)
            finished = sum(map(is_finished, jobs))
            if finished == len(jobs):
                return jobs
            if time.monotonic() > deadline:
                raise StoreUnavailable(f"Only {finished} of {len(jobs)} documents finished within {TIMEOUT_S:.0f} s.")
            time.sleep(POLL_S)


def _submit(client: Client, sample: Sample) -> str:
    return client.submit(sample_path(sample), filename=sample.filename, tier=sample.tier, routing=sample.routing).job_id


def _describe_routing(client: Client, jobs: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Show where each page of the routed sample was parsed, and why."""
    for job in jobs:
        if job["local_pages"] and job["state"] == JobState.COMPLETED:
            cost, saved = job["credits"], job["saved_credits"]
            yield f"\n{job['filename']} with routing=auto cost {cost:.15g} credits and saved {saved:.15g}:"
            for page in client.result(job["job_id"]).pages:
                parser = f"{ROUTED} (local parser)" if page.provenance == "local" else "provider"
                yield f"  page {page.page_number}  {parser:21}  {page.reason}"


def _describe_scan(client: Client) -> Iterator[str]:
    """Read the scan with the local parser's OCR, or say what to install for that."""
    yield f"\nThe simulator has no OCR. The local parser on {SCAN.filename}:"
    try:
        result = client.parse(sample_path(SCAN), mode="local", timeout=TIMEOUT_S)
    except JobFailed as error:
        yield f"  {error.job.message}"
        return
    for page in result.pages:
        yield from (f"  {' '.join(line.split())}" for line in (page.error or page.text).splitlines() if line.strip())


def _find_problems(client: Client, sample: Sample, job: Mapping[str, Any]) -> list[str]:
    """Describe how a job's outcome differs from the one expected for its sample."""
    if job["state"] != sample.expected_state or job["reason"] != sample.expected_reason:
        return [
            f"{sample.filename}: {job['state']} ({job['reason']}: {job['message']}), "
            f"expected {sample.expected_state} ({sample.expected_reason})"
        ]
    if job["state"] == JobState.COMPLETED and sample.snippet not in client.result(job["job_id"]).text:
        return [f"{sample.filename}: the result does not contain {sample.snippet!r}"]
    return []
