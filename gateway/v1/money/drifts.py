"""``/v1/drifts``: billing discrepancies and operators' explanations of them."""

from collections.abc import Sequence
from decimal import Decimal
from typing import Annotated, Final, Self
from uuid import UUID

import falcon.asgi
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field, StrictBool, WithJsonSchema

from domain.errors import RequestConflict, RequestRejected
from domain.job.events import CostCorrected
from domain.money.amounts import MAX_CREDITS, MILLI, Millicredits, to_credits
from domain.money.discrepancies import WrongPrice
from domain.money.prices import Prices
from domain.money.settlement import DriftKind
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.parameters import BoolParameter, IntParameter, UuidParameter
from gateway.http.responses import (
    Id,
    Number,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, Service, operation, requires
from gateway.v1.money.drift_notes import DriftNotes
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.snapshot import locked
from models.lifecycle import Environment, apply
from models.money import drifts
from models.money.wrong_prices import by_drift, find_wrong_prices
from models.tables import Drift

MAX_BODY: Final = 16 * 1024
LIMIT: Final = IntParameter("limit", "Maximum number of discrepancies to return.", default=100, maximum=1000)
ALL: Final = BoolParameter("all", "Include discrepancies that have been explained.")
JOB: Final = UuidParameter("job_id", "Return only the discrepancies of this job.")
MAX_EXPLANATION_LENGTH: Final = 500
USAGE: Final = (
    'Send JSON such as {"explanation": "why"}. '
    'Add "billed_credits" if the provider did not report the bill and you know the amount.'
)


def _stripped(text: str) -> str:
    if not text.strip():
        raise ValueError(f"must be a string of 1 to {MAX_EXPLANATION_LENGTH} characters")
    return text.strip()


def _not_text(value: object) -> object:
    if isinstance(value, str):
        raise ValueError("must be a number, not a string")
    return value


BilledCredits = Annotated[
    Decimal,
    Field(ge=0, le=MAX_CREDITS, decimal_places=3),
    BeforeValidator(_not_text),
    WithJsonSchema({"type": "number", "minimum": 0, "maximum": float(MAX_CREDITS), "multipleOf": 0.001}),
]
ExplanationText = Annotated[
    str, Field(max_length=MAX_EXPLANATION_LENGTH, json_schema_extra={"pattern": r"\S"}), AfterValidator(_stripped)
]


class Explanation(BaseModel, extra="forbid"):
    """An operator's explanation. Set `billed_credits` if the provider did not report the bill and you know it.

    With `same_price`, it also covers the other discrepancies of its entry in `wrong_prices`. To correct only the amount
    of a discrepancy that is explained already, leave out `explanation`.
    """

    explanation: ExplanationText | None = None
    billed_credits: BilledCredits | None = None
    same_price: StrictBool = False


class DriftResponse(ResponseModel):
    """A billing discrepancy.

    `priced_credits` were reserved, and `settled_credits` are currently recorded for the attempt. `expected_credits` is
    `pages` times `page_credits`, or the reservation if those are null. If `expected_is_maximum`, a lower bill would be
    right too. `difference_credits` is the bill less the expected price. `advice` is null once it is explained.
    `explanation`, `explained_by` and `advice` are null for a token that does not see the global budgets.
    """

    drift_id: int
    kind: DriftKind
    job_id: Id
    attempt_id: Id
    tenant: str
    tier: str
    pages: int | None
    page_credits: Number | None
    expected_credits: Number
    expected_is_maximum: bool
    priced_credits: Number
    billed_credits: Number | None
    difference_credits: Number | None
    settled_credits: Number | None
    assumed: bool
    at: Time
    asked_again_at: Time | None
    explained_at: Time | None
    explained_by: str | None
    explanation: str | None
    advice: str | None

    @classmethod
    def from_drift(cls, drift: Drift, notes: DriftNotes) -> Self:
        attempt = drift.attempt
        expected = drifts.expected_price_of(drift)
        return cls(
            drift_id=drift.drift_id,
            kind=DriftKind(drift.kind),
            job_id=attempt.job_id,
            attempt_id=drift.attempt_id,
            tenant=attempt.job.tenant,
            tier=expected.tier,
            pages=expected.pages,
            page_credits=_optional_credits(expected.page_price),
            expected_credits=to_credits(expected.amount),
            expected_is_maximum=expected.is_maximum,
            priced_credits=to_credits(drift.priced),
            billed_credits=_optional_credits(drift.billed),
            difference_credits=_optional_credits(expected.difference(drift.billed)),
            settled_credits=_optional_credits(attempt.billed),
            assumed=attempt.assumed,
            at=drift.at,
            asked_again_at=drift.due_at,
            explained_at=drift.explained_at,
            explained_by=notes.explained_by(drift),
            explanation=notes.explanation(drift),
            advice=notes.advice(drift),
        )


def _optional_credits(amount: int | None) -> Decimal | None:
    return None if amount is None else to_credits(amount)


class ExplainedResponse(DriftResponse):
    """A discrepancy that was just explained. `also_explained` are the others that `same_price` covered."""

    also_explained: list[int] = Field(default_factory=list)


class WrongPriceResponse(ResponseModel):
    """A tier's configured page price that several open discrepancies contradict in the same way."""

    tier: str
    expected_page_credits: Number
    billed_page_credits: Number
    drift_ids: list[int]
    advice: str

    @classmethod
    def from_price(cls, price: WrongPrice, current: Prices) -> Self:
        return cls(
            tier=price.tier,
            expected_page_credits=to_credits(price.expected),
            billed_page_credits=to_credits(price.billed),
            drift_ids=list(price.drift_ids),
            advice=price.advice(current),
        )


class DriftsResponse(ResponseModel):
    """Billing discrepancies, and the wrong prices that explain any of those listed."""

    items: list[DriftResponse]
    wrong_prices: list[WrongPriceResponse]


class Drifts(Resource):
    """``GET /v1/drifts``."""

    @requires(TokenScope.READ)
    @operation(
        "listDrifts",
        {200: json_response(DriftsResponse)},
        errors=(400,),
        parameters=[ALL.openapi, JOB.openapi, LIMIT.openapi],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List billing discrepancies.

        Returns unexplained discrepancies, newest first. A non-admin token sees only its own tenant's. Explanations,
        advice and `wrong_prices` need a token that sees the global budgets.

        Raises:
            Problem: 400, a parameter is malformed.
        """
        is_explained = None if ALL.parse(req) else False
        reach = bearer_of(req).reach
        resp.media = await run_in(self._pool, self._list, LIMIT.parse(req), is_explained, JOB.parse(req), reach)

    def _list(self, limit: int, is_explained: bool | None, job_id: UUID | None, reach: Reach) -> DriftsResponse:
        found = drifts.list_drifts(limit, is_explained=is_explained, job_id=job_id, reach=reach)
        listed_ids = {drift.drift_id for drift in found}
        current = self._settings.prices_at(self._clock())
        notes = DriftNotes(reach, current)
        wrong_prices = [price for price in notes.wrong_prices if listed_ids.intersection(price.drift_ids)]
        return DriftsResponse(
            items=[DriftResponse.from_drift(drift, notes) for drift in found],
            wrong_prices=[WrongPriceResponse.from_price(price, current) for price in wrong_prices],
        )


class DriftExplanation(Resource):
    """``POST /v1/drifts/{drift_id}/explain``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._service = DriftService(dependencies)

    @requires(TokenScope.ADMIN)
    @operation(
        "explainDrift", {200: json_response(ExplainedResponse)}, errors=(404, 409, 415, 422), body={JSON: Explanation}
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, drift_id: int) -> None:
        """Explain a billing discrepancy.

        Records the explanation. If the cost was assumed, `billed_credits` corrects it in the ledger.

        Raises:
            Problem: 400, 415.
            NotFound: there is no such drift.
            RequestRejected: 422; 409 if its cost is known, and can't be corrected.
        """
        note = validate_object(Explanation, await read_json(req, MAX_BODY, USAGE))
        resp.media = await run_in(self._pool, self._service.explain, drift_id, note, bearer_of(req))


class DriftService(Service):
    """Records explanations for both the API and the dashboard."""

    def explain(self, drift_id: int, note: Explanation, bearer: Bearer) -> ExplainedResponse:
        """Record an explanation. If it gives the amount billed, correct the assumed cost in the ledger.

        Raises:
            NotFound: there is no such drift.
            RequestConflict: the cost is confirmed and cannot be corrected.
            RequestRejected: the explanation is missing.
        """
        drift = drifts.get_drift(drift_id)
        text = _text_of(note, drift)
        others = _others_with_same_price(drift_id) if note.same_price else []
        now = self._clock()
        environment = Environment(now, instance_id(now), self._has_exchange)
        with locked(drift.attempt.job_id) as snapshot:
            if note.billed_credits is not None:
                correction = CostCorrected(
                    attempt_id=drift.attempt_id,
                    billed=Millicredits(int(note.billed_credits * MILLI)),
                    why=f"{bearer.name}: {text}",
                    again=drifts.is_manually_explained(drift),
                    is_manual=True,
                )
                if not apply(snapshot, correction, environment):
                    raise RequestConflict("This cost is confirmed. Only an assumed cost can be corrected.")
                outdated = drifts.find_outdated_excess(drift.attempt_id, correction.billed)
                drifts.explain_open(outdated, text, now=now, by=bearer.name)
            drifts.explain(drift, text, now=now, by=bearer.name)
            also_explained = drifts.explain_open(others, text, now=now, by=bearer.name)
        notes = DriftNotes(bearer.reach, self._settings.prices_at(now))
        response = ExplainedResponse.from_drift(drifts.get_drift(drift_id), notes)
        return response.model_copy(update={"also_explained": also_explained})


def _text_of(note: Explanation, drift: Drift) -> str:
    """Return the explanation to store. The correction of an amount may keep the earlier one."""
    if note.explanation is not None:
        return note.explanation
    if note.billed_credits is None or drift.explained_by is None or drift.explanation is None:
        raise RequestRejected(
            "Give an explanation. It can be left out only to correct the amount of an explained bill."
        )
    return str(drift.explanation)


def _others_with_same_price(drift_id: int) -> Sequence[int]:
    price = by_drift(find_wrong_prices()).get(drift_id)
    return [] if price is None else [other for other in price.drift_ids if other != drift_id]
