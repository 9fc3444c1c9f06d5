"""What needs a viewer's attention, most urgent first. The home page polls this, so every query must be cheap."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

from domain.errors import ADD_CREDITS
from domain.money.budgets import ASK_ADMINISTRATOR, Period
from domain.ratelimit.breaker import BreakerState
from domain.settings import Mode
from gateway.dashboard.admin.tokens import TOKENS_PATH
from gateway.dashboard.drift_view import DRIFTS_PATH
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.search import UNRESOLVED
from gateway.dashboard.money import BUDGETS_PATH, Formatter, MoneyOverview, Viewer
from gateway.dashboard.purchase_lists import PurchaseLists
from gateway.dashboard.words.labels import MAX_COUNT, counted, counted_jobs, words
from gateway.http.urls import url
from gateway.v1.admin.operations import ModeResponse
from models.admin.credit_outage import is_out_of_credits
from models.admin.gauges import overdue_s
from models.admin.rejected_webhooks import count_recent_rejections
from models.admin.runtime_settings import read_flags
from models.admin.tokens import list_expiring
from models.jobs.unresolved import (
    count_deferred,
    count_unresolved,
    count_waiting_for_credits,
    is_any_waiting_for_budget,
)
from models.money.usage import recent_days
from models.outbox.backlog import count_backlog
from models.outbox.endpoints import count_disabled, list_endpoints
from models.storage.write_check import refuses_uploads

MAX_BUDGETS: Final = 3
MAX_TOKENS: Final = 3
FAILURE_DAYS: Final = 7
OVERDUE_AFTER_S: Final = 300
SERVICE_PATH: Final = "/dashboard/service"


@dataclass(frozen=True)
class Item:
    """A problem, with a link if a page helps to fix it. An urgent one keeps documents from being parsed now."""

    name: str
    title: str
    detail: str
    action: str | None = None
    link: str | None = None
    is_urgent: bool = False


def attention_items(
    viewer: Viewer,
    formatter: Formatter,
    today: MoneyOverview,
    mode: ModeResponse,
    dead_letters: int | None,
    store_problem: str | None,
    purchases: PurchaseLists,
) -> list[Item]:
    """List a viewer's items. `dead_letters` is their number, or None if they could not be counted."""
    items = [
        *_store_items(viewer, store_problem),
        *_provider_items(viewer, mode, formatter),
        *_budget_items(today, mode.mode),
        *_job_items(viewer, formatter, today),
        *_fallback_items(viewer, formatter, purchases),
        *_taken_items(viewer, formatter, purchases, mode.mode),
        *_billing_items(today),
        *_receiver_items(viewer),
        *_token_items(viewer, formatter),
    ]
    if viewer.is_admin:
        items += _operator_items(formatter, dead_letters)
    return sorted(items, key=lambda item: not item.is_urgent)


def _store_items(viewer: Viewer, problem: str | None) -> Iterator[Item]:
    if problem is None:
        return
    if not refuses_uploads(problem):
        detail = problem if viewer.is_admin else "Deleted documents stay in the file store. Tell an admin."
        yield Item("store", "Files cannot be deleted", detail)
        return
    if viewer.is_admin:
        detail = f"{problem.rstrip('.')}. Check the disk or the object store."
    else:
        detail = "Files cannot be stored. Tell an admin."  # The cause may name a host or a bucket.
    yield Item("store", "Uploads are being refused", detail, is_urgent=True)


