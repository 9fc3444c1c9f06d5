"""Reads a dashboard page without a browser."""

import httpx

from models.admin.tokens import TokenScope


def dashboard_page(gateway, path):
    """Log in as an admin and return the HTML of ``/dashboard/PATH``."""
    with httpx.Client(base_url=gateway.url, headers={"Origin": gateway.url}, timeout=60) as browser:
        browser.post("/dashboard/login", data={"token": gateway.token(TokenScope.ADMIN)})
        return browser.get(f"/dashboard/{path}").raise_for_status().text
