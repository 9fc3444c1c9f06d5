"""The comparison of tests/acceptance/usage/test_complete_results.py, in one process."""

from tests.support.provider.complete_results import compare
from tests.support.serving_site import site_of


def test_results_equal_the_providers(simulator, tmp_path):
    with site_of(simulator, tmp_path) as site:
        compare(site.provider, site.sdk, tmp_path, site.wait)
