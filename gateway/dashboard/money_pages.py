"""The list of budgets."""

import re
from typing import Any

import falcon.asgi

from domain.money.budgets import parse_budget_key
from gateway.dashboard.frame import Page, single_param, text_params
from gateway.dashboard.money import Formatter, Viewer, load_overview
from gateway.resource import requires
from gateway.v1.admin.operations import ModeResource
from gateway.v1.money.budget import ALL_USERS
from models.admin.tokens import TokenScope
from models.admin.unknown_names import budget_note, idle_budget_note


class BudgetsPage(Page):
    """``GET /dashboard/budgets``."""

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        all_users = ALL_USERS.parse(req)
        released = single_param(req, "released") or ""
        saved = text_params(req, ["budget"])["budget"]

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            today = load_overview(viewer.bearer, formatter.now, self._settings, all_users=all_users)
            checked = [budget.key for budget in today.budgets] if viewer.is_admin else []
            return {
                "today": today,
                "idle_notes": {key: idle_budget_note(parse_budget_key(key)) for key in checked},
                "mode": ModeResource(self._dependencies).show().mode,
                "released": int(released) if re.fullmatch(r"[0-9]{1,9}", released) else None,
                "unused_note": budget_note(parse_budget_key(saved)) if saved and viewer.is_admin else None,
            }

        await self._render_page(req, resp, "budgets.html", load)
