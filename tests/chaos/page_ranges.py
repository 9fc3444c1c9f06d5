"""Split and routed documents go through killed processes and lost responses, on a budget that grows in small steps."""

import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from random import Random
from typing import Any

import httpx

from tests.chaos.run import EVER, LIMIT_S, POLL_S
from tests.chaos.scenarios import kill_processes
from tests.chaos.site import BUDGET_S, Distributed
from tests.chaos.submissions import PRICES
from tests.chaos.truth import has_ended, jobs_since
from tests.support.samples.mixed_pdfs import marker, mixed_pdf
from tests.support.waiting import until

TIER = "cost_effective"
LAYOUTS = ("pTppT", "ppp", "TpT" * 8, "p" * 22, "TTp" * 8)
STEP_PAGES = 12
"""The pages that each rise of the budget pays for: fewer than a long document needs."""
FAULTS = {"create-answer-lost": 0.2, "webhook-lost": 0.3, "webhook-doubled": 0.3}


@dataclass(frozen=True)
class Document:
    name: str
    layout: str
    is_routed: bool

    @property
    def provenances(self) -> list[str]:
        return ["local" if self.is_routed and kind == "p" else "real" for kind in self.layout]

    @property
    def credits(self) -> int:
        """The price of each page that the provider must parse, once."""
        return self.provenances.count("real") * PRICES[TIER]


@dataclass(frozen=True)
class ChaosReport:
    """`ranged` counts the documents that took several provider jobs. `problems` has a sentence for each violation."""

    faults: int
    ranged: int
    problems: Sequence[str]


def run_page_ranges(site: Distributed, count: int, seconds: float) -> ChaosReport:
    """Submit `count` documents during faults that last `seconds`, and compare the results with the provider's bill."""
    documents = [
        Document(f"report {number}", LAYOUTS[number % len(LAYOUTS)], number % 3 > 0) for number in range(count)
    ]
    total, step = sum(document.credits for document in documents), STEP_PAGES * PRICES[TIER]
    site.limit(step)
    site.simulator.put("/_sim/faults", json=FAULTS).raise_for_status()
    problems, deadline = [], time.monotonic() + seconds + LIMIT_S
    with ThreadPoolExecutor(2) as pool:
        killing = pool.submit(kill_processes, site, seconds, Random(count))
        sending = pool.submit(lambda: [until(lambda one=one: _submit(site, one), BUDGET_S) for one in documents])
        jobs: list[Mapping[str, Any]] = []
        while len(jobs) < count or not all(has_ended(job, site.stats()) for job in jobs):
            assert time.monotonic() < deadline, [(job["filename"], job["state"], job["message"]) for job in jobs]
            time.sleep(POLL_S)
            if (billed := site.stats()["credits_billed"]) > site.limited_to:
                problems.append(f"{billed} credits were billed on a budget of {site.limited_to}")
            with suppress(httpx.HTTPError):
                jobs = list(jobs_since(site.http, EVER))
                # Room beyond the total lets a page that is paid for twice show up on the bill.
                site.limit(max(site.limited_to, min(site.taken() + step, 2 * total)))
        sending.result()
        kills = killing.result().faults
    until(lambda: _is_up(site), BUDGET_S)
    assert not site.supervisor.crashes, "\n".join(site.supervisor.crashes)
    stats, by_name = site.stats(), {job["document_id"]: job for job in jobs}
    problems += [text for one in documents for text in _find_problems(site, one, by_name[one.name], stats)]
    if stats["credits_billed"] != total:
        problems.append(f"{stats['credits_billed']} credits were billed instead of {total}")
    return ChaosReport(kills + site.struck(), sum(made > 1 for made in stats["by_parsegate_job"].values()), problems)


def _submit(site: Distributed, document: Document) -> bool:
    routing = "auto" if document.is_routed else "provider"
    form = {"tier": TIER, "document_id": document.name, "split": "true", "routing": routing}
    file = (f"{document.name}.pdf", mixed_pdf(document.layout, document.name))
    try:
        response = site.http.post("/v1/documents", files={"file": file}, data=form)
    except httpx.TransportError:
        return False
    assert response.status_code in {202, 503}, response.text
    return response.status_code == 202


def _is_up(site: Distributed) -> bool:
    with suppress(httpx.TransportError):
        return site.http.get("/healthz").is_success
    return False


def _find_problems(
    site: Distributed, document: Document, job: Mapping[str, Any], stats: Mapping[str, Any]
) -> Iterator[str]:
    if job["state"] != "completed" or job["warnings"]:
        yield f"{document.name}: {job['state']}, {job['message']}, {job['warnings']}"
        return
    if (billed := stats["credits_by_job"].get(job["job_id"], 0)) != document.credits:
        yield f"{document.name}: billed {billed} credits instead of {document.credits}"
    pages = site.http.get(f"/v1/documents/{job['job_id']}/result?format=json").raise_for_status().json()["pages"]
    found = [(page["page_number"], page["provenance"]) for page in pages]
    if found != list(enumerate(document.provenances, start=1)):
        yield f"{document.name}: has the pages {found}"
    if wrong := [
        page["page_number"] for page in pages if marker(page["page_number"], document.name) not in page["text"]
    ]:
        yield f"{document.name}: pages {wrong} have another page's text"
