"""Assigns every test to a tier, and selects the tests that were asked for.

    pytest, pytest --quick    the quick tests: the default tier's tests in `QUICK_TESTS` that need no server
    pytest --default          the default tier, as `scripts/test` runs it
    pytest --full             the default and the full tier
    pytest --soak             the soak tier; together with --full, every test
    pytest PATH               every test in the path, or those of them that one of these options selects

A test's tier is decided by the first of these that applies:

1. Its marker, such as ``@pytest.mark.tier("full")``.
2. Its folder, if that is in `FOLDERS`.
3. It is in the full tier if it uses one of `DOWNLOADING_FIXTURES`.
4. It is in the full tier if it repeats a SQLite or embedded case on servers, unless it is marked ``both_databases``.
5. Otherwise it is in the default tier.
"""

import os
from collections.abc import Generator
from itertools import chain
from pathlib import Path

import pytest

DEFAULT, FULL, SOAK = TIERS = ("default", "full", "soak")
QUICK = "quick"
TESTS = Path(__file__).parent

FOLDERS = {
    "acceptance/load": SOAK,
    "acceptance": FULL,
    "browser": FULL,
}
"""The first folder that holds a test applies."""


def _some(path: str, *functions: str) -> list[str]:
    return [f"{path}::{function}" for function in functions]