def _provider_items(viewer: Viewer, mode: ModeResponse, formatter: Formatter) -> Iterator[Item]:
    if mode.mode is Mode.LOCAL:
        return
    if read_flags().is_frozen:
        detail = "The database was restored. Parsing resumes once it has been compared with LlamaParse's jobs."
        yield Item("restored", "Paid parsing is paused", detail, "View status", url(SERVICE_PATH), is_urgent=True)
    if is_out_of_credits(mode.mode, formatter.now):
        until = mode.out_of_credits_until
        when = "with the next job" if until is None else f"at {formatter.time(until)}"
        advice = f"To resume, {ADD_CREDITS}." if viewer.reach.sees_global_money else "Tell an admin."
        detail = f"{advice} Parsegate tries again {when}."
        title = "The LlamaParse account is out of credits"
        yield Item("credits", title, detail, "View status", url(SERVICE_PATH), is_urgent=True)
    stopped = [words(each.endpoint, "endpoint") for each in mode.endpoints if each.state is not BreakerState.CLOSED]
    if any(each.is_key_rejected for each in mode.endpoints):
        detail = "Nothing is sent until Parsegate is restarted with a valid key."
        yield Item("provider", "LlamaParse rejected the API key", detail, "See why", url(SERVICE_PATH), is_urgent=True)
    elif stopped:
        detail = f"Paused until a test call succeeds: {', '.join(stopped).lower()}."
        yield Item("provider", "Calls to LlamaParse are failing", detail, "See why", url(SERVICE_PATH), is_urgent=True)


def _budget_items(today: MoneyOverview, mode: Mode) -> Iterator[Item]:
    if mode is Mode.LOCAL:
        return  # The local parser needs no budget.
    if today.has_no_daily_budget:
        title, detail = "No daily budget is set", "No documents are sent to LlamaParse until an admin sets one."
        if today.is_admin:
            link = url(BUDGETS_PATH, "new", scope="global")
            yield Item("no-budget", title, detail, "Set a budget", link, is_urgent=True)
        else:
            yield Item("no-budget", title, detail, "View budgets", url(BUDGETS_PATH), is_urgent=True)
    low = [budget for level in ("full", "near") for budget in today.budgets if budget.level == level]
    for number, budget in enumerate(low[:MAX_BUDGETS], start=1):
        assert budget.remaining is not None
        is_full = budget.level == "full"
        yield Item(
            name=f"budget-{number}",
            title=f"{budget.name} is used up" if is_full else f"{budget.name} is {budget.percent} used",
            detail=f"{budget.remaining.usd} left until {budget.resets}.",
            action="Raise the limit" if today.is_admin else "View budgets",
            link=url(BUDGETS_PATH, "edit", budget=budget.key) if today.is_admin else url(BUDGETS_PATH),
            is_urgent=is_full,
        )
    if others := low[MAX_BUDGETS:]:
        title = f"{counted(len(others), 'more budget')} running low"
        yield Item("budgets", title, "Close to the limit, or used up.", "View budgets", url(BUDGETS_PATH))
    for users in today.users.values():
        if users.exhausted:
            adjective = "daily" if users.period is Period.DAY else "monthly"
            title = f"{counted(users.exhausted, users.member)} used up their {adjective} budget"
            name = f"{users.member}s-{users.period}"
            link = f"{url(BUDGETS_PATH)}#{name}"
            yield Item(name, title, "The default limit applies.", f"View {users.member}s", link)


def _job_items(viewer: Viewer, formatter: Formatter, today: MoneyOverview) -> Iterator[Item]:
    if deferred := count_deferred(viewer.reach, MAX_COUNT + 1):
        lacks_budget = is_any_waiting_for_budget(viewer.reach)
        if count_waiting_for_credits(viewer.reach, 1):
            lacking = "credits or budget" if lacks_budget else "credits"
            title = f"{counted_jobs(deferred)} waiting for {lacking}"
            detail = "A job starts once the LlamaParse account has credits, if its budget has room."
        elif lacks_budget:
            title = f"{counted_jobs(deferred)} waiting for budget"
            detail = "A job starts when its budget is raised, or at a reset if it fits the whole limit."
            if over_limit := sum(budget.over_limit for budget in today.budgets):
                detail = f"No reset will start {counted_jobs(over_limit)}, only a higher limit."
            if not today.is_admin:
                detail += f" {ASK_ADMINISTRATOR}"
        else:
            title = f"{counted_jobs(deferred)} waiting"
            detail = "A job starts in its turn, or when a duplicate has its pages."
        yield Item("deferred", title, detail, "View jobs", url(JOBS_PATH, state="deferred"))
    first_day = recent_days(formatter.now, FAILURE_DAYS, formatter.zone)[0]
    if failed := count_unresolved(first_day.starts_at, viewer.reach, MAX_COUNT + 1):
        detail = f"Submitted in the last {FAILURE_DAYS} days, and still without a result."
        link = url(JOBS_PATH, state=UNRESOLVED, since=first_day.name)
        yield Item("failed", f"{counted_jobs(failed)} failed", detail, "Review jobs", link)


