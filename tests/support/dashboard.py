"""Reads a dashboard page without a browser."""

import re
from html import unescape

import httpx

from models.admin.tokens import TokenScope


def dashboard_page(gateway, path):
    """Log in as an admin and return the HTML of ``/dashboard/PATH``."""
    with httpx.Client(base_url=gateway.url, headers={"Origin": gateway.url}, timeout=60) as browser:
        browser.post("/dashboard/login", data={"token": gateway.token(TokenScope.ADMIN)})
        return browser.get(f"/dashboard/{path}").raise_for_status().text


def detail_of(answer: httpx.Response) -> str:
    """The message of an error page, or the error shown above a form."""
    (detail,) = re.findall(r'<p id="(?:detail|fault)"[^>]*>([^<]+)<', answer.text)
    return unescape(detail)


def notice_of(page: str) -> str:
    """The confirmation that a page shows after an action."""
    (notice,) = re.findall(r'<p class="notice"[^>]*>([^<]+)<', page)
    return unescape(notice)


def home(session, **params):
    return session.http.get("/dashboard", params=params).raise_for_status().text


def section(page, name):
    return re.search(rf'<section id="{name}".*?</section>', page, re.DOTALL)[0]


def items(session):
    """The title and link of each item that needs attention, by its name."""
    pattern = r'<li id="([^"]+)".*?<strong>(.*?)</strong>.*?href="([^"]+)"'
    found = re.findall(pattern, section(home(session), "attention"), re.DOTALL)
    return {name: (title, unescape(link)) for name, title, link in found}


def credits_by(page, by):
    table = re.search(rf'<table id="by-{by}".*?</table>', page, re.DOTALL)[0]
    rows = re.findall(r'<th scope="row">(?:<a [^>]*>)?([^<]+).*?([\d,.]+) credits?<', table, re.DOTALL)
    return {unescape(name).strip(): float(amount.replace(",", "")) for name, amount in rows}


def shown(page: str) -> list[str]:
    """The jobs of a list, in its order."""
    return re.findall(r'<tr id="job-([^"]+)">', page)
