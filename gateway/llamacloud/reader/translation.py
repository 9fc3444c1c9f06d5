"""Translates the fields of a v1 upload form into a v2 create request, by the table in `options`."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Any, Final

from domain.errors import RequestRejected
from domain.job.options import check_options
from domain.job.page_ranges import take_target_pages
from domain.job.price_fields import PRICE_FIELDS
from domain.money.pricing import DEFAULT_TIER
from domain.result.reader_format import ReaderFormat
from gateway.llamacloud.parameters import NON_OPTION_FIELDS
from gateway.llamacloud.reader.options import (
    AUTO_MODE,
    IMAGES,
    LANGUAGES,
    OPTIONS,
    PIPE_TABLES,
    PROMPT,
    RULE_OPTIONS,
    SPREADSHEET,
    TIER,
    Accepted,
    Combined,
    Copied,
    Formatting,
    Refused,
)

Json = dict[str, Any]
Values = Mapping[str, Any]
"""Converted values by v1 option name."""
Setting = tuple[str, str, Any]
"""The source v1 option, the dotted v2 path, and the value."""

DEFAULT_LANGUAGES: Final = ["en"]
"""The reader sends this for every document unless its caller chose a language."""
AUTO_MODE_TIER: Final = "agentic_plus"
"""v1 upgrades a triggered page to premium mode."""
_TRIGGER: Final = "auto_mode_trigger_on_"


@dataclass(frozen=True)
class Translation:
    """A v2 create request, and the formatting options that Parsegate applies itself."""

    request: Json
    format: ReaderFormat


def translate(fields: Mapping[str, Sequence[str]]) -> Translation:
    """Translate a v1 form's text fields.

    Raises:
        RequestRejected: an option is unknown, refused or malformed. The message names it as the caller did.
    """
    values = _convert(fields)
    request: Json = {"tier": _tier(values) or DEFAULT_TIER, "version": "latest"}
    _check(request, "tier")
    for name, path, value in _settings(values, request["tier"]):
        _set_path(request, path, value)
        _check(request, name)
    formatting = {name: value for name, value in values.items() if isinstance(OPTIONS[name], Formatting)}
    return Translation(request, ReaderFormat(**formatting))


def _convert(fields: Mapping[str, Sequence[str]]) -> Values:
    """The options that are set, in the table's order."""
    if unknown := [name[:80] for name in fields if name not in OPTIONS]:
        hint = "".join(f" Did you mean {name}?" for name in get_close_matches(unknown[0], OPTIONS, n=1))
        raise RequestRejected(f"Unknown option {unknown[0]!r}.{hint}")
    values = {}
    for name, option in OPTIONS.items():
        if name not in fields:
            continue
        if name in PRICE_FIELDS and len(set(filter(None, fields[name])) | {fields[name][-1]}) > 1:
            raise RequestRejected(f"Option {name} was given several times with different values. Send it once.")
        text = ",".join(fields[name]) if name == "language" else fields[name][-1]
        # Older readers send every option, empty if it is unset. Only an empty separator has a meaning.
        if text or name == "page_separator":
            try:
                values[name] = option.convert(text)
            except ValueError as error:
                raise RequestRejected(f"Invalid {name} {text[:80]!r}. {error}") from None
    refusals = [
        f"Option {name} is not supported. {option.why}"
        for name, value in values.items()
        if value and isinstance(option := OPTIONS[name], Refused)
    ]
    if refusals:
        raise RequestRejected(" ".join(refusals))
    return values


def _settings(values: Values, tier: str) -> Iterator[Setting]:
    for name, value in values.items():
        if isinstance(option := OPTIONS[name], Copied) and value is not None and value is not False:
            yield name, option.target, list(value) if isinstance(value, tuple) else value
    yield from _page_limit(values)
    yield from _outputs(values, tier)
    if prompts := _contributions(values, PROMPT):
        if tier == "fast":
            raise RequestRejected(
                f"Option {next(iter(prompts))} has no effect on the fast tier. Remove one of the two."
            )
        yield next(iter(prompts)), PROMPT, "\n\n".join(prompts.values())
    if rules := _auto_mode_rules(values):
        yield (
            "auto_mode_configuration_json" if "auto_mode_configuration_json" in values else "auto_mode",
            AUTO_MODE,
            rules,
        )
    if (languages := values.get("language")) and languages != DEFAULT_LANGUAGES:
        yield "language", LANGUAGES, languages
    if url := values.get("webhook_url"):
        # A v1 receiver treats every request as a result, so subscribe it to no other events.
        events = ["parse.success", "parse.partial_success"]
        webhook = {"webhook_url": url, "webhook_events": events, "webhook_output_format": "json"}
        yield "webhook_url", "webhook_configurations", [webhook]


