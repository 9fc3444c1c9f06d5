"""How dollar amounts are displayed."""

from decimal import Decimal

import pytest

from domain.money.amounts import format_allowance, format_usd, format_usd_column, format_usd_estimate


@pytest.mark.parametrize(
    ("amount", "expected"),
    [
        ("0", "$0.00"),
        ("0.00000", "$0.00"),
        ("5", "$5.00"),
        ("1234.5", "$1,234.50"),
        ("0.01", "$0.01"),
        ("0.015", "$0.015"),
        ("1234.56625", "$1,234.56625"),
        ("0.30000000000000004", "$0.30"),
        ("0.00375", "$0.00375"),
        ("0.00500", "$0.005"),
        ("0.00000125", "$0.00000125"),
        ("0.009999", "$0.009999"),
        ("-2.5", "-$2.50"),
        ("-0.00125", "-$0.00125"),
    ],
)
def test_dollars_are_exact_and_have_at_least_two_decimals(amount, expected):
    assert format_usd(Decimal(amount)) == expected


def test_a_column_has_one_number_of_decimals():
    assert format_usd_column([Decimal("0.0375"), Decimal(2)]) == ["$0.0375", "$2.0000"]


@pytest.mark.parametrize(("amount", "expected"), [("12.34567", "$12.35"), ("0.0045678", "$0.0046"), ("0", "$0.00")])
def test_an_estimate_is_rounded(amount, expected):
    assert format_usd_estimate(Decimal(amount)) == expected


@pytest.mark.parametrize(
    ("millicredits", "expected"),
    [
        (3_333_333, "3,333 credits ($5.00)"),
        (6_666_666 - 3_000, "6,663 credits ($9.9955)"),
        (6_666_666 + 666_666, "7,333 credits ($11.00)"),
        (2_500, "2.5 credits ($0.00375)"),
        (0, "0 credits ($0.00)"),
    ],
)
def test_a_limit_is_shown_without_the_loss_from_converting_it(millicredits, expected):
    assert format_allowance(millicredits, Decimal("0.0015")) == expected
