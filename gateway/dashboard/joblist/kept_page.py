"""The address of the reviews and outcomes of actions on many jobs or files. ``history.js`` keeps their content."""

from typing import Final

import falcon.asgi

from gateway.dashboard.frame import Page
from gateway.dashboard.job_view import JOBS_PATH
from gateway.resource import requires
from models.admin.tokens import TokenScope

KEPT_PATH: Final = f"{JOBS_PATH}/kept"


class KeptPage(Page):
    """``GET /dashboard/jobs/kept``."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the frame that the browser fills in after Back or a reload."""
        await self._render_page(req, resp, "joblist/kept.html", lambda *_: {"is_restored": True})