def _fallback_items(viewer: Viewer, formatter: Formatter, purchases: PurchaseLists) -> Iterator[Item]:
    if count := purchases.fallbacks(viewer.reach, formatter.now).count:
        detail = "The local parser stood in for LlamaParse."
        link = f"{url(SERVICE_PATH)}#fallbacks"
        yield Item("fallbacks", f"{counted_jobs(count)} got a fallback result", detail, "Redo them", link)


def _taken_items(viewer: Viewer, formatter: Formatter, purchases: PurchaseLists, mode: Mode) -> Iterator[Item]:
    if mode is not Mode.LOCAL and (count := purchases.taken(viewer.reach, formatter.now).count):
        detail = "Local mode began while these documents waited for LlamaParse."
        link = f"{url(SERVICE_PATH)}#taken"
        yield Item("taken", f"{counted_jobs(count)} left without a paid result", detail, "Buy them", link)


def _billing_items(today: MoneyOverview) -> Iterator[Item]:
    if today.open_drifts:
        title = counted(today.open_drifts, "unexpected charge")
        detail = "LlamaParse's bill differs from the expected price."
        yield Item("drifts", title, detail, "Review charges", url(DRIFTS_PATH))


def _receiver_items(viewer: Viewer) -> Iterator[Item]:
    if disabled := count_disabled(viewer.reach):
        detail = f"{counted(disabled, 'callback receiver')} disabled after failing for days."
    elif failing := count_backlog(viewer.reach):
        detail = f"{counted(failing, 'event')} failed and will be retried."
    elif list_endpoints(viewer.reach, 1):
        detail = "A callback URL is failing."
    else:
        return
    link = url("/dashboard/deliveries", state="failed")
    yield Item("receivers", "Events are not being delivered", detail, "View deliveries", link)


def _token_items(viewer: Viewer, formatter: Formatter) -> Iterator[Item]:
    """Warn an admin of every token that is about to expire, and other viewers of their own."""
    own_id = None if viewer.is_admin else viewer.bearer.token_id
    tokens = list_expiring(formatter.now, MAX_TOKENS + 1, token_id=own_id)
    for number, token in enumerate(tokens[:MAX_TOKENS], start=1):
        assert token.expires_at is not None
        name = f"token-{number}"
        title = f"Token {token.name} expires at {formatter.time(token.expires_at)}"
        if viewer.is_admin:
            detail = "It is in use. Extend it, or replace and revoke it."
            yield Item(name, title, detail, "View token", url(TOKENS_PATH, token.token_id))
        else:
            yield Item(name, title, "You are logged in with it. Ask an admin to extend or replace it.")
    if len(tokens) > MAX_TOKENS:
        yield Item("tokens", "More tokens expire within a week", "They are in use.", "View tokens", url(TOKENS_PATH))


def _operator_items(formatter: Formatter, dead_letters: int | None) -> Iterator[Item]:
    late_s = overdue_s(formatter.now)
    if late_s > OVERDUE_AFTER_S:
        title = f"Work is {counted(int(late_s // 60), 'minute')} overdue"
        detail = "Check that the scheduler and a worker are running."
        yield Item("overdue", title, detail, "View status", url(SERVICE_PATH), is_urgent=True)
    letters_link = url("/dashboard/dead-letters")
    if dead_letters is None:
        yield Item("letters", "Dead letters cannot be read", "RabbitMQ may be unavailable.", "See why", letters_link)
    elif dead_letters:
        title = f"{counted(dead_letters, 'message')} could not be processed"
        yield Item(
            "letters", title, "Dead letters are kept until you replay or drop them.", "Replay or drop", letters_link
        )
    # Anybody can send an unsigned request. A wrong signature may be a key that differs between processes.
    if count_recent_rejections("signature_wrong", formatter.now - timedelta(days=1)):
        detail = "Seen in the last 24 hours. Check that all processes have the same secret key."
        yield Item("webhooks", "Webhooks had a wrong signature", detail, "View webhooks", url("/dashboard/webhooks"))
