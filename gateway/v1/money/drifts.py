"""``/v1/drifts``: billing discrepancies and operators' explanations of them."""

from __future__ import annotations

from decimal import Decimal
from typing import Annotated, Final, Self

import falcon.asgi
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field, WithJsonSchema

from domain.errors import RequestConflict
from domain.job.events import CostCorrected
from domain.money.amounts import MAX_CREDITS, MILLI, Millicredits, to_credits
from domain.money.settlement import DriftKind
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.parameters import BoolParameter, IntParameter
from gateway.http.responses import (
    Id,
    Number,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, Service, operation, requires
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.snapshot import locked
from models.lifecycle import Environment, apply
from models.money import drifts
from models.tables import Drift

MAX_BODY: Final = 16 * 1024
LIMIT: Final = IntParameter("limit", "Maximum number of discrepancies to return.", default=100, maximum=1000)
ALL: Final = BoolParameter("all", "Include discrepancies that have been explained.")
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


class Explanation(BaseModel, extra="forbid"):
    """An operator's explanation. Set `billed_credits` if the provider did not report the bill and you know it."""

    explanation: Annotated[
        str, Field(max_length=MAX_EXPLANATION_LENGTH, json_schema_extra={"pattern": r"\S"}), AfterValidator(_stripped)
    ]
    billed_credits: BilledCredits | None = None


class DriftResponse(ResponseModel):
    """A billing discrepancy. `settled_credits` is the amount currently recorded for the attempt."""

    drift_id: int
    kind: DriftKind
    job_id: Id
    attempt_id: Id
    tenant: str
    priced_credits: Number
    billed_credits: Number | None
    settled_credits: Number | None
    assumed: bool
    at: Time
    asked_again_at: Time | None
    explained_at: Time | None
    explained_by: str | None
    explanation: str | None

    @classmethod
    def from_drift(cls, drift: Drift) -> Self:
        attempt = drift.attempt
        return cls(
            drift_id=drift.drift_id,
            kind=DriftKind(drift.kind),
            job_id=attempt.job_id,
            attempt_id=drift.attempt_id,
            tenant=attempt.job.tenant,
            priced_credits=to_credits(drift.priced),
            billed_credits=None if drift.billed is None else to_credits(drift.billed),
            settled_credits=None if attempt.billed is None else to_credits(attempt.billed),
            assumed=attempt.assumed,
            at=drift.at,
            asked_again_at=drift.due_at,
            explained_at=drift.explained_at,
            explained_by=drift.explained_by,
            explanation=drift.explanation,
        )


class DriftsResponse(ResponseModel):
    """Billing discrepancies."""

    items: list[DriftResponse]


class Drifts(Resource):
    """``GET /v1/drifts``."""

    @requires(TokenScope.READ)
    @operation(
        "listDrifts",
        {200: json_response(DriftsResponse)},
        errors=(400,),
        parameters=[ALL.openapi, LIMIT.openapi],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List billing discrepancies.

        Returns unexplained discrepancies, newest first. A non-admin token sees only its own tenant's.

        Raises:
            Problem: 400, a parameter is malformed.
        """
        include_explained = ALL.parse(req)
        limit = LIMIT.parse(req)
        bearer = bearer_of(req)
        found = await run_in(
            self._pool,
            lambda: drifts.list_drifts(limit, include_explained=include_explained, reach=bearer.reach),
        )
        resp.media = DriftsResponse(items=[DriftResponse.from_drift(drift) for drift in found])


class DriftExplanation(Resource):
    """``POST /v1/drifts/{drift_id}/explain``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._service = DriftService(dependencies)

    @requires(TokenScope.ADMIN)
    @operation(
        "explainDrift", {200: json_response(DriftResponse)}, errors=(404, 409, 415, 422), body={JSON: Explanation}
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
        resp.media = DriftResponse.from_drift(
            await run_in(self._pool, self._service.explain, drift_id, note, bearer_of(req))
        )


class DriftService(Service):
    """Records explanations for both the API and the dashboard."""

    def explain(self, drift_id: int, note: Explanation, bearer: Bearer) -> Drift:
        """Record an explanation. If it gives the amount billed, correct the assumed cost in the ledger.

        Raises:
            NotFound: there is no such drift.
            RequestConflict: the cost is confirmed and cannot be corrected.
        """
        drift = drifts.get_drift(drift_id)
        now = self._clock()
        environment = Environment(now, instance_id(now), self._has_exchange)
        with locked(drift.attempt.job_id) as snapshot:
            if note.billed_credits is not None:
                correction = CostCorrected(
                    attempt_id=drift.attempt_id,
                    billed=Millicredits(int(note.billed_credits * MILLI)),
                    why=f"{bearer.name}: {note.explanation}",
                    again=drifts.is_manually_explained(drift),
                )
                if not apply(snapshot, correction, environment):
                    raise RequestConflict("This cost is confirmed. Only an assumed cost can be corrected.")
            drifts.explain(drift, note.explanation, now=now, by=bearer.name)
        return drifts.get_drift(drift_id)
