"""How dollar amounts are displayed."""

from decimal import Decimal

import pytest

from domain.money.amounts import format_usd


@pytest.mark.parametrize(
    ("amount", "expected"),
    [
        ("0", "$0.00"),
        ("0.00000", "$0.00"),
        ("5", "$5.00"),
        ("1234.5", "$1,234.50"),
        ("0.01", "$0.01"),
        ("0.125", "$0.13"),
        ("0.00375", "$0.00375"),
        ("0.00500", "$0.005"),
        ("0.00000125", "$0.00000125"),
        ("0.009999", "$0.01"),
        ("-2.5", "-$2.50"),
        ("-0.00125", "-$0.00125"),
    ],
)
def test_dollars_have_two_decimals_unless_below_a_cent(amount, expected):
    assert format_usd(Decimal(amount)) == expected
