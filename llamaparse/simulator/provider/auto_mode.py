"""Auto mode: rules that move single pages to another tier, which changes their price.

Only triggers that can be evaluated on a text layer are supported. A rule with any other trigger never matches, because
the simulator has no layout, images or OCR. Regular expressions are unsupported too, since an untrusted one could block
the interpreter indefinitely.
"""

import fnmatch
from collections.abc import Callable, Mapping
from typing import Final

from llamaparse.simulator.api.parse_request import AutoModeRule, ParseParams
from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.provider.prices import Tier

Trigger = Callable[[object, str, Page], bool]


def _word_count(page: Page) -> int:
    return len(page.text.split())


def _filename_matches(value: object, name: str, _page: Page) -> bool:
    patterns = value if isinstance(value, list) else [value]
    return any(fnmatch.fnmatchcase(name, str(pattern)) for pattern in patterns)


def _parse_number(value: object) -> float:
    """Parse a number or numeric string. Anything else becomes NaN, which never matches."""
    try:
        return float(str(value))
    except ValueError:
        return float("nan")


TRIGGERS: Final[Mapping[str, Trigger]] = {
    "filename_match_glob": _filename_matches,
    "filename_match_glob_list": _filename_matches,
    "page_contains_at_least_n_words": lambda value, _name, page: _word_count(page) >= _parse_number(value),
    "page_contains_at_most_n_words": lambda value, _name, page: _word_count(page) <= _parse_number(value),
    "page_longer_than_n_chars": lambda value, _name, page: len(page.text) > _parse_number(value),
    "page_shorter_than_n_chars": lambda value, _name, page: len(page.text) < _parse_number(value),
    "page_md_error": lambda value, _name, page: bool(value) and page.error is not None,
    "text_in_page": lambda value, _name, page: str(value) in page.text,
}


def page_tier(params: ParseParams, name: str, page: Page) -> Tier:
    """Return the tier of the first matching rule that names one, or else the request's tier."""
    for rule in params.processing_options.auto_mode_configuration or ():
        if rule.parsing_conf.tier is not None and _rule_matches(rule, name, page):
            return rule.parsing_conf.tier
    return params.tier


def _rule_matches(rule: AutoModeRule, name: str, page: Page) -> bool:
    triggers = {key: value for key, value in (rule.model_extra or {}).items() if value is not None}
    if not triggers or not triggers.keys() <= TRIGGERS.keys():
        return False
    results = (TRIGGERS[key](value, name, page) for key, value in triggers.items())
    return any(results) if rule.trigger_mode == "or" else all(results)
