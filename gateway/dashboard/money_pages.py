"""The list of budgets."""

from __future__ import annotations

import re
from typing import Any

import falcon.asgi

from gateway.dashboard.frame import Page, single_param
from gateway.dashboard.money import Formatter, Viewer, load_overview
from gateway.resource import requires
from gateway.v1.admin.operations import ModeResource
from gateway.v1.money.budget import ALL_USERS
from models.admin.tokens import TokenScope


class BudgetsPage(Page):
    """``GET /dashboard/budgets``."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        all_users = ALL_USERS.parse(req)
        released = single_param(req, "released") or ""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            today = load_overview(viewer.bearer, formatter.now, self._settings, all_users=all_users)
            return {
                "today": today,
                "mode": ModeResource(self._dependencies).show().mode,
                "released": int(released) if re.fullmatch(r"[0-9]{1,9}", released) else None,
            }

        await self._render_page(req, resp, "budgets.html", load)