def _contributions(values: Values, target: str) -> Json:
    """The options that are set and contribute to one v2 option."""
    return {
        name: value
        for name, value in values.items()
        if value and isinstance(option := OPTIONS[name], Combined) and option.target == target
    }


def _tier(values: Values) -> str | None:
    return next(iter(_contributions(values, TIER).values()), None)


def _page_limit(values: Values) -> Iterator[Setting]:
    """Translate `max_pages`.

    In v1, 0 means no limit, and the limit also applies to `target_pages`; v2 would ignore it there.
    """
    if not (limit := values.get("max_pages")):
        return
    if target := values.get("target_pages"):
        yield "max_pages", "page_ranges.target_pages", take_target_pages(target, limit)
    else:
        yield "max_pages", "page_ranges.max_pages", limit


def _outputs(values: Values, tier: str) -> Iterator[Setting]:
    """Translate the choice of outputs.

    By default v1 makes images, pipe tables and a spreadsheet of the tables. v2 has to be asked for each.
    """
    wanted = {
        "embedded": values.get("save_images", True) and not values.get("disable_image_extraction"),
        "layout": values.get("extract_charts") or values.get("inline_images_in_markdown"),
        "screenshot": values.get("take_screenshot"),
    }
    yield "save_images", IMAGES, [category for category, is_wanted in wanted.items() if is_wanted]
    # v1's fast mode made no tables, so table options are sent to that tier only on request.
    if tier != "fast" or values.get("output_tables_as_HTML"):
        yield "output_tables_as_HTML", PIPE_TABLES, not values.get("output_tables_as_HTML")
    if tier != "fast" or values.get("guess_xlsx_sheet_name") or values.get("guess_xlsx_sheet_names"):
        yield "guess_xlsx_sheet_name", f"{SPREADSHEET}.enable", True


def _auto_mode_rules(values: Values) -> list[Json]:
    rules = [
        {**rule, "parsing_conf": _rule_configuration(rule["parsing_conf"])}
        for rule in values.get("auto_mode_configuration_json", ())
    ]
    triggers = {
        name.removeprefix(_TRIGGER): value for name, value in values.items() if name.startswith(_TRIGGER) and value
    }
    if values.get("auto_mode") and triggers:
        rules.append({**triggers, "trigger_mode": "or", "parsing_conf": {"tier": AUTO_MODE_TIER, "version": "latest"}})
    return rules


def _rule_configuration(options: Json) -> Json:
    """A v1 rule's `parsing_conf`, which holds v1 options, as v2's."""
    given = {name: value for name, value in options.items() if value is not None}
    values = _convert({name: [value if isinstance(value, str) else json.dumps(value)] for name, value in given.items()})
    configuration: Json = {}
    if tier := _tier(values):
        configuration |= {"tier": tier, "version": "latest"}
    if prompts := _contributions(values, PROMPT):
        configuration["custom_prompt"] = "\n\n".join(prompts.values())
    for name, value in values.items():
        if name in RULE_OPTIONS:
            _set_path(configuration, RULE_OPTIONS[name], given[name] if name == "language" else value)
        elif (
            value and name not in {*prompts, *_contributions(values, TIER)} and not isinstance(OPTIONS[name], Accepted)
        ):
            raise RequestRejected(
                f"Option {name} cannot be set per page in v2. Move it out of auto_mode_configuration_json."
            )
    return configuration


def _set_path(root: Json, path: str, value: Any) -> None:
    *parents, last = path.split(".")
    for parent in parents:
        root = root.setdefault(parent, {})
    root[last] = value


def _check(request: Json, name: str) -> None:
    """Apply v2's rules after each step, so that a refusal can name the v1 option that caused it."""
    try:
        check_options(request["tier"], {key: value for key, value in request.items() if key not in NON_OPTION_FIELDS})
    except RequestRejected as error:
        raise RequestRejected(f"Invalid option {name}: {error}", reason=error.reason) from None
