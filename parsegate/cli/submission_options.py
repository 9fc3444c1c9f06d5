"""The flags that ``parse``, ``submit`` and ``quote`` share, and the request fields that they stand for."""

import functools
import inspect
import json
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import click

from domain.job.local_only import with_intended_local_only_tag
from domain.money.pricing import TIERS
from domain.settings import Routing, read_settings
from domain.wire.charsets import known_encoding
from domain.wire.strict_json import check_text, parse_json
from parsegate.cli.commands.parameters import Choice

MAX_OPTIONS_FILE_BYTES: Final = 1024 * 1024


class ParseOptions(click.ParamType[dict[str, Any]]):
    """A JSON object, given as text or as the path of a file, with or without a leading ``@``."""

    name = "json|file"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> dict[str, Any]:
        text = str(value).strip()
        is_inline = not text or text.startswith(("{", "["))
        try:
            options = parse_json(text if is_inline else _read_text(Path(text.removeprefix("@")).expanduser()))
        except OSError as error:
            self.fail(f"Cannot read {text[:200]!r}: {error.strerror}. Give a JSON object or a file.", param, ctx)
        except (ValueError, RuntimeError) as error:
            self.fail(f"{error}." if is_inline else f"Cannot use {text[:200]!r}: {error}.", param, ctx)
        if not isinstance(options, dict):
            self.fail('Use a JSON object, such as {"disable_cache": true}.', param, ctx)
        return options


def _read_text(path: Path) -> str:
    with path.open("rb") as file:
        content = file.read(MAX_OPTIONS_FILE_BYTES + 1)
    if len(content) > MAX_OPTIONS_FILE_BYTES:
        raise ValueError("it is larger than 1 MiB")
    try:
        # Windows tools write a byte order mark, and PowerShell writes UTF-16.
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError:
        raise ValueError("it is not valid UTF-8") from None


class Text(click.ParamType[str]):
    """Text that is not empty and can be sent as UTF-8. An empty value is usually an unset shell variable."""

    name = "text"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            check_text(value)
        except ValueError:
            self.fail("The value is not valid UTF-8.", param, ctx)
        if not value:
            self.fail("The value is empty.", param, ctx)
        return str(value)


class Encoding(click.ParamType[str]):
    """The name of a charset, in any of its spellings."""

    name = "name"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            return known_encoding(value)
        except ValueError as error:
            self.fail(f"{value[:40]!r} {error}.", param, ctx)


_TEXT: Final = Text()
exclude_option: Final = click.option(
    "--exclude",
    metavar="PATTERN",
    multiple=True,
    help="Leave out the files and folders that match in any letter case, such as drafts or '*.log'. Can be repeated.",
)
encoding_option: Final = click.option(
    "--encoding",
    type=Encoding(),
    help="The local parser's charset for text that states none and is not UTF-8: usually windows-1252 in Western "
    "Europe and the Americas, windows-1250 or iso-8859-2 in Central Europe, and windows-1251 for Cyrillic.",
)
_OPTIONS: Final = (
    click.option("--tier", type=Choice(list(TIERS)), help="The LlamaParse tier."),
    click.option(
        "--pages",
        "--target-pages",
        "pages",
        metavar="PAGES",
        help="Parse only these pages, counted from 1, such as 2,5-7.",
    ),
    click.option("--max-pages", type=click.IntRange(min=1), help="The page limit. Raise it if a result was truncated."),
    click.option("--split", is_flag=True, help="Parse a document that exceeds the budget in ranges, as budget allows."),
    click.option(
        "--routing",
        type=Choice(["provider", "auto"]),
        help="auto parses easy pages and files locally, for free. Default: PARSEGATE_ROUTING, here or on the server.",
    ),
    encoding_option,
    click.option("--options", type=ParseOptions(), help="LlamaParse options: a JSON object, or a file with one."),
    click.option(
        "--tag",
        "tags",
        multiple=True,
        type=_TEXT,
        help="A label for the usage report. Can be repeated. With local-only, the file is never sent to LlamaParse.",
    ),
    click.option("--document-id", metavar="ID", type=_TEXT, help="Your id for the document. For one file only."),
    click.option("--user-id", metavar="ID", type=_TEXT, help="Your id for the documents' owner."),
    click.option(
        "--metadata",
        multiple=True,
        metavar="KEY=VALUE",
        type=_TEXT,
        help="Your own data, returned on the job and its events. Can be repeated.",
    ),
)


