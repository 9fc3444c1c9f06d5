"""The JSON forms of response models."""

from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
from pydantic import ValidationError

from gateway.http.responses import JSON_HANDLER, Id, Number, Omittable, ResponseModel, Time


class Receipt(ResponseModel):
    receipt_id: Id
    at: Time | None
    credits: Number
    saved: Omittable[Number] = None
    attributes: dict[str, Any] | None = None


def test_fields_have_their_released_json_forms():
    at = datetime(2026, 1, 2, 4, 0, tzinfo=timezone(timedelta(hours=1)))
    receipt = Receipt(receipt_id=UUID(int=1), at=at, credits=Decimal("3.000"), saved=Decimal("0.50"))
    assert JSON_HANDLER.serialize(receipt, "application/json") == (
        b'{"receipt_id": "00000000-0000-0000-0000-000000000001", "at": "2026-01-02T03:00:00.000000Z", '
        b'"credits": 3, "saved": 0.5}'
    )


def test_a_field_with_a_default_is_sent_only_once_it_is_set():
    receipt = Receipt(receipt_id=UUID(int=1), at=None, credits=Decimal(0))
    assert set(receipt.to_json()) == {"receipt_id", "at", "credits"}
    receipt.attributes = None
    assert receipt.to_json()["attributes"] is None


def test_the_providers_data_passes_through_unchanged():
    attributes = {"caption \ud800": "\udfff", "width": float("inf")}
    receipt = Receipt(receipt_id=UUID(int=1), at=None, credits=Decimal(0), attributes=attributes)
    assert receipt.to_json()["attributes"] == attributes


def test_a_misspelled_field_is_an_error():
    with pytest.raises(ValidationError):
        Receipt(receipt_id=UUID(int=1), at=None, credits=Decimal(0), savd=Decimal(1))