QUICK_BY_PROMISE = {
    "No document is lost": (
        "integration/lifecycle",
        "integration/actors/recovery/test_poison.py",
        "integration/gateway/test_database_outage.py",
    ),
    "No page is paid twice": (
        "integration/reuse/test_reuse_by_page.py",
        *_some(
            "integration/reuse/test_lasting_reuse.py",
            "test_a_result_is_reused_a_year_later_and_says_when_it_was_parsed",
            "test_a_lost_original_is_replaced_by_its_copy",
            "test_a_routed_copy_offers_its_hard_pages_and_no_local_ones",
            "test_disable_cache_retires_only_its_own_pages_and_its_own_tenants",
        ),
        "integration/actors/recovery/test_reconcile.py",
        "integration/actors/recovery/test_search.py",
        "integration/actors/steps/test_bad_responses.py",
        "integration/actors/steps/test_duplicates.py",
        "integration/actors/steps/test_reuse.py",
        "integration/llamaparse/test_client_failures.py",
        "integration/models/test_idempotency_keys.py",
        "integration/models/test_repeated_calls.py",
        *_some(
            "integration/gateway/ocr/test_paying_once.py",
            "test_one_pdf_is_paid_once_through_every_client",
            "test_concurrent_repeats_share_one_job",
            "test_a_billed_failure_is_not_paid_again_by_a_repeat",
            "test_a_job_whose_caller_got_a_budget_error_never_pays_later",
        ),
        *_some(
            "integration/folders/test_earlier_jobs.py",
            "test_a_run_cancels_and_prices_only_what_it_says",
            "test_the_job_of_a_renamed_file_is_replaced_too",
            "test_a_local_run_does_not_retry_a_cancelled_job_at_the_provider",
        ),
        "integration/folders/test_sequences.py",
        "unit/parsegate/parse",
    ),
    "The budget is never exceeded": (
        "integration/actors/admission/test_budgets.py",
        "integration/actors/admission/test_default_budgets.py",
        "integration/actors/admission/test_headroom.py",
        "integration/actors/admission/test_page_limits.py",
        "integration/actors/admission/test_tenant_user_budgets.py",
        "integration/actors/admission/test_token_budgets.py",
        "integration/actors/steps/test_provider_requests.py",
        "integration/gateway/llamacloud/test_budget.py",
        "integration/models/test_ledger_rules.py",
    ),
    "Nothing unsigned is accepted": (
        "integration/actors/test_registry.py",
        "integration/actors/recovery/test_webhook_hints.py",
        "integration/actors/results/test_ingest_003.py",
        "integration/client/test_callbacks.py",
        "integration/gateway/test_guards.py",
        "integration/gateway/test_revocation.py",
        "integration/gateway/test_webhooks.py",
        "integration/gateway/test_webhooks_003.py",
    ),
    "Nothing paid for is dropped": (
        "integration/actors/recovery/test_salvage.py",
        "integration/actors/results/test_complete_results.py",
        *_some(
            "integration/actors/results/test_missing_files.py",
            "test_a_missing_file_arrives_without_a_request_for_it",
            "test_deleting_an_original_leaves_the_providers_job_until_its_duplicate_has_the_files",
        ),
        "integration/actors/results/test_refetch.py",
        "integration/ranges/test_continuation.py",
    ),
    "No result or saving is passed off as something else": (
        *_some(
            "integration/routing/test_routed_jobs.py",
            "test_only_hard_pages_are_paid_for",
            "test_an_easy_document_needs_no_budget_and_is_not_uploaded",
            "test_a_provider_option_switches_routing_off",
            "test_a_routed_results_local_pages_are_never_copied",
        ),
        *_some(
            "integration/routing/test_whole_files.py",
            "test_a_file_that_is_not_understood_is_paid_for_and_says_why",
            "test_the_providers_pages_of_a_selection_never_join_the_local_ones",
        ),
        "integration/routing/test_outdated_pages.py::test_a_retry_parses_the_old_local_pages_again",
        "integration/actors/results/test_result_warnings.py",
        "integration/actors/steps/test_source_urls.py",
        "integration/gateway/ocr/test_trial.py::test_every_interface_marks_a_simulated_result",
        "integration/models/trial/test_selection.py::test_a_live_retry_takes_no_pages_from_a_released_trial_job",
        *_some(
            "integration/savings/test_direct_bills.py",
            "test_a_repetition_within_48_hours_saves_nothing",
            "test_a_hit_in_the_providers_cache_saves_nothing",
            "test_a_truncated_result_saves_nothing",
            "test_a_result_with_fallback_pages_saves_nothing",
            "test_paying_for_the_local_pages_after_all_takes_their_saving_back",
            "test_a_request_is_the_same_in_another_tenant_and_after_a_deletion",
        ),
        "integration/savings/test_spreadsheets.py",
        "integration/savings/test_totals.py::test_the_cost_of_privacy_counts_for_the_tenant_that_paid_again",
        "unit/parsegate_local/test_as_shown.py",
        "unit/parsegate_local/test_classifier.py",
        "unit/parsegate_local/test_file_verdicts.py",
        "unit/parsegate_local/test_verification.py",
    ),
    "Private documents stay private": (
        "integration/actors/steps/test_erasure.py",
        "integration/folders/test_files_that_stay.py",
        "integration/gateway/ocr/test_local_model.py",
        "integration/gateway/test_private_routes.py",
        *_some(
            "integration/gateway/test_private_tokens.py",
            "test_private_jobs_share_pages_only_within_their_user",
            "test_a_uuid_does_not_make_the_users_of_two_tenants_one_user",
            "test_retry_is_private_if_its_job_or_its_token_is",
            "test_document_from_a_shared_token_does_not_name_the_job_that_it_copied",
            "test_savings_are_hidden_from_a_private_token_and_stay_true_for_the_operator",
        ),
        "integration/gateway/v1/test_local_only_routes.py",
        "integration/parsegate/test_sandbox_default.py",
        "unit/llamaparse/test_address_guard.py",
        "unit/parsegate_local/test_expansion.py",
    ),
}
"""For each clause of the promise, the tests of each place that enforces it: a folder, a file, or `FILE::FUNCTION`."""
QUICK_RULES = ("unit/actors", "unit/domain", "unit/gateway", "unit/models", "unit/project")
QUICK_TESTS = (*QUICK_RULES, *chain.from_iterable(QUICK_BY_PROMISE.values()))
"""They need no system package. Aim at two minutes on two cores."""
QUICK_PATHS = tuple(dict.fromkeys(name.partition("::")[0] for name in QUICK_TESTS))
"""A quick run imports no other test file."""
MAX_PROCESSES = 4

DOWNLOADING_FIXTURES = {"rabbitmq4", "seaweedfs", "reader_python", "apps_python", "node_modules"}
SERVER_FIXTURES = {"postgres_url", "module_postgres_url", "amqp_url", "fresh_amqp_url", "management_url", "browser"}

# Parameter values that choose the backend.
WITHOUT_SERVERS = {"sqlite", "embedded"}
WITH_SERVERS = {"postgresql", "distributed"}

OPTIONS = {
    QUICK: "run the quick tests, which need no server (the default when no path is given)",
    DEFAULT: "run the default tier",
    FULL: "run the default and the full tier",
    SOAK: "run the soak tier; with --full, every test",
}
MARKERS = {
    "tier(name)": f"put a test in one of the tiers {', '.join(TIERS)}",
    "both_databases": "run the PostgreSQL case in the default tier too: SQLite can't show lock order or lost updates",
    "slow": "leave a test of the default tier out of the quick tests",
}

DEFAULT_TIER_SHARE_OF_EXAMPLES = 0.2
_wanted: set[str] = set(TIERS)
"""The tiers of this run, and `QUICK` if it is a quick one. Hypothesis's decorators need it before a fixture exists."""