def submission_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the shared flags to a command, which receives them as one argument, `fields`, from `request_fields`.

    The fields also have the command's own `PARSEGATE_ROUTING=auto`, which a running server may lack.
    """

    @functools.wraps(command)
    def with_fields(**arguments: Any) -> Any:
        flags = {name: arguments.pop(name) for name in inspect.signature(request_fields).parameters}
        fields = request_fields(**flags)
        if "routing" not in fields and read_settings().routing is Routing.AUTO:
            fields["default_routing"] = Routing.AUTO.value
        return command(fields=fields, **arguments)

    decorated: Callable[..., Any] = with_fields
    for option in reversed(_OPTIONS):
        decorated = option(decorated)
    return decorated


def request_fields(
    *,
    tier: str | None,
    pages: str | None,
    max_pages: int | None,
    split: bool = False,
    routing: str | None = None,
    encoding: str | None = None,
    options: Mapping[str, Any] | None,
    tags: Sequence[str],
    document_id: str | None,
    user_id: str | None,
    metadata: Sequence[str],
) -> dict[str, Any]:
    """Return the fields of ``POST /v1/documents`` as JSON values, without those that were not given.

    `pages` and `max_pages` override the same settings in `options`.

    Raises:
        click.UsageError: the metadata or `page_ranges` is malformed.
    """
    options = dict(options or {})
    if ranges := {
        name: value for name, value in (("max_pages", max_pages), ("target_pages", pages)) if value is not None
    }:
        given = options.get("page_ranges") or {}
        if not isinstance(given, dict):
            raise click.BadParameter("page_ranges must be a JSON object.", param_hint="--options")
        options["page_ranges"] = given | ranges
    fields = {
        "tier": tier,
        "options": options,
        "split": split,
        "routing": routing,
        "encoding": encoding,
        "tags": _parse_tags(tags),
        "document_id": document_id,
        "user_id": user_id,
        "metadata": _parse_metadata(metadata),
    }
    return {name: value for name, value in fields.items() if value}


def _parse_tags(texts: Sequence[str]) -> list[str]:
    """Return the tags as the server would store them, because `parse` itself must know whether they are local-only."""
    tags = [tag.strip() for text in texts for tag in text.split(",")]
    distinct = tuple(dict.fromkeys(filter(None, tags)))
    return list(with_intended_local_only_tag(distinct))


def _parse_metadata(pairs: Sequence[str]) -> dict[str, str]:
    metadata: dict[str, str] = {}
    for pair in pairs:
        key, separator, value = pair.partition("=")
        if not separator or not key.strip():
            raise click.BadParameter(f"{pair[:40]!r}. Use KEY=VALUE, such as case=1234.", param_hint="--metadata")
        if metadata.setdefault(key.strip(), value) != value:
            raise click.BadParameter(f"The key {key.strip()[:40]!r} has two values.", param_hint="--metadata")
    return metadata


def check_document_id(fields: Mapping[str, Any], document_count: int) -> None:
    """Raise `click.UsageError` if one document id was given for several documents."""
    if "document_id" in fields and document_count > 1:
        raise click.UsageError("--document-id names one document, but several were given. Give one at a time.")


def form_fields(fields: Mapping[str, Any]) -> dict[str, str]:
    """Encode request fields for a multipart form."""
    return {
        name: ",".join(value) if name == "tags" else value if isinstance(value, str) else json.dumps(value)
        for name, value in fields.items()
    }


def without_page_selection(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The fields for pricing an earlier quote's page counts, to which the selection has already been applied."""
    options = {name: value for name, value in fields.get("options", {}).items() if name != "page_ranges"}
    return {**fields, "options": options}
