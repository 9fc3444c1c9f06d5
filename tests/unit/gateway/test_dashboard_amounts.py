"""The dashboard rounds dollars to what a reader needs, and never shows a cost as zero."""

from decimal import Decimal

import pytest

from gateway.dashboard.amounts import Amount, column_decimals


def amount(dollars):
    return Amount.of(Decimal(dollars), 0)


@pytest.mark.parametrize(
    ("dollars", "expected"),
    [
        ("14.17875", "$14.18"),
        ("1234.5", "$1,234.50"),
        ("0.673125", "$0.6731"),
        ("0.0135", "$0.0135"),
        ("0.5", "$0.50"),
        ("0.00375", "$0.00375"),
        ("0", "$0.00"),
        ("-2.506", "-$2.51"),
    ],
)
def test_an_amount_has_more_decimals_the_smaller_it_is(dollars, expected):
    assert amount(dollars).usd == expected


@pytest.mark.parametrize(
    ("column", "expected"),
    [
        (["14.17875", "6.594375", "0.000625", "0"], ["$14.18", "$6.59", "<$0.01", "$0.00"]),
        (["0.556875", "0.09", "0"], ["$0.5569", "$0.0900", "$0.0000"]),
        (["0.00375", "0.005"], ["$0.00375", "$0.00500"]),
    ],
)
def test_the_largest_amount_sets_the_decimals_of_its_column(column, expected):
    amounts = [amount(dollars) for dollars in column]
    decimals = column_decimals([*amounts, None])
    assert [each.rounded(decimals) for each in amounts] == expected


def test_what_is_spent_and_what_is_left_add_up_to_the_limit():
    assert (amount("4.385").usd, amount("5.615").usd) == ("$4.38", "$5.62")
