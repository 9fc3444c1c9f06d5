"""Predicts the saving that each document of a quote would report as a job."""

from datetime import datetime

from domain.job.submission import Submission
from domain.money.savings import PageOrigins, Request, Saving, price_of_free_pages
from domain.settings import Mode, Settings
from gateway.v1.money.page_counts import Counted
from models.money.direct_bills import is_repeat, predict_saving


class SavingPredictor:
    """Takes the documents of one quote in turn, as if each were submitted after the one before."""

    def __init__(self, settings: Settings, submission: Submission, mode: Mode, now: datetime) -> None:
        self._submission = submission
        self._mode = mode
        self._now = now
        self._prices = settings.prices_at(now)
        self._seen: set[str] = set()

    def predict(self, document: Counted, *, paid_pages: int, local_pages: int) -> Saving:
        """The saving of the next document. A private token is shown none (`Reach.is_private`)."""
        if self._mode is Mode.LOCAL or self._submission.is_private or not (local_pages or document.copied_pages):
            return Saving()
        request = self._request(document)
        pages = PageOrigins(bought=paid_pages, copied=document.copied_pages, local=local_pages)
        count = document.pages if document.pages.guessed else None
        if document.sha256 is None:
            return price_of_free_pages(request, pages, count, self._prices)  # Without its bytes, a file counts as new.
        if document.sha256 in self._seen and not request.disables_cache:
            return Saving()
        self._seen.add(document.sha256)
        return predict_saving(request, pages, count, self._prices)

    def is_repeat(self, document: Counted) -> bool:
        """Whether the provider would serve the tenant's request again for free. A private token is never told."""
        if document.sha256 is None or self._submission.is_private:
            return False
        return is_repeat(self._request(document), self._submission.tenant)

    def _request(self, document: Counted) -> Request:
        tier, options = self._submission.tier, self._submission.options
        return Request(content_sha256=document.sha256 or "", tier=tier, options=options, sent_at=self._now)
