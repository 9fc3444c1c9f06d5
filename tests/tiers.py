"""Assigns every test to a tier, and selects the tests of the tier that was asked for.

    scripts/test           the default tier: at most 8 minutes on two cores
    scripts/test --full    the default tier and the full tier
    scripts/test --soak    the soak tier only

A test's tier is decided by the first of these that applies:

1. Its marker, such as ``@pytest.mark.tier("full")``.
2. The first pattern in `BY_NAME` that matches it.
3. It is in the full tier if it uses one of `FULL_FIXTURES`.
4. It is in the full tier if it repeats a SQLite or embedded test on servers, unless it tests locks or races.
5. Otherwise it is in the default tier.

Paths on the command line select all of their tests, unless ``--full`` or ``--soak`` is given too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from fnmatch import fnmatchcase

import pytest

DEFAULT, FULL, SOAK = TIERS = ("default", "full", "soak")

# Patterns match "folder/file.py::function". A file or folder stands for all of its tests.
BY_NAME = {
    # One end-to-end run each: embedded, on RabbitMQ and PostgreSQL, and in the browser.
    "acceptance/usage/test_embedded.py::test_fifty_documents_embedded": DEFAULT,
    "acceptance/usage/test_distributed.py::test_fifty_documents_by_http_and_by_message": DEFAULT,
    "browser/test_work.py::test_submit_document_then_view_result_and_timeline": DEFAULT,
    # Chaos
    "acceptance/faults/test_chaos.py": SOAK,
    "acceptance/faults/test_outage.py": SOAK,
    # Load
    "acceptance/load/test_fairness.py": SOAK,
    "acceptance/load/test_load_limits.py": SOAK,
    # Rate limits in real time
    "acceptance/load/test_*rate_limit.py": SOAK,
    "integration/models/ratelimit/test_middleware.py::test_threads_respect_the_rate_limit_in_real_time": SOAK,
    # Hostile requests and documents
    "acceptance/faults/test_hostile.py": SOAK,
    "acceptance/faults/test_bombs.py": SOAK,
    # Benchmark smoke tests
    "acceptance/load/test_bench*.py": SOAK,
    # Whole installations
    "acceptance/": FULL,
    "browser/": FULL,
    "simulation/test_simulation.py::test_every_mutant_is_detected": FULL,
    # These need a RabbitMQ of their own, which takes 10 to 20 seconds to start.
    "integration/actors/test_rabbitmq_users.py": FULL,
    "integration/parsegate/test_monitoring.py::test_rabbitmq_exports_dead_letters_at_the_scraped_path": FULL,
    "integration/gateway/test_publisher.py::test_outage_fails_fast_and_recovers": FULL,
    "integration/gateway/test_publisher.py::test_send_times_out_without_confirm": FULL,
    "integration/gateway/test_publisher.py::test_timed_out_sends_count_as_outstanding_until_confirmed": FULL,
    "integration/gateway/test_publisher.py::test_lost_connection_fails_unconfirmed_sends": FULL,
    "integration/gateway/test_publisher.py::test_disk_alarm_fails_sends_until_cleared": FULL,
    "integration/gateway/test_publisher.py::test_connects_to_broker_that_starts_later": FULL,
    "integration/gateway/test_publisher.py::test_webhook_is_204_when_queued_*": FULL,
    # The SDK polls once a second. test_served_results.py covers its main path in the default tier.
    "integration/gateway/llamacloud/test_sdk.py": FULL,
    # These measure time, or wait for timeouts in real time.
    "integration/models/ratelimit/test_breakers.py::test_routing_takes_less_than_a_millisecond": FULL,
    "integration/actors/test_broker.py::test_a_queue_that_is_lost_under_a_worker_is_declared_again": FULL,
    "integration/actors/test_broker.py::test_deleted_submit_queue_is_redeclared_with_its_binding": FULL,
    "integration/llamaparse/test_client_failures.py::test_the_deadline_ends_every_call": FULL,
    "integration/gateway/test_timeouts.py": FULL,
    "integration/models/ratelimit/test_permit_leases.py::test_a_running_worker_renews_*": FULL,
    "integration/models/test_database.py::test_threads_of_a_frozen_process_block_others_for_one_timeout_only": FULL,
    "integration/actors/test_broker.py::test_idle_connections_keep_their_heartbeat": FULL,
    "unit/llamaparse/simulator/test_server.py::test_a_long_parse_does_not_hold_up_other_calls": FULL,
    "unit/parsegate_local/test_office.py::test_html_parsing_is_not_quadratic": FULL,
    # These try hundreds of inputs. The ledger's model and the signatures stay in the default tier.
    "property/test_rate_limiter.py": FULL,
    "property/test_parsers.py::test_*_input_is_parsed_or_rejected_quickly": FULL,
    "unit/parsegate_local/test_office.py::test_a_document_overwritten_anywhere": FULL,
    "unit/parsegate_local/test_office.py::test_office_files_with_a_part_that_is_missing_or_odd": FULL,
    # These fill large tables or start several processes.
    "integration/parsegate/test_monitoring.py::test_every_queried_metric_exists": FULL,
    "integration/models/test_query_plans.py::test_no_query_scans_a_growing_table": FULL,
    "integration/models/ratelimit/test_overrides.py::test_*command_line_*": FULL,
    "simulation/test_simulation.py::test_replay_is_deterministic": FULL,
    # These take 10 seconds or more to reach a limit.
    "integration/actors/steps/test_hostile_documents.py::test_a_document_that_eats_memory_*": FULL,
    "unit/parsegate_local/test_child.py::test_a_document_that_eats_memory_fails_alone": FULL,
    "unit/parsegate_local/test_child.py::test_the_time_limit_applies_to_each_step": FULL,
    "unit/parsegate_local/test_child.py::test_a_stuck_child_is_replaced": FULL,
}

# These download packages: see third_party.py and conda.py.
FULL_FIXTURES = {"rabbitmq4", "seaweedfs", "reader_python", "apps_python", "node_modules"}

# Parameter values that choose the backend.
WITHOUT_SERVERS = {"sqlite", "embedded"}
WITH_SERVERS = {"postgresql", "distributed"}

# SQLite has a single writer, so it can't show lock order or lost updates. These run on both databases in every tier:
# tests with one of these words in their name, and the tests listed below.
LOCK_WORDS = re.compile(
    r"_(races?|racing|concurrent(ly)?|simultaneous(ly)?|(dead)?lock(s|ed)?|threads|same_moment|migrat[a-z]+)(_|$)"
)
LOCK_TESTS = (
    "integration/models/test_database.py",
    "integration/lifecycle/test_paused_workers.py",
    "integration/models/test_ledger_rules.py",
    "integration/lifecycle/test_lost_races.py",
    "integration/lifecycle/test_state.py",
    "integration/actors/admission/test_wakeups.py",
    "integration/actors/steps/test_erasure.py::test_a_job_that_ends_while_its_document_is_deleted_stays_as_it_ended",
    "integration/actors/results/test_ingest_003.py::test_*_when_two_events_overlap",
    "integration/actors/recovery/test_restore_submissions.py::test_*_during_its_fetch_*",
)

DEFAULT_TIER_SHARE_OF_EXAMPLES = 0.2
_share_of_examples = 1.0


def examples(count: int) -> int:
    """How many examples a slow property test tries: `count`, or a share of it if only the default tier runs."""
    return round(count * _share_of_examples)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run the default and the full tier (see tests/tiers.py)")
    parser.addoption("--soak", action="store_true", help="run the soak tier; with --full, every test")


def pytest_configure(config: pytest.Config) -> None:
    global _share_of_examples  # Hypothesis's decorators need it before any fixture exists.
    _share_of_examples = DEFAULT_TIER_SHARE_OF_EXAMPLES if _wanted_tiers(config) == [DEFAULT] else 1.0
    config.addinivalue_line("markers", f"tier(name): put a test in one of the tiers {', '.join(TIERS)}")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = _wanted_tiers(config)
    run_without_servers = {_name(item) for item in items if _parameters(item) & WITHOUT_SERVERS}
    selected, others = [], []
    for item in items:
        is_repeat = bool(_parameters(item) & WITH_SERVERS) and _name(item) in run_without_servers
        (selected if _tier_of(item, is_repeat) in wanted else others).append(item)
    config.hook.pytest_deselected(items=others)
    items[:] = selected


def matches(name: str, pattern: str) -> bool:
    """Whether "folder/file.py::function" is the test that `pattern` names, or is in that file or folder."""
    return fnmatchcase(name, pattern if "::" in pattern else f"{pattern}*")


def _wanted_tiers(config: pytest.Config) -> Iterable[str]:
    flagged = [*([DEFAULT, FULL] if config.getoption("full") else []), *([SOAK] if config.getoption("soak") else [])]
    return flagged or (TIERS if config.getoption("file_or_dir") else [DEFAULT])


def _tier_of(item: pytest.Item, is_repeat: bool) -> str:
    if marker := item.get_closest_marker("tier"):
        if len(marker.args) != 1 or marker.args[0] not in TIERS:
            raise pytest.UsageError(f"{item.nodeid}: unknown tier {marker.args}. Use one of {', '.join(TIERS)}.")
        return marker.args[0]
    name = _name(item)
    for pattern, tier in BY_NAME.items():
        if matches(name, pattern):
            return tier
    if FULL_FIXTURES.intersection(item.fixturenames):
        return FULL
    return FULL if is_repeat and not _tests_locks(name) else DEFAULT


def _tests_locks(name: str) -> bool:
    return bool(LOCK_WORDS.search(name.partition("::")[2])) or any(matches(name, pattern) for pattern in LOCK_TESTS)


def _name(item: pytest.Item) -> str:
    return item.nodeid.removeprefix("tests/").partition("[")[0]


def _parameters(item: pytest.Item) -> set[str]:
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return {value for value in values if isinstance(value, str)}
