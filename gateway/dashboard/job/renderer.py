"""Limits the work of showing documents, so that it cannot delay webhooks, pricing or another tenant's pages."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final, Literal

from gateway.http.bulkhead import Bulkhead
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from parsegate_local.pool import MAX_RENDERERS

WAIT_S: Final = 30.0
_BUSY: Final = Problem(503, "rendering_busy", "Other documents are being rendered. Try again shortly.")

Lane = Literal["previews", "results"]


class Renderer:
    """Runs rendering in threads of its own. Previews and results queue apart, so a slow PDF does not delay its text."""

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(MAX_RENDERERS, "renderer")
        self._lanes = {lane: Bulkhead(MAX_RENDERERS // 2, 1, busy=_BUSY) for lane in ("previews", "results")}

    async def run[T](self, lane: Lane, tenant: str, work: Callable[[], T]) -> T:
        """Run `work`, which must not use the database. Raises a 503 `Problem` if its turn does not come in time."""
        async with self._lanes[lane].permit(tenant, wait_s=WAIT_S):
            return await run_in(self._threads, work)
