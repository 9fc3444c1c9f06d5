"""Turns a job's stored options into those that the provider takes, with the same meaning."""

from collections.abc import Mapping
from typing import Any, Final

from domain.job.options import UNPRICED_IN_RULES, normalize_options

MIN_PAGE_FAILURE_RATIO: Final = 0.000001
"""The provider requires more than 0. One failed page among its maximum of 10,000 exceeds this, as it would exceed 0."""
MIN_EXTRA_TIME_PER_PAGE_S: Final = 1
"""The provider requires a whole number above 0."""


def to_provider_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """A copy of the options without the spellings that Parsegate accepts but the provider does not."""
    normalized = normalize_options(options)
    if normalized is None:
        return dict(options)  # Release 0.1 stored options unchecked. The provider will say what is wrong.
    _raise_zero_limits(normalized.get("processing_control", {}))
    _drop_features_that_are_off(normalized.get("processing_options", {}))
    return normalized


def _raise_zero_limits(control: dict[str, Any]) -> None:
    conditions = control.get("job_failure_conditions", {})
    if conditions.get("allowed_page_failure_ratio") == 0:
        conditions["allowed_page_failure_ratio"] = MIN_PAGE_FAILURE_RATIO
    timeouts = control.get("timeouts", {})
    if timeouts.get("extra_time_per_page_in_seconds") == 0:
        timeouts["extra_time_per_page_in_seconds"] = MIN_EXTRA_TIME_PER_PAGE_S


def _drop_features_that_are_off(processing: dict[str, Any]) -> None:
    """Remove the unpriced features that are set to false or "default".

    The provider accepts neither value for most of them, and each is off unless it is requested.
    """
    rules = [rule["parsing_conf"] for rule in processing.get("auto_mode_configuration", ())]
    for section in (processing, *rules):
        for name in UNPRICED_IN_RULES:
            if section.get(name) is False or section.get(name) == "default":
                del section[name]