def examples(count: int) -> int:
    """How many examples a slow property test tries: `count`, or a share of it if only the default tier runs."""
    if _wanted & {FULL, SOAK}:
        return count
    return round(count * DEFAULT_TIER_SHARE_OF_EXAMPLES)


def seeds(default: int, full: int) -> list[object]:
    """Parameters for a seeded test: the default tier runs the first `default` seeds, and the full tier `full`."""
    later = (pytest.param(seed, marks=pytest.mark.tier(FULL)) for seed in range(default, full))
    return [*range(default), *later]


def is_quick_run() -> bool:
    """True if this run must use no server."""
    return QUICK in _wanted


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("tiers", "tiers (see tests/tiers.py)")
    for name, description in OPTIONS.items():
        group.addoption(f"--{name}", action="store_true", help=description)


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Spread a run without paths over the cores, unless it has its own ``--numprocesses`` or needs one process."""
    options = config.option
    has_chosen = getattr(options, "numprocesses", 0) is not None or hasattr(config, "workerinput")
    needs_one_process = options.usepdb or options.collectonly or hasattr(options, "mutation_report")
    if not (has_chosen or needs_one_process or _has_paths(config)):
        cores = os.process_cpu_count() or 1
        # One process more than there are cores, because tests spend much of their time waiting.
        options.numprocesses = min(cores + 1, MAX_PROCESSES)
        # Each file stays in one process, in the order that tests/support/system/isolation.py chooses.
        options.dist = "loadfile"
        options.loadscopereorder = False
    return (yield)


def pytest_configure(config: pytest.Config) -> None:
    global _wanted
    _wanted = _wanted_by(config)
    for name, description in MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {description}")


def pytest_report_header() -> str | None:
    return "quick tests only; scripts/test runs the default tier" if is_quick_run() else None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip the files that a quick run does not need: importing all of them takes 20 seconds."""
    if not is_quick_run() or _has_paths(config):
        return None
    for name in QUICK_PATHS:
        if collection_path.is_relative_to(TESTS / name) or (TESTS / name).is_relative_to(collection_path):
            return None
    return True


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    run_without_servers = {_function(item) for item in items if _parameters(item) & WITHOUT_SERVERS}
    selected, others = [], []
    for item in items:
        is_repeat = bool(_parameters(item) & WITH_SERVERS) and _function(item) in run_without_servers
        is_wanted = _tier_of(item, is_repeat) in _wanted
        if is_quick_run():
            is_wanted = is_wanted and _is_quick(item) and (_has_paths(config) or _is_listed(item))
        (selected if is_wanted else others).append(item)
    config.hook.pytest_deselected(items=others)
    items[:] = selected


def _wanted_by(config: pytest.Config) -> set[str]:
    options = {name for name in OPTIONS if config.getoption(name)}
    if QUICK in options and len(options) > 1:
        raise pytest.UsageError("--quick can't be combined with --default, --full or --soak.")
    if not options:
        options = set(TIERS) if _has_paths(config) else {QUICK}
    if options & {QUICK, FULL}:
        options.add(DEFAULT)
    return options


def _has_paths(config: pytest.Config) -> bool:
    """True if paths were given, or pytest was started in a subfolder."""
    return config.args_source != pytest.Config.ArgsSource.TESTPATHS


def _tier_of(item: pytest.Item, is_repeat: bool) -> str:
    if marker := item.get_closest_marker("tier"):
        if len(marker.args) != 1 or marker.args[0] not in TIERS:
            raise pytest.UsageError(f"{item.nodeid}: unknown tier {marker.args}. Use one of {', '.join(TIERS)}.")
        return marker.args[0]
    for folder, tier in FOLDERS.items():
        if item.path.is_relative_to(TESTS / folder):
            return tier
    if DOWNLOADING_FIXTURES.intersection(item.fixturenames):
        return FULL
    if is_repeat and not item.get_closest_marker("both_databases"):
        return FULL
    return DEFAULT


def _is_quick(item: pytest.Item) -> bool:
    needs_server = _parameters(item) & WITH_SERVERS or SERVER_FIXTURES.intersection(item.fixturenames)
    return not needs_server and not item.get_closest_marker("slow")


def _is_listed(item: pytest.Item) -> bool:
    path = item.path.relative_to(TESTS)
    names = {f"{path}::{item.originalname}", str(path), *map(str, path.parents)}
    return not names.isdisjoint(QUICK_TESTS)


def _function(item: pytest.Item) -> str:
    return item.nodeid.partition("[")[0]


def _parameters(item: pytest.Item) -> set[str]:
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return {value for value in values if isinstance(value, str)}
